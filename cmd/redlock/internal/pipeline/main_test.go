//go:build unix

package pipeline_test

import (
	"os"
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
)

func TestMain(m *testing.M) { os.Exit(clitest.Main(m)) }
