package templates

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

type CleanerConfig struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Failpoint func(name string) error
	Outbox    *outbox.Dispatcher
	Hosts     *hostconn.Pool
	Fleet     *fleet.Cache
	Center    *roleapi.CenterClient

	HostStaleAfter    time.Duration
	DistributeWorkers int
}

// Cleaner removes released artifacts from hosts and from the store, and completes
// template deletes.
type Cleaner struct {
	CleanerConfig
	DeleteRetryAfter time.Duration // before an artifact stuck in deletion is deleted again
}

// NewCleaner returns a Cleaner and registers its outbox handlers.
func NewCleaner(c CleanerConfig) *Cleaner {
	cl := &Cleaner{
		CleanerConfig:    c,
		DeleteRetryAfter: time.Hour,
	}
	c.Outbox.Handle(outbox.TopicArtifactDelete, 2, cl.deleteFromStore)
	return cl
}

func (cl *Cleaner) SweepSteps() []sweep.Step {
	return []sweep.Step{
		{Lock: "paddock_master_deletes", Run: cl.sweepDeletes},
	}
}

// releaseIfUnused marks an unreferenced artifact for cleanup.
func releaseIfUnused(ctx context.Context, tx *store.Tx, id template.ArtifactID) error {
	if id == "" {
		return nil
	}
	n, err := templatedb.ArtifactReferences(ctx, tx, id)
	if err != nil || n > 0 {
		return err
	}
	a, err := templatedb.GetArtifact(ctx, tx, id)
	if errors.Is(err, fault.ArtifactNotFound) {
		return nil
	}
	if err != nil || a.State == template.ArtifactCleanup || a.State == template.ArtifactDeleting {
		return err
	}
	_, err = templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactUnused)
	return err
}

// cleanArtifact removes a released artifact from its hosts, then asks the template center, which
// owns the store, to delete it. It skips an artifact that is in use. pending lists the hosts that
// still need cleanup. done is false, and the outcome unknown, if the artifact's lock was not
// acquired within wait.
func (cl *Cleaner) cleanArtifact(ctx context.Context, id template.ArtifactID, wait time.Duration) (pending []client.PendingHost, done bool, err error) {
	done, err = cl.DB.WithLock(ctx, artifactLock(id), wait, func(ctx context.Context) (err error) {
		pending, err = cl.cleanLocked(ctx, id)
		return err
	})
	return pending, done, err
}

// holder is a host that has an artifact.
type holder struct {
	template.Placement
	host       host.Record
	registered bool   // false for a deregistered host, which needs no cleanup
	skipReason string // set if the host must not be called
}

func (cl *Cleaner) cleanLocked(ctx context.Context, id template.ArtifactID) ([]client.PendingHost, error) {
	a, holders, err := cl.loadHolders(ctx, id)
	if err != nil || a.State != template.ArtifactCleanup {
		return nil, err
	}
	pending, err := cl.cleanHosts(ctx, holders)
	if err != nil {
		return nil, err
	}
	if len(pending) > 0 {
		return pending, cl.deferArtifact(ctx, a)
	}
	cl.Fleet.Invalidate()
	if err := cl.Failpoint("master.clean.after_hosts"); err != nil {
		return nil, err
	}
	if err := cl.enqueueDelete(ctx, id); err != nil {
		return nil, err
	}
	if err := cl.Failpoint("master.clean.after_release"); err != nil {
		return nil, err
	}
	cl.Outbox.Notify(outbox.TopicArtifactDelete)
	return nil, nil
}

// deferArtifact moves a to the back of the cleanup queue, so that unavailable hosts do not block
// other artifacts. It runs even if ctx has expired.
func (cl *Cleaner) deferArtifact(ctx context.Context, a template.Artifact) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), hostconn.CallTimeout)
	defer cancel()
	return cl.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return templatedb.DeferArtifact(ctx, tx, a) })
}

