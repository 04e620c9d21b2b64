package hosts

import (
	"context"
	"maps"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	// blockedAfter is the number of consecutive failures after which an item is reported. A single failure may be a
	// lost race.
	blockedAfter  = 2
	maxMoveReason = 400
)

// volumeHolders returns the sandbox that holds each volume of a host, by the volume's ID.
func volumeHolders(ctx context.Context, tx *store.Tx, id host.ID) (map[string]string, error) {
	volumes, err := sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{HostID: id, State: sandbox.VolumeReady})
	held := map[string]string{}
	for _, v := range volumes {
		held[string(v.ID)] = string(v.Holder)
	}
	return held, err
}

// updateReport changes the report of a drain, unless that drain has been canceled or replaced.
func (mv *Mover) updateReport(ctx context.Context, key moveKey, change func(*host.MoveReport) (changed bool)) error {
	return mv.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		f, err := sandboxdb.GetHost(ctx, tx, key.from)
		if err != nil || key.drain == 0 || drainKey(f) != key.drain || !change(&f.Settings.Moves) {
			return ignore.Error(err, fault.HostUnknown)
		}
		return sandboxdb.PutHostSettings(ctx, tx, f)
	})
}

// reportBlocked stores which moves of one host keep failing.
func (mv *Mover) reportBlocked(ctx context.Context, moves []*move) error {
	return mv.updateReport(ctx, moves[0].moveKey, func(r *host.MoveReport) bool {
		blocked, unlisted := map[string]string{}, 0
		for _, m := range moves {
			switch {
			case m.err == nil, m.failures < blockedAfter && r.Blocked[m.id] == "":
				// A failure that is already in the report stays there, because another master may have put it there.
			case len(blocked) < drainListed:
				blocked[m.id] = fault.Clip(m.err.Error(), maxMoveReason)
			default:
				unlisted++
			}
		}
		changed := !maps.Equal(r.Blocked, blocked) || r.Unlisted != unlisted
		r.Blocked = blocked
		r.Unlisted = unlisted
		return changed
	})
}

func (mv *Mover) reportNotResumed(ctx context.Context, m *move, cause error) error {
	return mv.updateReport(ctx, m.moveKey, func(r *host.MoveReport) bool {
		all := map[string]string{m.id: fault.Clip(cause.Error(), maxMoveReason)}
		maps.Copy(all, r.NotResumed)
		r.NotResumed = all
		return len(all) <= drainListed
	})
}

// moveView returns the progress of a drain that moves, given what the host still has.
func moveView(ctx context.Context, tx *store.Tx, f host.Record, items []client.HostItem) (*client.HostMove, error) {
	held, err := volumeHolders(ctx, tx, f.ID)
	if err != nil {
		return nil, err
	}
	// The marks are read after the items, so that a sandbox which moves in between is in at least one of the lists.
	marked, err := sandboxdb.ListMoving(ctx, tx)
	if err != nil {
		return nil, err
	}
	report := f.Settings.Moves
	view := &client.HostMove{Total: max(report.Total, len(items))}
	moving := map[string]bool{}
	for _, s := range marked {
		if s.MovingFrom() == f.ID {
			moving[string(s.ID)] = true
		}
	}
	for _, item := range items {
		delete(moving, item.ID)
		switch reason := report.Blocked[item.ID]; {
		case held[item.ID] != "":
		case reason == "":
			view.Pending++
		default:
			view.Blocked = append(view.Blocked, client.HostItem{
				Kind: item.Kind, ID: item.ID, Name: item.Name, State: item.State, Reason: reason,
			})
		}
	}
	view.Pending = max(0, view.Pending-report.Unlisted) + len(moving)
	for _, id := range slices.Sorted(maps.Keys(report.NotResumed)) {
		view.NotResumed = append(view.NotResumed, client.HostItem{Kind: client.HostItemSandbox, ID: id, Reason: report.NotResumed[id]})
	}
	return view, nil
}
