package copies

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// turn is how many objects of each kind are uploaded from one host before other hosts get their turn.
const turn = 16

// unsaved follows the state on one host that is not durable, so that a round reads only what has changed or is due.
type unsaved struct {
	wantFull  atomic.Bool // The next round must read all of the host's rows.
	readAt    time.Time   // by the database's clock
	pending   map[string]durabledb.Pending
	autosaves map[sandbox.ID]time.Time // the times of the autosaves that need no upload
}

// stopped returns the paused sandboxes, lasting snapshots and free volumes to upload now. With full, it reads all of
// the host's rows.
func (u *unsaved) stopped(ctx context.Context, tx *store.Tx, on host.ID, full bool) (due []sandbox.Object, _ error) {
	since, again := tx.Now, []sandbox.Object(nil)
	if !u.readAt.IsZero() && u.readAt.Before(since) {
		since = u.readAt
	}
	since = since.Add(-LookBack)
	if full {
		since = time.Time{}
	}
	for _, p := range u.pending {
		if !full && !p.DueAt.After(tx.Now) {
			again = append(again, p.Object)
		}
	}
	found, err := durabledb.ListPending(ctx, tx, on, since, again)
	if err != nil {
		return nil, err
	}
	u.readAt = tx.Now
	if full || u.pending == nil {
		u.pending = map[string]durabledb.Pending{}
		u.autosaves = nil
	}
	for _, o := range again {
		delete(u.pending, o.ID)
	}
	for _, p := range found {
		u.pending[p.ID] = p
	}
	taken := map[sandbox.Kind]int{}
	for _, p := range slices.SortedFunc(maps.Values(u.pending), durabledb.Pending.Compare) {
		if !p.DueAt.After(tx.Now) && taken[p.Kind] < turn {
			due = append(due, p.Object)
			taken[p.Kind]++
		}
	}
	return due, nil
}

// running returns the running sandboxes whose autosave is newer than their copy, with the oldest copy first.
func (u *unsaved) running(ctx context.Context, tx *store.Tx, on host.ID, reported []*hostpb.Sandbox) (due []sandbox.Object, _ error) {
	savedAt, settled := map[sandbox.ID]time.Time{}, map[sandbox.ID]time.Time{}
	for _, s := range reported {
		id, at := sandbox.ID(s.GetSandboxId()), s.GetAutosavedAt().AsTime().Truncate(time.Microsecond)
		switch {
		case s.GetAutosavedAt() == nil || s.GetState() != hostpb.SandboxState_SANDBOX_STATE_RUNNING:
		case u.autosaves[id].Equal(at):
			settled[id] = at
		default:
			savedAt[id] = at
		}
	}
	byID, err := sandboxdb.GetSandboxes(ctx, tx, slices.Collect(maps.Keys(savedAt)))
	if err != nil {
		return nil, err
	}
	rows := slices.DeleteFunc(slices.Collect(maps.Values(byID)), func(s sandbox.Sandbox) bool {
		return s.HostID != on || s.State != sandbox.Running
	})
	copies, err := Of(ctx, tx, rows)
	if err != nil {
		return nil, err
	}
	for _, s := range rows {
		// A build's sandbox may contain its secrets, and is of no use without the build.
		if c := copies[string(s.ID)]; !savedAt[s.ID].After(c.AsOf) || s.Metadata[spec.LabelBuildRunning] != "" {
			settled[s.ID] = savedAt[s.ID]
		} else if !c.RetryAt.After(tx.Now) {
			due = append(due, s.Object())
		}
	}
	u.autosaves = settled
	slices.SortFunc(due, func(a, b sandbox.Object) int { return copies[a.ID].AsOf.Compare(copies[b.ID].AsOf) })
	return due[:min(len(due), turn)], nil
}
