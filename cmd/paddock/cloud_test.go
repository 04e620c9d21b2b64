package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// background is a command line that runs beside the test.
type background struct {
	output
	done chan struct{}
	code int
}

func inBackground(ctx context.Context, t *testing.T, args ...string) *background {
	b := &background{done: make(chan struct{})}
	go func() {
		defer close(b.done)
		b.code = run(ctx, args, strings.NewReader(""), b, b)
	}()
	t.Cleanup(func() { <-b.done })
	return b
}

// await returns the groups of pattern once the command has printed it.
func (b *background) await(t *testing.T, pattern string) []string {
	t.Helper()
	for ended := false; !ended; {
		select {
		case <-b.done:
			ended = true
		case <-time.After(10 * time.Millisecond):
		}
		if m := regexp.MustCompile(pattern).FindStringSubmatch(b.String()); m != nil {
			return m[1:]
		}
	}
	t.Fatalf("exit status %d without %q:\n%s", b.code, pattern, b)
	return nil
}

func TestCloudRole(t *testing.T) {
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "paddock.yaml")
	check(t, os.WriteFile(file, fmt.Appendf(nil, `{data_dir: %s, control: {grpc_addr: "127.0.0.1:0", http_addr: "127.0.0.1:0", lease_time: 1h}}`, dir), 0o600))
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	defer stop()
	cloud := inBackground(ctx, t, "cloud", "--config", file)
	at := cloud.await(t, `cloud +(\S+)\n +control +(\S+)\n`)
	t.Run("scripts", func(t *testing.T) {
		scripts(t, "testdata/ctl", map[string]string{"PADDOCK_DATA_DIR": dir, "CLOUD_CONTROL_GRPC_ADDR": at[1]})
	})

	// The script leaves the lease with east, at epoch 2.
	watch := inBackground(t.Context(), t, "ctl", "watch", "--config", file, "--server", at[1], "--controller", "east", "--epoch", "2")
	watch.await(t, "Watching")
	for path, wants := range map[string][]string{"/healthz": {`"ok"`}, "/metrics": {
		"paddock_control_lease_epoch 2\n", "paddock_control_lease_remaining_seconds 3", "paddock_control_watchers 1\n",
		`paddock_control_signals_total{event="published",kind="lease_changed"} 3`,
		`_count{code="lease_held",face="control",method="/ora.cloud.internal.v1.ControllerLeaseService/AcquireLease"} 1`,
	}} {
		answer, err := http.Get("http://" + at[0] + path)
		check(t, err)
		text, err := io.ReadAll(answer.Body)
		check(t, err)
		check(t, answer.Body.Close())
		for _, want := range wants {
			if !strings.Contains(string(text), want) {
				t.Errorf("%s lacks %q", path, want)
			}
		}
	}
	stop()
	watch.await(t, `drain +\{\}`)
	for _, b := range []*background{watch, cloud} {
		if <-b.done; b.code != 0 {
			t.Errorf("exit status %d:\n%s", b.code, b)
		}
	}
}
