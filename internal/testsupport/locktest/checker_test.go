package locktest

import "testing"

func TestCheckExclusion(t *testing.T) {
	for _, allowed := range [][]int{nil, {0}, {Reader, Reader}, {2, 2}, {3, 1, 3}} {
		if err := CheckExclusion(allowed); err != nil {
			t.Errorf("%v: %v", allowed, err)
		}
	}
	for _, forbidden := range [][]int{{0, 0}, {Reader, 0}, {0, 2}, {1, 1}, {2, 2, 2}, {1, 9, 1}} {
		if CheckExclusion(forbidden) == nil {
			t.Errorf("%v passes", forbidden)
		}
	}
}
