package node_test

import (
	"testing"

	"github.com/redquorum/locks/internal/node"
)

func TestHolder_Label(t *testing.T) {
	const id = "0198c0de-0000-7000-8000-000000000000"
	for _, tt := range []struct{ holder, want string }{
		{node.Labeled([]byte(id), "web-3 (pid 7)"), "web-3 (pid 7)"},
		{node.Labeled([]byte(id), ""), ""},
		{"a2V5IG9mIHJlZHN5bmM=", ""},
		{"a holder of somebody else's, which is longer", ""},
	} {
		if got := node.LabelOf(tt.holder); got != tt.want {
			t.Errorf("%q has the label %q, want %q", tt.holder, got, tt.want)
		}
	}
}
