package main

import "testing"

// If a change moves the place of a fault, write this fault anew in table.go.
func TestMutants_MatchSource(t *testing.T) {
	t.Chdir("../../..")
	for _, m := range mutants {
		if _, err := m.writeOverlay(t.TempDir()); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
}
