package roster

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// Card describes a configuration. Its stored form is an ID, a space and JSON, to which later releases may add fields.
type Card struct {
	Label   string        `json:"label"`         // of the last client that wrote it
	Version string        `json:"version"`       // of this module; empty if unknown
	MaxTTL  time.Duration `json:"maxTTL"`        // 0: the restart guard is off
	Nodes   []string      `json:"nodes"`         // the masters, as that client names them
	Servers [][]string    `json:"servers"`       // by node: the result of identities
	DBs     []int         `json:"dbs,omitempty"` // by node: the database, or UnknownDB; absent in format 4 (see the Makefile)
}

// UnknownDB stands for the database of a master whose client does not reveal it.
const UnknownDB = -1

// db returns the database of master i, or UnknownDB.
func (c Card) db(i int) int {
	if i >= len(c.DBs) {
		return UnknownDB
	}
	return c.DBs[i]
}

// Encode completes c with the masters' replies to a [node.Roster], and returns its stored form. The result is nil if no
// master has replied, or if the card is too large.
func (c Card) Encode(replies []node.Vote) *node.Card {
	var stored node.Card
	var servers []string
	for i, v := range replies {
		ids := identities(v.Server)
		c.Servers, servers = append(c.Servers, ids), append(servers, fmt.Sprint(ids, c.db(i)))
		if v.Server != nil && v.Server.Time.After(stored.Time) {
			stored.Time = v.Server.Time
		}
	}
	slices.Sort(servers) // the ID depends on neither the order nor the names of the masters
	id := sha256.Sum256(fmt.Appendf(nil, "%q %d %s", servers, c.MaxTTL, c.Version))
	text, err := json.Marshal(c)
	stored.Text = fmt.Sprintf("%.8x %s", id, text)
	if err != nil || stored.Time.IsZero() || len(stored.Text) > node.MaxCardLen {
		return nil
	}
	return &stored
}

// decode parses the stored form of a card, and reports whether it is valid.
func decode(stored string) (id string, c Card, ok bool) {
	id, text, _ := strings.Cut(stored, " ")
	err := json.Unmarshal([]byte(text), &c)
	return id, c, err == nil && len(c.Nodes) > 0 && len(c.Nodes) == len(c.Servers) && c.MaxTTL >= 0
}

// identities returns the IDs that a master reports at any address, or nil if they are unknown. A promoted replica
// shares a replication ID with its predecessor.
func identities(s *node.Server) (ids []string) {
	if s == nil {
		return nil
	}
	for _, field := range []string{"run_id", "master_replid", "master_replid2"} {
		if id := s.Info[field]; strings.Trim(id, "0") != "" { // zeros are a placeholder
			ids = append(ids, id[max(0, len(id)-12):])
		}
	}
	return ids
}
