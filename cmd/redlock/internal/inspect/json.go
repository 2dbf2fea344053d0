package inspect

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"

	"github.com/redquorum/locks/redlock"
)

// The JSON output of redlock status and redlock list. Durations are in seconds.
type (
	lockJSON struct {
		Name    string       `json:"name"`
		Kind    string       `json:"kind"`
		State   string       `json:"state"`
		Waiting int          `json:"waiting"`
		Token   int64        `json:"token"`
		Holders []holderJSON `json:"holders"`
		Nodes   []nodeJSON   `json:"nodes"`
	}
	holderJSON struct {
		ID       string     `json:"id"`
		Label    string     `json:"label"`
		Writes   bool       `json:"writes"`
		Released bool       `json:"released"`
		Since    *time.Time `json:"since"` // null: unknown
		TTL      *float64   `json:"ttl"`   // null: no expiry
		Nodes    int        `json:"nodes"`
	}
	nodeJSON struct {
		Node    string   `json:"node"`
		Error   string   `json:"error,omitempty"`
		Holders []string `json:"holders"` // holder IDs
	}
	masterJSON struct {
		Node       string  `json:"node"`
		Error      string  `json:"error,omitempty"`
		Latency    float64 `json:"latency"`
		Skew       float64 `json:"skew"`
		Silent     float64 `json:"silent"`
		Role       string  `json:"role"`
		Mode       string  `json:"mode"`
		Version    string  `json:"version"`
		Eviction   string  `json:"eviction"`
		AppendOnly bool    `json:"append_only"`
	}
)

func writeJSON(out io.Writer, v any) error {
	document, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	_, err = io.WriteString(out, escapeJSON(string(document))+"\n")
	return err
}

func locksJSON(locks []lockStatus) []lockJSON {
	all := make([]lockJSON, len(locks))
	for i, l := range locks {
		all[i] = lockJSON{
			Name: l.Name, Kind: l.kind, State: string(l.State), Waiting: l.Waiting, Token: int64(l.Token),
			Holders: []holderJSON{},
		}
		for _, h := range l.Holders {
			all[i].Holders = append(all[i].Holders, newHolderJSON(h))
		}
		for _, n := range l.Nodes {
			public := nodeJSON{Node: n.Node, Error: errorText(n.Err), Holders: []string{}}
			for _, h := range n.Holders {
				public.Holders = append(public.Holders, h.ID)
			}
			all[i].Nodes = append(all[i].Nodes, public)
		}
	}
	return all
}

func newHolderJSON(h redlock.Holder) holderJSON {
	public := holderJSON{ID: h.ID, Label: h.Label, Writes: h.Writes, Released: h.Released, Nodes: h.Nodes}
	if !h.Since.IsZero() {
		public.Since = &h.Since
	}
	if h.TTL >= 0 {
		public.TTL = new(h.TTL.Seconds())
	}
	return public
}

func nodesJSON(nodes []redlock.NodeHealth) []masterJSON {
	all := make([]masterJSON, len(nodes))
	for i, h := range nodes {
		all[i] = masterJSON{
			Node: h.Node, Error: errorText(h.Err),
			Latency: h.Latency.Seconds(), Skew: h.Skew.Seconds(), Silent: h.Silent.Seconds(),
			Role: h.Role, Mode: h.Mode, Version: h.Version, Eviction: h.Eviction, AppendOnly: h.AppendOnly,
		}
	}
	return all
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// escapeJSON escapes the invisible characters that encoding/json leaves in a document, such as DEL and the C1 controls.
// The document decodes to the same value.
func escapeJSON(document string) string {
	var b strings.Builder
	for _, r := range document {
		if r == '\n' || unicode.IsGraphic(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
