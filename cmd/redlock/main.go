// Command redlock runs commands under a distributed lock on independent Redis masters.
package main

import (
	"os"

	"github.com/redquorum/locks/cmd/redlock/internal/root"
)

func main() { os.Exit(root.Main()) }