// loadHolders returns an artifact and, only if it awaits cleanup, its holders. It cancels a release that
// no longer holds.
func (cl *Cleaner) loadHolders(ctx context.Context, id template.ArtifactID) (a template.Artifact, list []holder, err error) {
	err = cl.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		list = nil
		a, err = templatedb.GetArtifact(ctx, tx, id)
		if errors.Is(err, fault.ArtifactNotFound) {
			a = template.Artifact{}
			return nil
		}
		if err != nil || a.State != template.ArtifactCleanup {
			return err
		}
		if revived, err := templatedb.ReviveIfOvertaken(ctx, tx, a); err != nil || revived {
			a.State = template.ArtifactReady
			return err
		}
		placements, err := templatedb.ListPlacements(ctx, tx, id)
		if err != nil {
			return err
		}
		list, err = cl.holdersOf(ctx, tx, placements)
		return err
	})
	return a, list, err
}

func (cl *Cleaner) holdersOf(ctx context.Context, tx *store.Tx, placements []template.Placement) ([]holder, error) {
	var list []holder
	for _, p := range placements {
		h := holder{Placement: p, registered: true}
		var err error
		h.host, err = sandboxdb.GetHost(ctx, tx, p.HostID)
		if errors.Is(err, fault.HostUnknown) {
			h.registered, err = false, nil
		} else if err == nil && host.HealthOf(h.host, tx.Now, cl.HostStaleAfter) == host.Unknown {
			// Skip the host: waiting for it would delay the others.
			h.skipReason = "no heartbeat for " + tx.Now.Sub(h.host.HeartbeatAt).Round(time.Second).String()
		} else if err == nil {
			if err = installdb.CheckDelete(ctx, tx, installdb.Host(p.HostID)); errors.Is(err, fault.DeletionSuspended) {
				h.skipReason, err = fault.DetailOf(err).Message, nil
			}
		}
		if err != nil {
			return nil, err
		}
		list = append(list, h)
	}
	return list, nil
}

// cleanHosts removes an artifact from the available holders and returns the rest, each with a
// reason. A failure on a host is not an error.
func (cl *Cleaner) cleanHosts(ctx context.Context, holders []holder) ([]client.PendingHost, error) {
	var mu sync.Mutex
	var pending []client.PendingHost
	postpone := func(h holder, reason string) {
		mu.Lock()
		defer mu.Unlock()
		pending = append(pending, client.PendingHost{NodeID: string(h.HostID), Reason: reason})
	}
	var group errgroup.Group
	group.SetLimit(cl.DistributeWorkers)
	for _, h := range holders {
		if h.skipReason != "" {
			postpone(h, h.skipReason)
			continue
		}
		group.Go(func() error {
			if h.registered {
				if err := cl.removeFromHost(ctx, h.host, h.ArtifactID); err != nil {
					cl.Log.InfoContext(ctx, "failed to remove the artifact from a host; will retry", slog.String("host_id", string(h.HostID)), slog.String("artifact_id", string(h.ArtifactID)), logs.Err(err))
					postpone(h, fault.DetailOf(err).Message)
					return nil
				}
			}
			if err := cl.Failpoint("master.clean.after_host"); err != nil {
				return err
			}
			return cl.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return templatedb.DeletePlacement(ctx, tx, h.ArtifactID, h.HostID) })
		})
	}
	err := group.Wait()
	slices.SortFunc(pending, func(a, b client.PendingHost) int { return strings.Compare(a.NodeID, b.NodeID) })
	return pending, err
}

// enqueueDelete schedules an artifact's deletion from the store, provided that no host has it and
// nothing references it.
func (cl *Cleaner) enqueueDelete(ctx context.Context, id template.ArtifactID) error {
	return cl.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		a, err := templatedb.GetArtifact(ctx, tx, id)
		if errors.Is(err, fault.ArtifactNotFound) || err == nil && a.State != template.ArtifactCleanup {
			return nil
		}
		if err != nil {
			return err
		}
		if revived, err := templatedb.ReviveIfOvertaken(ctx, tx, a); err != nil || revived {
			return err
		}
		placements, err := templatedb.ListPlacements(ctx, tx, id)
		if err != nil {
			return err
		}
		if len(placements) > 0 {
			return fault.New(fault.StateConflict, "artifact %s was distributed again during its cleanup", id)
		}
		n, err := templatedb.ArtifactReferences(ctx, tx, id)
		if err != nil {
			return err
		}
		if n > 0 {
			_, err = templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactUsed)
			return err
		}
		if _, err = templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactHostsClean); err != nil {
			return err
		}
		return outbox.Enqueue(ctx, tx, outbox.TopicArtifactDelete, id, 0)
	})
}

