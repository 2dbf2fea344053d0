//go:build !linux

package main

import (
	"context"
	"errors"
)

func (*server) limitCPU(context.Context) error {
	return errors.ErrUnsupported
}

func runLimiter() bool { return false }
