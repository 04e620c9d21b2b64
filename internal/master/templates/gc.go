package templates

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	// gcLock is held while garbage collection selects artifacts, not while it calls their hosts.
	gcLock = "cubemaster_templatecenter_artifact_gc_v1"
	// gcLockWait is how long an API call waits for gcLock.
	gcLockWait = 10 * time.Second
	// tombstoneRetention is how long a host may be away and still learn that an artifact was deleted.
	tombstoneRetention = 90 * 24 * time.Hour
	// discardWindow is how long an operator's discard applies to hosts, which do not report an artifact's age.
	discardWindow = time.Hour
)

type CollectorConfig struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Failpoint func(name string) error
	Sweeper   *sweep.Sweeper
	Cleaner   *Cleaner

	ArtifactGCAfter time.Duration
}

// Collector runs garbage collection of unused artifacts and orphaned rows.
type Collector struct {
	CollectorConfig
	Interval       time.Duration // between collections
	OrphanRowGrace time.Duration // minimum age of an orphaned row; a younger one may still be in use

	LastRun time.Time // of the last periodic collection; only the sweep uses it
	started time.Time
}

func NewCollector(c CollectorConfig) *Collector {
	return &Collector{
		CollectorConfig: c,
		started:         time.Now(),
		Interval:        10 * time.Minute,
		OrphanRowGrace:  10 * time.Minute,
	}
}

func (gc *Collector) SweepSteps() []sweep.Step {
	return []sweep.Step{
		{Lock: gcLock, Run: gc.sweepGC},
	}
}

func (gc *Collector) serveGC(r *http.Request, req client.GCRequest) (resp client.GCResponse, err error) {
	locked, err := gc.DB.WithLock(r.Context(), gcLock, gcLockWait, func(ctx context.Context) (err error) {
		resp, err = gc.collect(ctx, req.DryRun)
		return err
	})
	if err == nil && !locked {
		err = fault.New(fault.StateConflict, "garbage collection is already running on another master")
	}
	resp.Envelope = httpapi.OK(r, req.RequestID)
	return resp, err
}

// sweepGC runs the periodic garbage collection if it is due. It finds what jobs leave behind when
// they are interrupted between two steps.
func (gc *Collector) sweepGC(ctx context.Context) error {
	if time.Since(gc.LastRun) < gc.Interval {
		return nil
	}
	_, err := gc.collect(audit.AsComponent(ctx, collectorActor), false)
	if err == nil {
		gc.LastRun = time.Now()
	}
	return ignore.Error(err, fault.DeletionSuspended)
}

// dueArtifacts returns the unused artifacts whose retention is over, or that an operator has discarded.
func (gc *Collector) dueArtifacts(ctx context.Context, tx *store.Tx) ([]template.Artifact, error) {
	cutoff, err := retentionCutoff(ctx, tx, gc.started, gc.ArtifactGCAfter)
	if err != nil {
		return nil, err
	}
	inst, err := installdb.Get(ctx, tx)
	if err != nil {
		return nil, err
	}
	if inst.DiscardBefore.After(cutoff) && !inst.LacksHistory() {
		cutoff = inst.DiscardBefore
	}
	return templatedb.UnusedArtifacts(ctx, tx, cutoff, sweep.BatchSize+1)
}

