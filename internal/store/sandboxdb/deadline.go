package sandboxdb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// e2bOptions occurs in the stored request of a sandbox whose timeout is a fixed deadline. No text
// of a user can match it: quotes in strings are escaped, and the values of maps are strings.
const e2bOptions = `"e2b":{`

// ListPastDeadline returns up to limit running E2B sandboxes whose deadline has passed.
func ListPastDeadline(ctx context.Context, tx *store.Tx, limit int) ([]sandbox.Sandbox, error) {
	return store.Collect(ctx, tx, scanSandbox, `SELECT `+sandboxColumns+` FROM sandbox WHERE state = ? AND expires_us > 0 AND expires_us <= ? AND INSTR(request, ?) > 0 ORDER BY changed_us LIMIT ?`,
		string(sandbox.Running), tx.Now.UnixMicro(), []byte(e2bOptions), limit)
}
