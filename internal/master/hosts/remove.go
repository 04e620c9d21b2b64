package hosts

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/volumes"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
)

func (svc *Service) serveHostRemove(r *http.Request) (resp client.HostItemsResponse, err error) {
	force, err := httpapi.ParseBool(r.URL.Query(), "force")
	if err != nil {
		return resp, err
	}
	kept, lost, err := svc.removeHost(r.Context(), host.ID(r.PathValue("node_id")), force, svc.revokeRemoved)
	return client.HostItemsResponse{
		Envelope: httpapi.OK(r, ""), Data: svc.DB.NameTenants(r.Context(), lost), Kept: svc.DB.NameTenants(r.Context(), kept),
	}, err
}

// checkRemovable rejects the removal of a host that is schedulable or not empty. With force the
// operator vouches that nothing runs there, so only a host that still sends heartbeats is rejected.
func (svc *Service) checkRemovable(ctx context.Context, tx *store.Tx, f host.Record, force bool) error {
	stale := host.HealthOf(f, tx.Now, svc.HostStaleAfter) == host.Unknown
	if force {
		if !stale {
			return fault.New(fault.StateConflict, "host %s is still reporting: stop its cubelet and wait for %s", f.ID, svc.HostStaleAfter)
		}
		return nil
	}
	left, err := sandboxdb.CountOnHost(ctx, tx, f.ID)
	if err != nil {
		return err
	}
	snapshots, err := sandboxdb.CountSnapshots(ctx, tx, f.ID)
	if err != nil {
		return err
	}
	stored, err := sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{HostID: f.ID})
	if err != nil {
		return err
	}
	if !stale { // The host's own count includes sandboxes that the database lacks.
		left = max(left, f.Sandboxes)
	}
	switch {
	case left > 0:
		return fault.New(fault.StateConflict,
			"host %s has %d sandboxes: drain it (`paddock host drain`), or use --force to give them up if the host will not return",
			f.ID, left)
	case snapshots > 0:
		return fault.New(fault.StateConflict,
			"host %s has %d snapshots: delete them (`paddock snapshot delete`), move them (`paddock host drain --move`), "+
				"or use --force to give them up if the host will not return", f.ID, snapshots)
	case len(stored) > 0:
		return fault.New(fault.StateConflict,
			"host %s has %d volumes: delete them (`paddock volume delete`), move them (`paddock host drain --move`), "+
				"or use --force to give them up if the host will not return", f.ID, len(stored))
	case f.Settings.Quarantined > 0:
		return fault.New(fault.StateConflict, "host %s has %d quarantined items: see `paddock host quarantine list`",
			f.ID, f.Settings.Quarantined)
	case !f.Cordoned:
		return fault.New(fault.StateConflict, "host %s has 0 sandboxes but is schedulable: cordon it first (`paddock host cordon`)", f.ID)
	}
	return nil
}

// checkBeforeRemoval makes the checks that take too long for the transaction of the removal. It returns the sandboxes
// whose last home is the host, and without force refuses the removal if there are any.
func (svc *Service) checkBeforeRemoval(ctx context.Context, id host.ID, force bool) ([]client.HostItem, error) {
	return store.Read(ctx, svc.DB, func(tx *store.Tx) ([]client.HostItem, error) {
		f, err := sandboxdb.GetHost(ctx, tx, id)
		if err != nil {
			return nil, err
		}
		if err := svc.checkRemovable(ctx, tx, f, force); err != nil {
			return nil, err
		}
		stranded, err := svc.strandedBy(ctx, tx, f, func(host.Record) bool { return false })
		if err == nil && len(stranded) > 0 && !force {
			return nil, strandingError(id, stranded)
		}
		return stranded, err
	})
}

// removeHost deregisters and revokes a host, and gives up what is not durable. If the host registers
// again, its lost volumes are usable and its lost sandboxes and snapshots are quarantined.
func (svc *Service) removeHost(
	ctx context.Context, id host.ID, force bool, endIdentity identityEnder,
) (kept, lost []client.HostItem, err error) {
	// Removals take turns. Otherwise the last two homes of an evicted sandbox could both go, each counting on the other.
	err = svc.Copies.WithLock(ctx, "paddock_host_removal", func(ctx context.Context) (err error) {
		kept, lost, err = svc.removeInTurn(ctx, id, force, endIdentity)
		return err
	})
	return kept, lost, err
}

// identityEnder revokes or deletes the identity of a host, in the transaction that removes the host.
type identityEnder func(context.Context, *store.Tx, host.ID) error

