package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// TestRunCommands runs scripts against a cloud role without a controller, so their runs stay
// queued. test/runs has the tests with sandboxes.
func TestRunCommands(t *testing.T) {
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "paddock.yaml")
	check(t, os.WriteFile(file, fmt.Appendf(nil,
		`{data_dir: %s, control: {grpc_addr: "127.0.0.1:0", http_addr: "127.0.0.1:0"}, workspace_api: {tenant: acme}}`, dir), 0o600))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	inBackground(ctx, t, "cloud", "--config", file).await(t, `control +\S+\n`)
	t.Run("scripts", func(t *testing.T) { scripts(t, "testdata/runs", map[string]string{"PADDOCK_DATA_DIR": dir}) })
}
