//go:build unix

package inspect_test

import (
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
)

func TestMain(m *testing.M) { clitest.Main(m) }
