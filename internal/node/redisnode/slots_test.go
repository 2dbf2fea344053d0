package redisnode

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node/script"
)

// serveSamples replies to the samples of detectSlots, cycling through replies.
func serveSamples(conn net.Conn, replies []string) {
	defer conn.Close()
	var out []string
	for in := bufio.NewScanner(conn); in.Scan(); {
		switch in.Text() {
		case "hello":
			_, _ = io.WriteString(conn, handshakeReplies["hello"])
		case "eval":
			if out = append(out, replies[len(out)%len(replies)]); len(out) == slotSamples {
				_, _ = io.WriteString(conn, strings.Join(out, ""))
			}
		}
	}
}

// A cluster proxy with one shard down must stay usable for the other shards.
func TestDetectSlots_ToleratesTransientErrors(t *testing.T) {
	const ok, down, moved = ":1\r\n", "-CLUSTERDOWN Hash slot not served\r\n", "-MOVED 1 127.0.0.1:1\r\n"
	for _, tt := range []struct {
		name    string
		replies []string
		want    SlotMode
		wantErr bool
	}{
		{"first sample fails", []string{down, ok}, AllSlots, false},
		{"later sample fails", []string{ok, down}, AllSlots, false},
		{"redirect after failure", []string{down, ok, moved}, SomeSlots, false},
		{"all samples fail", []string{down}, NoSlots, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &ServerRegistry{Prefix: "lock"}
				n := r.Open("proxy", &redis.Options{}, timeout)
				socket, server := net.Pipe()
				go serveSamples(server, tt.replies)
				client := n.newSessionClient(n.opt, socket)
				defer client.Close()

				err := r.detectSlots(t.Context(), client.Conn(), n, script.ReplyError("CROSSSLOT"))
				if (err != nil) != tt.wantErr || err != nil && !replyContains(err, "CLUSTERDOWN") {
					t.Errorf("error %v, want CLUSTERDOWN: %v", err, tt.wantErr)
				}
				if n.SlotMode() != tt.want || r.FoundSlots() != (tt.want == AllSlots) {
					t.Errorf("mode %v, FoundSlots %v, want mode %v", n.SlotMode(), r.FoundSlots(), tt.want)
				}
			})
		})
	}
}
