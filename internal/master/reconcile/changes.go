package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// maxChanges bounds the changed rows of a sweep. Beyond it, every host gets a full pass.
const maxChanges = 100_000

// watch is what a master remembers of a host from one sweep to the next.
type watch struct {
	cursor    string
	storage   uint64
	artifacts []string
}

// round is what a sweep has read of the database before it calls the hosts.
type round struct {
	now     time.Time
	hosts   []host.Record
	changed map[host.ID][]string // sandboxes
	// history changes when the database is found to be restored, or an operator has dealt with that. Any row
	// may then differ from its host.
	history string
	missed  bool // changed is incomplete
}

func (rc *Reconciler) readRound(ctx context.Context, tx *store.Tx) (r round, err error) {
	r.now = tx.Now
	r.changed = map[host.ID][]string{}
	if r.hosts, err = sandboxdb.ListHosts(ctx, tx); err != nil {
		return r, err
	}
	inst, err := installdb.Get(ctx, tx)
	if err != nil {
		return r, err
	}
	problems, err := installdb.Problems(ctx, tx)
	if err != nil {
		return r, err
	}
	r.history = fmt.Sprint(inst.ID, inst.RecoveredAt, inst.DiscardBefore, len(problems))
	r.missed = rc.last.now.IsZero() || rc.last.now.After(r.now)
	if r.missed {
		return r, nil
	}
	changes, err := sandboxdb.ChangedSince(ctx, tx, rc.last.now.Add(-sandboxdb.CommitDelay), maxChanges)
	if err != nil {
		return r, err
	}
	r.missed = len(changes) == maxChanges
	for _, c := range changes {
		r.changed[c.HostID] = append(r.changed[c.HostID], string(c.ID))
	}
	// Only time makes these due.
	stuck, err := sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{
		States: []sandbox.State{sandbox.Terminating}, ChangedBefore: r.now.Add(-rc.CreateTimeout), OldestFirst: true,
	})
	for _, s := range stuck {
		r.changed[s.HostID] = append(r.changed[s.HostID], string(s.ID))
	}
	return r, err
}

// reconcileHosts compares each responsive host with the rows: what has changed on either side, and everything when it
// is the host's turn. A host that does not respond proves nothing.
func (rc *Reconciler) reconcileHosts(ctx context.Context) error {
	r, err := store.Read(ctx, rc.DB, func(tx *store.Tx) (round, error) { return rc.readRound(ctx, tx) })
	if err != nil {
		return err
	}
	list := slices.DeleteFunc(slices.Clone(r.hosts), func(f host.Record) bool {
		return host.HealthOf(f, r.now, rc.HostStaleAfter) == host.Unknown
	})
	watches := make(map[host.ID]*watch, len(list))
	for _, f := range list {
		watches[f.ID] = rc.watches[f.ID]
		if watches[f.ID] == nil {
			watches[f.ID] = &watch{}
		}
		if r.missed || r.history != rc.last.history {
			rc.rota.Urge(f.ID)
		}
	}
	rc.watches = watches
	rc.last = round{now: r.now, history: r.history}
	full := rc.rota.Next(list)
	orphans, failures := make([][]orphan, len(list)), make([]error, len(list))
	hostconn.Each(list, hostconn.MaxParallelCalls, func(i int, f host.Record) {
		orphans[i], failures[i] = rc.visit(ctx, f, watches[f.ID], r.changed[f.ID], full[f.ID])
		if failures[i] != nil || len(orphans[i]) > 0 {
			rc.rota.Urge(f.ID)
		}
	})
	errs := []error{errors.Join(failures...), rc.Hosts.Prune(r.hosts)}
	present := map[orphanKey]bool{}
	for i, f := range list {
		if !full[f.ID] {
			continue
		}
		for _, o := range orphans[i] {
			present[o.key(f)] = true
			errs = append(errs, rc.distrustCopy(ctx, f, o), rc.handleOrphan(ctx, f, o))
		}
	}
	maps.DeleteFunc(rc.seen, func(key orphanKey, _ *sighting) bool {
		return !present[key] && (full[key.host] || watches[key.host] == nil)
	})
	return errors.Join(errs...)
}

// visit reconciles one host, and returns the orphans that it has come across.
func (rc *Reconciler) visit(ctx context.Context, f host.Record, w *watch, changed []string, full bool) (orphans []orphan, err error) {
	// The cursor comes first, so that the next sweep covers what changes during this one.
	resp, err := hostconn.Call(ctx, rc.Hosts, f, hostpb.HostServiceClient.ListChanges, &hostpb.ListChangesRequest{Cursor: w.cursor})
	if err != nil {
		return nil, err
	}
	s := scope{all: full, storage: full || resp.GetStorageDigest() != w.storage}
	changed = slices.Compact(slices.Sorted(slices.Values(slices.Concat(changed, resp.GetSandboxIds()))))
	if !s.all {
		s.sandboxes = changed
	}
	if !s.all && !resp.GetComplete() {
		rc.rota.Urge(f.ID)
		w.cursor = resp.GetCursor()
		return nil, nil
	}
	rows := 0
	if s.storage || len(s.sandboxes) > 0 {
		orphans, rows, err = rc.compare(ctx, f, s)
	}
	if err != nil && s.all && len(changed) > 0 { // Its whole list may be too long.
		_, _, failure := rc.compare(ctx, f, scope{sandboxes: changed})
		err = errors.Join(err, failure)
	}
	settled := f.Artifacts
	if full || !slices.Equal(f.Artifacts, w.artifacts) {
		failure := rc.ReconcileArtifacts(ctx, f)
		err = errors.Join(err, ignore.Error(failure, fault.TemplateInUse))
		if failure != nil { // An orphan may still be using it.
			settled = nil
		}
	}
	if full {
		rc.rota.Done(f.ID, rows+len(f.Artifacts))
	}
	*w = watch{resp.GetCursor(), resp.GetStorageDigest(), settled}
	return orphans, err
}