// collect releases unused artifacts, oldest first. The Cleaner's sweep then removes them from the
// hosts and the store.
func (gc *Collector) collect(ctx context.Context, dryRun bool) (client.GCResponse, error) {
	resp := client.GCResponse{DryRun: dryRun, Artifacts: []client.GCArtifact{}}
	var list []template.Artifact
	var replicas []template.Replica
	var orphans []holder
	var views []client.GCArtifact
	err := gc.DB.View(ctx, func(tx *store.Tx) (err error) {
		views = nil
		if list, err = gc.dueArtifacts(ctx, tx); err != nil {
			return err
		}
		if resp.More = len(list) > sweep.BatchSize; resp.More {
			list = list[:sweep.BatchSize]
		}
		for _, a := range list {
			placed, err := templatedb.ListPlacements(ctx, tx, a.ID)
			if err != nil {
				return err
			}
			views = append(views, client.GCArtifact{ArtifactID: string(a.ID), Status: roleapi.ArtifactStatus.WireName(a.State), SizeBytes: a.SizeBytes, UnusedSince: httpapi.Timestamp(a.ChangedAt), Hosts: sortedHostIDs(placed)})
		}
		old := tx.Now.Add(-gc.OrphanRowGrace)
		if replicas, err = templatedb.OrphanReplicas(ctx, tx, old, sweep.BatchSize); err != nil {
			return err
		}
		placements, err := templatedb.OrphanPlacements(ctx, tx, old, sweep.BatchSize)
		if err != nil {
			return err
		}
		orphans, err = gc.Cleaner.holdersOf(ctx, tx, placements)
		return err
	})
	if err != nil {
		return resp, err
	}
	resp.OrphanRows = len(replicas) + len(orphans)
	errs := []error{}
	for i, a := range list {
		released := dryRun
		if !dryRun {
			released, err = gc.collectOne(ctx, a)
			errs = append(errs, err)
		}
		if released {
			resp.Artifacts = append(resp.Artifacts, views[i])
			resp.TotalBytes += a.SizeBytes
		}
	}
	if !dryRun {
		errs = append(errs, gc.dropOrphans(ctx, replicas, orphans))
		if len(resp.Artifacts) > 0 {
			gc.Sweeper.Trigger()
		}
	}
	return resp, errors.Join(errs...)
}

// collectOne releases an unused artifact unless it is in use again. The build lock excludes a build
// that is about to reuse it, and the update checks state and version.
func (gc *Collector) collectOne(ctx context.Context, a template.Artifact) (released bool, err error) {
	_, err = gc.DB.WithLock(ctx, a.ID.BuildLock(), 0, func(ctx context.Context) error {
		if err := gc.Failpoint("master.gc.before_release"); err != nil {
			return err
		}
		return gc.DB.Update(ctx, func(tx *store.Tx) error {
			released = false
			n, err := templatedb.ArtifactReferences(ctx, tx, a.ID)
			if err != nil || n > 0 {
				return err
			}
			if _, err := templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactUnused); err != nil {
				return err
			}
			released = true
			return audit.Record(ctx, tx, audit.ActionArtifactGC, string(a.ID), "bytes", strconv.FormatInt(a.SizeBytes, 10))
		})
	})
	if errors.Is(err, fault.VersionConflict) {
		return false, nil // reused or released concurrently
	}
	if err == nil && released {
		gc.Log.InfoContext(ctx, "garbage collecting an unused artifact", slog.String("artifact_id", string(a.ID)), slog.Int64("bytes", a.SizeBytes))
	}
	return released && err == nil, err
}

// dropOrphans removes replicas that were recorded after their template's delete, placements of
// deleted artifacts, and old tombstones.
func (gc *Collector) dropOrphans(ctx context.Context, replicas []template.Replica, orphans []holder) error {
	err := gc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		for _, p := range replicas {
			if err := templatedb.RemoveReplica(ctx, tx, p); err != nil {
				return err
			}
		}
		return templatedb.PruneTombstones(ctx, tx, tx.Now.Add(-tombstoneRetention))
	})
	errs := []error{err}
	for _, h := range orphans {
		err := gc.ifOrphaned(ctx, h.ArtifactID, func(ctx context.Context) error {
			pending, err := gc.Cleaner.cleanHosts(ctx, []holder{h})
			if err != nil || len(pending) == 0 {
				return err
			}
			return gc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return templatedb.DeferPlacement(ctx, tx, h.Placement) })
		})
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// ReconcileArtifacts compares a host's reported artifacts with its placements, which differ if a
// distribution stopped between the copy and the database write. It removes deleted artifacts from the host
// and records the known ones, so that a delete finds them. It drops the placements of evicted artifacts.
func (gc *Collector) ReconcileArtifacts(ctx context.Context, f host.Record) error {
	var orphans []template.ArtifactID
	err := gc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		orphans = orphans[:0]
		recorded, err := templatedb.PlacementsOfHost(ctx, tx, f.ID)
		if err != nil {
			return err
		}
		unreported := make(map[template.ArtifactID]template.Placement, len(recorded))
		for _, p := range recorded {
			unreported[p.ArtifactID] = p
		}
		for _, name := range f.Artifacts {
			id := template.ArtifactID(name)
			if _, ok := unreported[id]; ok {
				delete(unreported, id)
				continue
			}
			a, err := templatedb.GetArtifact(ctx, tx, id)
			switch {
			case errors.Is(err, fault.ArtifactNotFound):
				orphans = append(orphans, id)
				continue
			case err != nil:
				return err
			case a.State != template.ArtifactReady:
				continue // a cleanup or build is in progress
			}
			if err := templatedb.PutPlacement(ctx, tx, id, f.ID); err != nil {
				return err
			}
		}
		for id, p := range unreported {
			if evicted(f, p) {
				if err := templatedb.DeletePlacement(ctx, tx, id, f.ID); err != nil {
					return err
				}
			}
		}
		return nil
	})
	errs := []error{err}
	for _, id := range orphans {
		errs = append(errs, gc.removeOrphan(ctx, f, id))
	}
	return errors.Join(errs...)
}

