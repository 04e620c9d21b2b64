package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// TestRunCommands runs scripts against a cloud role without a controller, so their runs stay
// queued. test/runs has the tests with sandboxes.
func TestRunCommands(t *testing.T) {
	tier.Integration(t)
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "paddock.yaml")
	check(t, os.WriteFile(file, fmt.Appendf(nil,
		`{data_dir: %s, control: {grpc_addr: "127.0.0.1:0", http_addr: "127.0.0.1:0"}, workspace_api: {tenant: acme}}`, dir), 0o600))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	inBackground(ctx, t, "cloud", "--config", file).await(t, `control +\S+\n`)
	t.Run("scripts", func(t *testing.T) { scripts(t, "testdata/runs", map[string]string{"PADDOCK_DATA_DIR": dir}) })
}

func TestLogsFollowARunAcrossARestart(t *testing.T) {
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "paddock.yaml")
	check(t, os.WriteFile(file, fmt.Appendf(nil, `{data_dir: %s, control: {grpc_addr: "127.0.0.1:0", http_addr: %q}}`, dir, service.FreeAddr(t)), 0o600))
	startCloud := func() (stop func()) {
		ctx, cancel := context.WithCancel(t.Context())
		cloud := inBackground(ctx, t, "cloud", "--config", file)
		cloud.await(t, `control +\S+\n`)
		return func() { cancel(); <-cloud.done }
	}
	succeed := func(b *background) string {
		t.Helper()
		if <-b.done; b.code != 0 {
			t.Fatalf("exit status %d:\n%s", b.code, b)
		}
		return b.String()
	}
	paddock := func(args ...string) *background {
		return inBackground(t.Context(), t, append([]string{"--data-dir", dir}, args...)...)
	}

	stop := startCloud()
	succeed(paddock("agent", "add", "mine", "--dir", filepath.Dir(file), "--", "sh"))
	id := strings.TrimSpace(succeed(paddock("run", "--detach", "--repo", "https://git.invalid/app", "first message")))
	logs := paddock("run", "logs", "-f", id)
	logs.await(t, "first message")
	stop()
	logs.await(t, "unavailable; retrying")
	defer startCloud()()
	succeed(paddock("run", "send", id, "second message"))
	succeed(paddock("run", "cancel", id))
	if got := succeed(logs); strings.Count(got, "first message") != 1 || strings.Count(got, "second message") != 1 || !strings.Contains(got, "cancelled") {
		t.Errorf("the thread was shown as\n%s", got)
	}
}