func (svc *Service) removeInTurn(
	ctx context.Context, id host.ID, force bool, endIdentity identityEnder,
) (kept, lost []client.HostItem, err error) {
	stranded, err := svc.checkBeforeRemoval(ctx, id, force)
	if err != nil {
		return nil, nil, err
	}
	unchecked, err := svc.Copies.CheckHost(ctx, id) // This records the damage of copies that would be reported as kept.
	if err != nil {
		return nil, nil, err
	}
	var ended []sandbox.Sandbox
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		f, err := sandboxdb.GetHost(ctx, tx, id)
		if err != nil {
			return err
		}
		if err := svc.checkRemovable(ctx, tx, f, force); err != nil {
			return err
		}
		if err := endIdentity(ctx, tx, id); err != nil {
			return err
		}
		if lost, err = contents(ctx, tx, id); err != nil {
			return err
		}
		if kept, err = svc.Holders.ReleaseHost(ctx, tx, id); err != nil {
			return err
		}
		isKept := map[string]bool{}
		for _, item := range kept {
			isKept[item.ID] = true
		}
		lost = slices.DeleteFunc(lost, func(item client.HostItem) bool { return isKept[item.ID] })
		if err := errors.Join(advise(ctx, tx, kept), advise(ctx, tx, lost)); err != nil {
			return err
		}
		ended, err = sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{HostID: id, States: masterdb.LiveStates, Limit: sandboxdb.NoLimit})
		if err != nil {
			return err
		}
		for _, s := range ended {
			if err := svc.markLost(ctx, tx, s); err != nil {
				return err
			}
		}
		if err := svc.markSnapshotsLost(ctx, tx, id); err != nil {
			return err
		}
		if err := volumes.HostRemoved(ctx, tx, id); err != nil {
			return err
		}
		if err := templatedb.PurgeHost(ctx, tx, id); err != nil {
			return err
		}
		if err := audit.Record(ctx, tx, audit.ActionHostRemove, string(id),
			"sandboxes", strconv.Itoa(len(ended)), "force", strconv.FormatBool(force)); err != nil {
			return err
		}
		if err := sandboxdb.DeleteHost(ctx, tx, id); err != nil {
			return err
		}
		return svc.adviseHomeless(ctx, tx, kept)
	})
	if err != nil {
		return nil, nil, err
	}
	for i, item := range kept {
		if cause := unchecked[item.ID]; cause != nil {
			kept[i].Reason = strings.TrimPrefix(item.Reason+
				"; its copy could not be checked, so keep the host's disk until `paddock verify` passes: "+cause.Error(), "; ")
		}
	}
	for _, s := range ended {
		svc.Fleet.Ledger.Release(s.ID)
	}
	svc.Fleet.Invalidate()
	svc.Log.WarnContext(ctx, "host removed", slog.String("host_id", string(id)), slog.Int("sandboxes", len(ended)))
	svc.Outbox.Notify(outbox.TopicRoute)
	svc.Sweeper.Trigger() // This continues the work that was waiting for the host.
	return append(kept, stranded...), lost, nil
}

// labelRun is the label with which a controller marks the sandbox of an agent run.
const labelRun = "paddock.dev/run"

// advise adds a reason to those items of a lost host whose owner must act.
func advise(ctx context.Context, tx *store.Tx, items []client.HostItem) error {
	for i, item := range items {
		if item.Durable != nil && item.Durable.Status == client.DurableFailed {
			items[i].Reason = "its copy is unusable, so keep the host's disk or repair the object store: " + item.Durable.Reason
			continue
		}
		outdated := item.Durable != nil && item.Durable.Status != client.DurableStored
		if item.Kind == client.HostItemVolume && outdated {
			command, err := restoreCommand(ctx, tx, sandbox.VolumeID(item.ID))
			if err != nil {
				return err
			}
			items[i].Reason = "later writes are lost; accept that with " + command
		}
		if item.Kind != client.HostItemSandbox {
			continue
		}
		switch s, err := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(item.ID)); {
		case err != nil:
			return err
		case s.Metadata[labelRun] != "" && (outdated || item.Durable == nil):
			items[i].Reason = "run " + s.Metadata[labelRun] + " ends with its last saved work; continue it with `paddock run --resume`"
		case outdated:
			items[i].Reason = "later writes are lost; accept that with `paddock sandbox resume --allow-outdated`"
		}
	}
	return nil
}

func restoreCommand(ctx context.Context, tx *store.Tx, id sandbox.VolumeID) (command string, _ error) {
	rows, err := sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{ID: id})
	if err == nil && len(rows) > 0 {
		command, _, err = volumes.RestoreCommand(ctx, tx, rows[0])
	}
	return command, err
}

// markLost terminates a sandbox of a removed host.
func (svc *Service) markLost(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (err error) {
	if s.State != sandbox.Terminating {
		s.End(sandbox.CauseLost, sandbox.ReasonHostRemoved)
		if s, err = sandboxdb.MoveSandbox(ctx, tx, s, sandbox.OnTerminateRequested); err != nil {
			return err
		}
	}
	if _, err = sandboxdb.MoveSandbox(ctx, tx, s, sandbox.OnGone); err != nil {
		return err
	}
	return svc.Routing.Enqueue(ctx, tx, s.ID)
}

// markSnapshotsLost deletes the snapshots of a removed host.
func (svc *Service) markSnapshotsLost(ctx context.Context, tx *store.Tx, id host.ID) error {
	list, err := sandboxdb.ListSnapshots(ctx, tx, sandboxdb.SnapshotFilter{
		HostID: id, States: masterdb.ListedSnapshotStates, Limit: sandboxdb.NoLimit,
	})
	for _, n := range list {
		n.Error = "lost: its host was removed"
		if n, err = svc.Lifecycle.DeleteSnapshotTx(ctx, tx, n, 0); err == nil {
			_, err = sandboxdb.MoveSnapshot(ctx, tx, n, sandbox.OnSnapRemoved)
		}
		if err != nil {
			return err
		}
	}
	return err
}
