package machine

import (
	"errors"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"
)

// This file runs Paddock inside a machine.

// DataDir is the data directory of Up.
const DataDir = "/var/paddock"

// Up starts all roles, and waits for a healthy host.
func Up(t *testing.T, driver string, settings ...string) (stop func()) {
	t.Helper()
	for _, pair := range append([]string{
		"PADDOCK_DATA_DIR=" + DataDir, "PADDOCK_DRIVERS=" + driver, "PADDOCK_DEFAULT_DRIVER=" + driver,
		"PADDOCK_NODE_ID=machine", "PADDOCK_ON_STOP=kill", "PADDOCK_WARM_MAX_PER_TEMPLATE=0", "PADDOCK_CPU_OVERCOMMIT=8",
		"PADDOCK_START_TIMEOUT=8m", "PADDOCK_CREATE_TIMEOUT=10m", "PADDOCK_TRANSITION_TIMEOUT=10m",
		"PADDOCK_HEARTBEAT_INTERVAL=20s", "PADDOCK_HOST_STALE_AFTER=2m",
	}, settings...) {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(name, value)
	}
	c := exec.Command("paddock", "up")
	c.Stderr = os.Stderr // the machine's console
	must(t, c.Start())
	ended := make(chan error, 1)
	go func() { ended <- c.Wait() }()
	stop = sync.OnceFunc(func() {
		if err := errors.Join(c.Process.Signal(syscall.SIGTERM), <-ended); err != nil {
			t.Errorf("paddock up: %v", err)
		}
	})
	t.Cleanup(stop)
	Eventually(t, "a healthy host", func() (string, bool) {
		if len(ended) > 0 {
			t.Fatal("paddock up has ended")
		}
		hosts := Shell(t, "paddock host list 2>&1 || true")
		return hosts, strings.Contains(hosts, " healthy")
	})
	return stop
}

// Registry serves images until the test ends.
func Registry(t *testing.T) string {
	t.Helper()
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// Eventually waits for check to succeed.
func Eventually(t *testing.T, what string, check func() (state string, ok bool)) {
	t.Helper()
	for deadline := time.Now().Add(5 * time.Minute); ; time.Sleep(5 * time.Second) {
		state, ok := check()
		if ok {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s\ngot:\n%s", what, state)
		}
	}
}

// Paddock runs the CLI.
func Paddock(t *testing.T, args ...string) string {
	t.Helper()
	return Run(t, "paddock", args...)
}

// Shell runs a script.
func Shell(t *testing.T, script string) string {
	t.Helper()
	return Run(t, "sh", "-ec", script)
}

// Run returns the output of a program, which must succeed.
func Run(t *testing.T, name string, args ...string) string {
	t.Helper()
	c := exec.CommandContext(t.Context(), name, args...)
	var stderr strings.Builder
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", c, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}
