package sandboxdb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// ListMoving returns the sandboxes that a drain must resume. It reads all paused sandboxes.
func ListMoving(ctx context.Context, tx *store.Tx) ([]sandbox.Sandbox, error) {
	return store.Collect(ctx, tx, scanSandbox, `SELECT `+sandboxColumns+` FROM sandbox WHERE state IN (?, ?, ?) AND INSTR(wish, ?) > 0`,
		string(sandbox.Pausing), string(sandbox.Paused), string(sandbox.Resuming), []byte(`"move":{`))
}

// SetMove replaces a drain's mark on a sandbox. It returns fault.VersionConflict if s is stale.
func SetMove(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, move sandbox.Move) (sandbox.Sandbox, error) {
	s.Lifecycle.Pending.Move = move
	pending, err := marshalPending(s)
	if err != nil {
		return s, err
	}
	return updateSandbox(ctx, tx, s, `wish = ?`, pending)
}