// mayDrop reports whether an intent covers a host's copy of an artifact that has no row.
func mayDrop(ctx context.Context, tx *store.Tx, h host.ID, id template.ArtifactID) (drop, discarded bool, _ error) {
	inst, err := installdb.Get(ctx, tx)
	if err != nil {
		return false, false, err
	}
	deleted, err := templatedb.DeletedAfter(ctx, tx, id, inst.VoidUntil())
	if err != nil || !deleted && (tx.Now.Sub(inst.DiscardBefore) > discardWindow || inst.LacksHistory()) {
		return false, false, err
	}
	if err := installdb.CheckDelete(ctx, tx, installdb.Host(h)); err != nil {
		return false, false, ignore.Error(err, fault.DeletionSuspended)
	}
	users, err := templatedb.ArtifactReferences(ctx, tx, id)
	return users == 0, !deleted, err
}

// removeOrphan removes an artifact that has no row from a host, if it was deleted or discarded.
func (gc *Collector) removeOrphan(ctx context.Context, f host.Record, id template.ArtifactID) error {
	if !strings.HasPrefix(string(id), template.ArtifactPrefix) {
		return nil // not created by Paddock
	}
	var drop, discarded bool
	err := gc.DB.View(ctx, func(tx *store.Tx) (err error) {
		drop, discarded, err = mayDrop(ctx, tx, f.ID, id)
		return err
	})
	if err != nil || !drop {
		return err
	}
	return gc.ifOrphaned(ctx, id, func(ctx context.Context) error {
		gc.Log.InfoContext(ctx, "removing an orphaned artifact from a host", slog.String("artifact_id", string(id)), slog.String("host_id", string(f.ID)))
		if err := gc.Cleaner.removeFromHost(ctx, f, id); err != nil || !discarded {
			return err
		}
		return gc.DB.Update(ctx, func(tx *store.Tx) error {
			return errors.Join(templatedb.PutTombstone(ctx, tx, id),
				audit.Record(audit.AsComponent(ctx, collectorActor), tx, audit.ActionArtifactDiscard, string(id), "host", string(f.ID)))
		})
	})
}

// ifOrphaned runs fn under an artifact's lock, if that is free and the artifact still
// has no row.
func (gc *Collector) ifOrphaned(ctx context.Context, id template.ArtifactID, fn func(context.Context) error) error {
	_, err := gc.DB.WithLock(ctx, artifactLock(id), 0, func(ctx context.Context) error {
		err := gc.DB.View(ctx, func(tx *store.Tx) error {
			_, err := templatedb.GetArtifact(ctx, tx, id)
			return err
		})
		if !errors.Is(err, fault.ArtifactNotFound) {
			return err
		}
		return fn(ctx)
	})
	return err
}

func (gc *Collector) Routes() []httpapi.Route {
	return httpapi.Tagged("templates",
		httpapi.Operator.Route("POST", roleapi.PathTemplateGC, "Garbage collects unused artifacts, or lists them in a dry run.",
			httpapi.JSON(httpapi.Strict.OrAbsent(), gc.serveGC)),
	)
}
