package masterdb

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// maxListedIDs bounds the IDs in the error of an ambiguous name.
const maxListedIDs = 10

// SnapshotID is [SnapshotID] in a transaction of its own.
func (db *DB) SnapshotID(ctx context.Context, ref string) (sandbox.SnapshotID, error) {
	if sandbox.IsSnapshotID(ref) {
		return sandbox.SnapshotID(ref), nil
	}
	return store.Read(ctx, db, func(tx *store.Tx) (sandbox.SnapshotID, error) { return SnapshotID(ctx, tx, ref) })
}

// SnapshotID returns the ID that ref, a snapshot's ID or name, stands for. A name is one of the caller's own tenant.
// Text in the form of an ID is never read as a name, so the ID of a deleted snapshot cannot lead to another one.
func SnapshotID(ctx context.Context, tx *store.Tx, ref string) (sandbox.SnapshotID, error) {
	if sandbox.IsSnapshotID(ref) {
		return sandbox.SnapshotID(ref), nil
	}
	named, err := NamedSnapshots(ctx, tx, ref, "")
	if err != nil {
		return "", err
	}
	return OnlySnapshot(ctx, ref, named)
}

// NamedSnapshots returns the snapshots of the caller's own tenant that have a name, oldest first. If of is not empty, it
// returns only those of that sandbox. A snapshot gives up its name as soon as its delete begins.
func NamedSnapshots(ctx context.Context, tx *store.Tx, name string, of sandbox.ID) ([]sandbox.Snapshot, error) {
	return sandboxdb.ListSnapshots(ctx, tx, sandboxdb.SnapshotFilter{
		Owners: sandboxdb.OwnedBy(auth.PrincipalOf(ctx).Tenant), Name: name, SandboxID: of,
		States: []sandbox.SnapshotState{sandbox.SnapCreating, sandbox.SnapReady, sandbox.SnapFailed},
	})
}

// OnlySnapshot returns the ID of the one snapshot among those that have a name. Failed snapshots count only if there is no other,
// so that repeating a failed `paddock sandbox snapshot --name` does not make the name ambiguous.
func OnlySnapshot(ctx context.Context, name string, named []sandbox.Snapshot) (sandbox.SnapshotID, error) {
	usable := slices.DeleteFunc(slices.Clone(named), func(n sandbox.Snapshot) bool { return n.State == sandbox.SnapFailed })
	if len(usable) > 0 {
		named = usable
	}
	switch len(named) {
	case 0:
		remedy := "`paddock snapshot list` shows the IDs and names"
		if auth.PrincipalOf(ctx).IsOperator() {
			remedy += "; a name of another tenant needs --as-tenant"
		}
		return "", &fault.Error{Code: fault.SnapshotNotFound, Message: fmt.Sprintf("no snapshot has the name %q", name), Remedy: remedy}
	case 1:
		return named[0].ID, nil
	}
	var ids []string
	for _, n := range named[:min(len(named), maxListedIDs)] {
		ids = append(ids, string(n.ID))
	}
	if len(named) > maxListedIDs {
		ids = append(ids, "and more")
	}
	return "", fault.New(fault.SnapshotAmbiguous, "several snapshots have the name %q, oldest first: %s", name, strings.Join(ids, ", "))
}
