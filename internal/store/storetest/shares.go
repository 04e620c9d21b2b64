package storetest

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

func copiesCountSharedBytesOnce(t *testing.T, fresh Fresh) {
	dsn := fresh(t)
	s, source := open(t, dsn), testSandbox(1)
	family := string(source.ID)
	expect := func(what string, want int64, marked ...string) {
		t.Helper()
		view(t, s, func(ctx context.Context, tx *store.Tx) error {
			got, err1 := sandboxdb.StoredBytes(ctx, tx, "acme")
			drift, err2 := sandboxdb.Drift(ctx, tx)
			due, err3 := durabledb.ToRecount(ctx, tx, "", 10)
			off := drift[store.Counter{Tenant: "acme", Name: sandboxdb.CounterCopies}]
			if got != want || off != (store.Amount{}) || !slices.EqualFunc(due, marked, func(d durabledb.Share, id string) bool { return d.ID == id }) {
				t.Fatalf("%s: %d bytes count, with a drift of %v, and %v are marked; want %d and %v", what, got, off, due, want, marked)
			}
			return errors.Join(err1, err2, err3)
		})
	}
	setShare := func(id string, withMemory bool, bytes int64, bases ...string) (set bool) {
		update(t, s, func(ctx context.Context, tx *store.Tx) (err error) {
			set, err = durabledb.SetShare(ctx, tx, durabledb.Share{ID: id, Tenant: "acme", Manifest: "of-" + id, Family: family, WithMemory: withMemory, Bases: bases, Bytes: bytes})
			return err
		})
		return set
	}
	put := func(id string, withMemory bool, bytes int64) {
		update(t, s, func(ctx context.Context, tx *store.Tx) error {
			n, err := sandboxdb.AddSnapshot(ctx, tx, sandbox.Snapshot{ID: sandbox.SnapshotID(id), SandboxID: source.ID, Tenant: "acme", TemplateID: source.TemplateID, Request: []byte("{}")})
			return errors.Join(err, durabledb.AddManifest(ctx, tx, durabledb.Manifest{Name: "of-" + id, Status: durabledb.Published}),
				durabledb.Put(ctx, tx, sandbox.Copy{Object: n.Object(), Manifest: "of-" + id, Bytes: bytes, WithMemory: withMemory}))
		})
	}
	remove := func(id string, wantFreed int64) {
		t.Helper()
		update(t, s, func(ctx context.Context, tx *store.Tx) error {
			freed, err := durabledb.Freed(ctx, tx, id)
			if freed != wantFreed {
				t.Errorf("the removal of %s frees %d bytes, want %d", id, freed, wantFreed)
			}
			return errors.Join(err, durabledb.Delete(ctx, tx, id))
		})
	}

	put("a", true, 1000)
	put("b", false, 10)
	put("c", true, 1100)
	expect("before any count", 2110, "a", "b", "c")
	if setShare("c", true, 900, "of-b") || !setShare("c", true, 900, "of-b", "of-a") || !setShare("b", false, 9, "of-a") || !setShare("a", true, 0) {
		t.Fatal("a copy with memory must be compared with the previous one, and with the previous one with memory")
	}
	expect("after the counts", 1201)
	remove("a", 91)
	expect("what the heirs shared must count at once", 1110, "b", "c")
	if setShare("b", false, 9, "of-a") || !setShare("b", false, 0) || !setShare("c", true, 8, "of-b") {
		t.Fatal("a removed copy must not be a base")
	}
	expect("after the recount", 1102)

	update(t, s, func(ctx context.Context, tx *store.Tx) error { // as format 4 has it
		_, err1 := tx.Exec(ctx, `UPDATE durable_copy SET family = '' WHERE id = 'b'`)
		_, err2 := tx.Exec(ctx, `DELETE FROM goose_db_version WHERE version_id >= 47`)
		return errors.Join(err1, err2, DropColumnsAfter(ctx, s, tx, 46))
	})
	if err := reopen(t, dsn, true); err != nil {
		t.Fatal(err)
	}
	expect("after the migration", 1102, "b")
	remove("c", 1092)
	remove("b", 10)
	expect("without copies", 0)
}
