package main

import "context"

// serviceFrames is the stack depth of a request handler below its server, router and middleware.
const serviceFrames = 30

// asRequest calls handle as a server does: below that many stack frames, and with a context of its own.
func asRequest(ctx context.Context, frames int, handle func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return callBelow(ctx, frames, handle)
}

//go:noinline
func callBelow(ctx context.Context, frames int, handle func(context.Context) error) error {
	if frames == 0 {
		return handle(ctx)
	}
	return callBelow(ctx, frames-1, handle)
}
