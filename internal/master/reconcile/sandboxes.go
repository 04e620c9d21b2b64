package reconcile

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// sightings are the sandboxes that a host had and no row knew, by when they
// were first seen so.
type sightings map[string]time.Time

// compareHosts holds each host's own list against the rows. A host that does
// not answer proves nothing.
func (rc *Reconciler) compareHosts(ctx context.Context) error {
	var list []host.Facts
	var now time.Time
	err := rc.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		list, err = sandboxdb.ListHosts(ctx, tx)
		return err
	})
	if err != nil {
		return err
	}
	strangers, failures := make([][]string, len(list)), make([]error, len(list))
	var group errgroup.Group
	group.SetLimit(hostconn.MaxParallelCalls)
	for i, f := range list {
		if host.HealthOf(f, now, rc.HostStaleAfter) == host.Unknown {
			continue
		}
		group.Go(func() error {
			var err error
			strangers[i], err = rc.compareHost(ctx, f)
			failures[i] = errors.Join(err, rc.ReconcileArtifacts(ctx, f))
			return nil
		})
	}
	_ = group.Wait() // each failure is in the list
	errs := []error{errors.Join(failures...), rc.Hosts.Prune(list)}
	present := map[string]bool{}
	for i, f := range list {
		for _, id := range strangers[i] {
			present[string(f.ID)+"/"+id] = true
			if strings.HasPrefix(id, sandbox.SnapshotPrefix) {
				errs = append(errs, rc.removeStrangeSnapshot(ctx, f, id))
				continue
			}
			errs = append(errs, rc.removeStranger(ctx, f, id))
		}
	}
	for key := range rc.seen {
		if !present[key] {
			delete(rc.seen, key)
		}
	}
	return errors.Join(errs...)
}

// compareHost corrects the rows of one host's sandboxes and snapshots, and
// returns the ids that no row knows.
func (rc *Reconciler) compareHost(ctx context.Context, f host.Facts) ([]string, error) {
	// The rows first: what started between the two looks is then known to the
	// host and not to the rows, which waits; the other order would end it.
	var rows []sandbox.Sandbox
	var now time.Time
	err := rc.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		rows, err = sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{HostID: f.ID, States: masterdb.LiveStates, Limit: masterdb.ListLimit})
		return err
	})
	if err != nil {
		return nil, err
	}
	client, err := rc.Hosts.Client(f)
	if err != nil {
		return nil, err
	}
	bounded, cancel := context.WithTimeout(ctx, hostconn.CallTimeout)
	defer cancel()
	answer, err := client.ListSandboxes(bounded, &hostpb.ListSandboxesRequest{})
	if err != nil {
		return nil, hostconn.Error(ctx, err, f.ID)
	}
	there := map[string]*hostpb.Sandbox{}
	for _, s := range answer.GetSandboxes() {
		there[s.GetSandboxId()] = s
	}
	var errs []error
	for _, row := range rows {
		errs = append(errs, rc.Lifecycle.ReconcileSandbox(ctx, row, there[string(row.ID)], now))
		delete(there, string(row.ID))
	}
	strangers, err := rc.compareSnapshots(ctx, f, client)
	errs = append(errs, err)
	for id := range there {
		strangers = append(strangers, id)
	}
	return strangers, errors.Join(errs...)
}

// removeStranger removes a sandbox that no row knows, once it was seen for
// longer than a create may take to write its row.
func (rc *Reconciler) removeStranger(ctx context.Context, f host.Facts, id string) error {
	key := string(f.ID) + "/" + id
	if rc.seen[key].IsZero() {
		rc.seen[key] = time.Now()
	}
	grace := rc.Timings.OrphanGrace
	if sandbox.Trial(id) { // no row ever knows it, and whoever tries it may be at it still
		grace = max(grace, rc.Timings.TrialGrace)
	}
	if time.Since(rc.seen[key]) < grace {
		return nil
	}
	rc.Log.WarnContext(ctx, "sandbox in no book is removed", slog.String("sandbox_id", id), slog.String("host_id", string(f.ID)))
	if err := rc.Lifecycle.RemoveFromHost(ctx, sandbox.ID(id), f.ID, "orphaned"); err != nil {
		return err
	}
	delete(rc.seen, key)
	return rc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		return audit.Record(ctx, tx, audit.ActionOrphanRemove, id, "host", string(f.ID))
	})
}
