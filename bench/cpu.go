package main

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// cpuDuring returns the CPU time that the average master uses while work runs.
func (m *masters) cpuDuring(ctx context.Context, work func() error) (time.Duration, error) {
	before, err := m.totalCPU(ctx)
	if err != nil {
		return 0, err
	}
	if err := work(); err != nil {
		return 0, err
	}
	after, err := m.totalCPU(ctx)
	return (after - before) / time.Duration(len(m.servers)), err
}

// totalCPU returns the user and system time of all masters.
func (m *masters) totalCPU(ctx context.Context) (total time.Duration, _ error) {
	for _, s := range m.servers {
		info := s.admin.InfoMap(ctx, "cpu")
		for _, field := range []string{"used_cpu_user", "used_cpu_sys"} {
			used, err := time.ParseDuration(info.Item("CPU", field) + "s")
			if err != nil {
				return 0, fmt.Errorf("%s of %s: %w", field, s.addr, cmp.Or(info.Err(), err))
			}
			total += used
		}
	}
	return total, nil
}
