package main

import (
	"fmt"
	"slices"
)

// spread summarizes the repetitions of a measurement.
type spread struct{ lowest, median, highest float64 }

func spreadOf[R any](runs []R, value func(R) float64) spread {
	values := make([]float64, len(runs))
	for i, r := range runs {
		values[i] = value(r)
	}
	slices.Sort(values)
	n := len(values)
	return spread{values[0], (values[(n-1)/2] + values[n/2]) / 2, values[n-1]}
}

func (s spread) String() string {
	return fmt.Sprintf("%.0f (%.0f-%.0f)", s.median, s.lowest, s.highest)
}
