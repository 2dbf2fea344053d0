package main

import "testing"

// A failure means that an entry of table.go must be updated to match the source.
func TestMutants_MatchSource(t *testing.T) {
	t.Chdir("../../..")
	for _, m := range mutants {
		if _, err := m.writeOverlay(t.TempDir()); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
}
