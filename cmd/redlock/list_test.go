//go:build unix

package main

import (
	"strings"
	"testing"
)

func TestList_TableAndJSON(t *testing.T) {
	servers, client := startMasters(t)
	expectOutput(t, 0, `^\[\]\n$`, "list", "--json", "order:*")
	mustAcquire(t, client.Mutex("order:1"))
	mustAcquire(t, client.Semaphore("render", 2))
	expectOutput(t, 0, `^LOCK .*\norder:1 mutex held web-3 3/3 .*\nrender semaphore held web-3 3/3 .*\n$`, "list")
	expectOutput(t, 0, `"name": "render",\n "kind": "semaphore"`, "list", "--json")
	expectOutput(t, 0, `WAITING\n.*try redlock list 'order:\*'\n$`, "list", "lock:order:*")
	expectOutput(t, exitUsage, `^redlock: .*malformed pattern`, "list", "order:[")
	expectOutput(t, exitUsage, `quote it`, "list", "a", "b")

	servers[0].Kill()
	expectOutput(t, 0, `^LOCK .*\norder:1 mutex partial web-3 2/3 .*\n$`, "list", "order:*")
	servers[1].Kill()
	expectOutput(t, exitNoQuorum, `order:1 mutex split web-3 1/3 .*\nredlock: list`, "list", "order:*")
	expectOutput(t, exitNoQuorum, `^redlock: list`, "list", "invoice:*")
}

func TestStatus_PointsToList(t *testing.T) {
	_, client := startMasters(t)
	mustAcquire(t, client.Mutex("held*"))
	for name, want := range map[string]string{
		"order:*":                `try redlock list 'order:\*'\n$`,
		"lock:it's":              `try redlock list 'it'\\''s'\n$`,
		"{lock:a}:redlock:fence": `try redlock list\n$`,
		"order:1":                ` 0\n$`,
		"held*":                  ` 0\n$`,
	} {
		if stdout := expectOutput(t, 0, want, "status", name); strings.Contains(stdout, "hint") {
			t.Errorf("the hint belongs on stderr:\n%s", stdout)
		}
	}
}
