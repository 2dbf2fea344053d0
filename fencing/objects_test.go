package fencing_test

import (
	"errors"
	"testing"

	"github.com/redquorum/locks/fencing"
)

// The previous holder writes after its successor has read.
func TestObjectStorage_UpdateNeedsVersionThatWasRead(t *testing.T) {
	ctx, bucket := t.Context(), memoryBucket{}
	expect := func(err, wantErr error, wantBody string) {
		t.Helper()
		if body := bucket["log"].body; !errors.Is(err, wantErr) || body != wantBody {
			t.Fatalf("got %v and %q, want %v and %q", err, body, wantErr, wantBody)
		}
	}
	read := func() (body, version string) {
		version, _, _ = bucket.Look(ctx, "log")
		return bucket["log"].body, version
	}
	expect(PutFenced(ctx, bucket, "log", "a", 33), nil, "a")

	// PutFenced looks up the latest version, and so loses the update.
	body, _ := read()
	expect(PutFenced(ctx, bucket, "log", "ab", 33), nil, "ab")
	expect(PutFenced(ctx, bucket, "log", body+"c", 34), nil, "ac")

	// With the version that it read, the successor notices the update, and starts over.
	body, version := read()
	expect(PutFenced(ctx, bucket, "log", "acd", 34), nil, "acd")
	expect(bucket.Put(ctx, "log", body+"e", 35, version), ErrChanged, "acd")
	body, version = read()
	expect(bucket.Put(ctx, "log", body+"e", 35, version), nil, "acde")
	expect(PutFenced(ctx, bucket, "log", "late", 34), fencing.ErrStale, "acde")
}
