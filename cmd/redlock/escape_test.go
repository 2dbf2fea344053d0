//go:build unix

package main

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
)

func TestOutput_EscapesControlCharacters(t *testing.T) {
	const name = "é\x1b[31m\r\t\x7f\u009b\u202e\U000e0001"
	escaped := regexp.QuoteMeta(`é\x1b[31m\r\t\x7f\u009b\u202e\U000e0001`)
	servers, _ := startMasters(t)
	for _, s := range servers {
		s.DB.Set(t.Context(), "lock:"+name, strings.Repeat("0", 36)+" "+name+"\xff\n", 0)
	}
	row := escaped + " mutex held " + escaped + `\\xff\\n 3/3`
	expectOutput(t, 0, row, "list")
	expectOutput(t, 0, row, "status", name)
	expectOutput(t, exitUsage, escaped, "release", "--holder", "other", name)

	var locks []lockJSON
	err := json.Unmarshal([]byte(expectOutput(t, 0, `^[é -~\n]+$`, "list", "--json")), &locks)
	if err != nil || len(locks) != 1 || locks[0].Name != name {
		t.Errorf("decoded %+v, %v; want the name %q", locks, err, name)
	}
	expectOutput(t, 0, "^"+escaped+`\\xff\\n holds the mutex "`+escaped, "release", "--yes", name)
}