func (cl *Cleaner) removeFromHost(ctx context.Context, f host.Record, id template.ArtifactID) error {
	_, err := hostconn.Call(ctx, cl.Hosts, f, hostpb.HostServiceClient.RemoveArtifact, &hostpb.RemoveArtifactRequest{ArtifactId: string(id)})
	return err
}

// deleteFromStore asks the template center to delete an artifact's data and row.
func (cl *Cleaner) deleteFromStore(ctx context.Context, msg store.Message) error {
	ctx, cancel := context.WithTimeout(ctx, centerCallTimeout)
	defer cancel()
	err := ignore.Error(cl.Center.DeleteArtifact(ctx, msg.Key), fault.DeletionSuspended) // the center's sweep continues
	return ignore.Error(err, fault.StateConflict)                                        // the artifact is in use again
}

// sweepDeletes continues the deletes that were waiting for a host.
func (cl *Cleaner) sweepDeletes(ctx context.Context) error {
	var released, stuck []template.Artifact
	err := cl.DB.View(ctx, func(tx *store.Tx) (err error) {
		if released, err = templatedb.ListArtifacts(ctx, tx, templatedb.ArtifactFilter{States: []template.ArtifactState{template.ArtifactCleanup}, Limit: sweep.BatchSize}); err != nil {
			return err
		}
		stuck, err = templatedb.ListArtifacts(ctx, tx, templatedb.ArtifactFilter{States: []template.ArtifactState{template.ArtifactDeleting}, ChangedBefore: tx.Now.Add(-cl.DeleteRetryAfter), Limit: sweep.BatchSize})
		return err
	})
	errs := []error{err}
	for _, a := range stuck {
		// The outbox message is dead or the deletion keeps failing: start over.
		err := cl.DB.Update(ctx, func(tx *store.Tx) error {
			if revived, err := templatedb.ReviveIfOvertaken(ctx, tx, a); err != nil || revived {
				return err
			}
			_, err := templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactDeleteFailed)
			return err
		})
		if !errors.Is(err, fault.VersionConflict) { // a conflict means that the deletion made progress
			errs = append(errs, err)
		}
	}
	errs = append(errs, cl.cleanAll(ctx, released))
	return errors.Join(append(errs, cl.purgeDeletedTemplates(ctx))...)
}

// maxConcurrentCleanups is large enough that an unresponsive host delays few deletes.
const maxConcurrentCleanups = 8

func (cl *Cleaner) cleanAll(ctx context.Context, list []template.Artifact) error {
	errs := make([]error, len(list))
	hostconn.Each(list, maxConcurrentCleanups, func(i int, a template.Artifact) {
		if _, done, err := cl.cleanArtifact(ctx, a.ID, 0); err != nil || !done {
			// A failed or locked artifact must not stay at the front of the queue.
			errs[i] = errors.Join(err, cl.deferArtifact(ctx, a))
		}
	})
	return errors.Join(errs...)
}

func (cl *Cleaner) purgeDeletedTemplates(ctx context.Context) error {
	list, err := store.Read(ctx, cl.DB, func(tx *store.Tx) ([]template.Definition, error) {
		return templatedb.DefinitionsIn(ctx, tx, template.Deleting, sweep.BatchSize)
	})
	errs := []error{err}
	for _, d := range list {
		_, err := cl.purgeTemplate(ctx, d)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// purgeTemplate removes a deleted template's rows once its hosts are clean. Until then it moves the
// template to the back of the queue.
func (cl *Cleaner) purgeTemplate(ctx context.Context, d template.Definition) (purged bool, err error) {
	err = cl.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		purged = true
		current, err := templatedb.GetDefinition(ctx, tx, d.ID)
		if errors.Is(err, fault.TemplateNotFound) {
			return nil
		}
		if err != nil || current.State != template.Deleting {
			return err
		}
		a, err := templatedb.GetArtifact(ctx, tx, current.ArtifactID)
		if err != nil && !errors.Is(err, fault.ArtifactNotFound) {
			return err
		}
		if err == nil && a.State == template.ArtifactCleanup {
			purged = false
			return templatedb.DeferDefinition(ctx, tx, current)
		}
		return templatedb.RemoveDefinition(ctx, tx, current)
	})
	return purged, err
}
