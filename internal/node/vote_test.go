package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
)

func TestAbstention_SaysWhenQuarantineEnds(t *testing.T) {
	for want, vote := range map[string]node.Vote{
		"for another 3s:": node.Abstention(3*time.Second, true, false),
		"for another 0s:": node.Abstention(0, false, false),
		"until a client has checked a majority of the masters:": node.Abstention(0, true, false),
	} {
		if !strings.Contains(vote.Err.Error(), want) {
			t.Errorf("got %q, want %q", vote.Err, want)
		}
	}
}
