package durabledb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// HasCopies reports whether the object store may have any state of an object.
func HasCopies(ctx context.Context, tx *store.Tx, id string) (bool, error) {
	if id == "" { // a volume that was never mounted
		return false, nil
	}
	return tx.Row(ctx, `SELECT 1 FROM durable_copy WHERE id = ? AND manifest <> '' UNION ALL SELECT 1 FROM durable_manifest WHERE object_id = ? LIMIT 1`, []any{id, id}, new(int))
}

// Erase gives up all copies of a deleted object, including the replaced ones.
func Erase(ctx context.Context, tx *store.Tx, id string) error {
	if err := Delete(ctx, tx, id); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, `UPDATE durable_manifest SET status = ? WHERE object_id = ? AND status IN (?, ?)`, string(Erased), id, string(Replaced), string(Unknown))
	return err
}

// RetireErased follows the write of an object's tombstone.
func RetireErased(ctx context.Context, tx *store.Tx, id string) error {
	_, err := tx.Exec(ctx, `UPDATE durable_manifest SET status = ? WHERE object_id = ? AND status = ?`, string(Retired), id, string(Erased))
	return err
}

// LiveObjects returns the sandboxes, snapshots and volumes that are not being deleted, in that order.
func LiveObjects(ctx context.Context, tx *store.Tx) (live []sandbox.Object, _ error) {
	for _, query := range []string{
		`SELECT 'sandbox', id, tenant, '' FROM sandbox WHERE state NOT IN ('terminating', 'terminated')`,
		`SELECT 'snapshot', id, tenant, '' FROM snapshot WHERE state NOT IN ('deleting', 'gone')`,
		`SELECT 'volume', id, tenant, name FROM volume WHERE state <> 'deleting'`,
	} {
		list, err := store.Collect(ctx, tx, scanObject, query)
		if err != nil {
			return nil, err
		}
		live = append(live, list...)
	}
	return live, nil
}

func scanObject(r store.Scanner) (o sandbox.Object, err error) {
	err = r.Scan(&o.Kind, &o.ID, &o.Tenant, &o.Name)
	return o, err
}
