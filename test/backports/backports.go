// Package backports locates programs that are newer than Debian 12's, for tests
// that check with both versions. scripts/setup.sh provides them.
package backports

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// E2fsprogs returns a directory with e2fsck 1.47.2 or newer.
func E2fsprogs(tb testing.TB) (dir string) {
	tb.Helper()
	tier.Integration(tb)
	e2fsck, err := exec.LookPath(service.Tool("e2fsprogs", "e2fsck"))
	if err != nil {
		tb.Fatalf("this test needs e2fsck 1.47.2 or newer: run `make setup`: %v", err)
	}
	return filepath.Dir(e2fsck)
}
