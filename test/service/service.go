// Package service starts the real servers that tests need: MariaDB, Redis, a
// container registry, an S3 server and load balancers.
//
// Each listens on 127.0.0.1 at a free port, keeps its files in a directory of
// its own, and is gone with both when the test ends, or when the test process
// ends in whatever way. A test that asks for a server is skipped under -short
// and, except for Gitea and llama.cpp, never otherwise: a missing program fails it and names the command that
// installs it.
package service

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

const (
	readyWithin = 3 * time.Minute // from the start to the first answer, on a loaded machine
	startTries  = 3               // a free port may be taken by another before the server binds it
)

// Program returns the path of a program that set-up provides. It prefers .tools/bin
// of the repository, where set-up puts those that the machine lacks or has in an
// unsuitable build.
func Program(name string) (string, error) {
	for _, candidate := range []string{Tool("bin", name), name, "/usr/sbin/" + name, "/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("this test needs %s, which is not installed: run `make setup`", name)
}

// Busybox returns the path of a statically linked BusyBox, for use in images.
func Busybox(tb testing.TB) string {
	tb.Helper()
	tier.Integration(tb)
	path, err := Program("busybox")
	must(tb, err)
	return path
}

// Tool returns a path below .tools of the repository that holds the working
// directory, or "" outside of one.
func Tool(elem ...string) string {
	dir, err := os.Getwd()
	if err != nil {
		return ""
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return filepath.Join(dir, ".tools", filepath.Join(elem...))
		}
	}
	return ""
}

var must = testkit.Must

// cleanUp calls do when the test ends, and fails the test if do fails.
func cleanUp(tb testing.TB, do func() error) {
	tb.Cleanup(func() {
		if err := do(); err != nil {
			tb.Error(err)
		}
	})
}
