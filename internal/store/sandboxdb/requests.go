package sandboxdb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// LinkRequest records the request ID that created a sandbox, if there is one. Unlike the request's
// stored response, the link lasts as long as the sandbox's row, and covers failed attempts.
func LinkRequest(ctx context.Context, tx *store.Tx, id sandbox.ID, requestID string) error {
	if requestID == "" {
		return nil
	}
	return tx.InsertRow(ctx, store.ErrLostRace, `INSERT INTO sandbox_request (sandbox_id, request_id) VALUES (?, ?)`,
		string(id), []byte(requestID))
}

// SandboxesOfRequest returns the sandboxes that a tenant created with a request ID.
func SandboxesOfRequest(ctx context.Context, tx *store.Tx, tenant, requestID string) ([]sandbox.ID, error) {
	return store.Collect(ctx, tx, store.ScanValue[sandbox.ID], `SELECT s.id FROM sandbox_request r JOIN sandbox s ON s.id = r.sandbox_id
		WHERE r.request_id = ? AND s.tenant = ? ORDER BY s.id`, []byte(requestID), []byte(tenant))
}
