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

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

// CleanerConfig holds the dependencies and settings of a Cleaner.
type CleanerConfig struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Failpoint func(name string) error
	Outbox    *outbox.Dispatcher
	Hosts     *hostconn.Pool
	Fleet     *fleet.Cache
	Center    *cubeapi.CenterClient

	HostStaleAfter    time.Duration
	DistributeWorkers int
}

// CleanerTimings are the intervals and limits of a Cleaner that have no setting.
type CleanerTimings struct {
	DeleteRetryAfter time.Duration // an artifact that is deleting for this long is deleted again
}

// Cleaner removes released artifacts from hosts and from the store, and completes
// template deletes.
type Cleaner struct {
	CleanerConfig
	Timings CleanerTimings
}

// NewCleaner returns a Cleaner and registers its outbox handlers.
func NewCleaner(c CleanerConfig) *Cleaner {
	cl := &Cleaner{
		CleanerConfig: c,
		Timings: CleanerTimings{
			DeleteRetryAfter: time.Hour,
		},
	}
	c.Outbox.Handle(outbox.TopicArtifactDelete, 2, cl.deleteBytes)
	return cl
}

// SweepSteps returns the steps that the Cleaner adds to the sweep.
func (cl *Cleaner) SweepSteps() []sweep.Step {
	return []sweep.Step{
		{Lock: "paddock_master_deletes", Run: cl.sweepDeletes},
	}
}

// cleanArtifact removes a released artifact from its hosts and then hands the
// bytes to the template centre, which alone may remove them. One that is in
// use is left alone. pending are the hosts that could not be cleaned yet. done is
// false when another was at work on it for all of wait: nothing is known of it
// then.
func (cl *Cleaner) cleanArtifact(ctx context.Context, id template.ArtifactID, wait time.Duration) (pending []cubeapi.PendingHost, done bool, err error) {
	done, err = cl.DB.WithLock(ctx, artifactLock(id), wait, func(ctx context.Context) (err error) {
		pending, err = cl.cleanLocked(ctx, id)
		return err
	})
	return pending, done, err
}

// holder is a host that holds an artifact. Why says that it cannot be asked.
type holder struct {
	template.Placement
	facts host.Facts
	known bool // else it is in no book any more, and holds nothing of ours
	why   string
}

func (cl *Cleaner) cleanLocked(ctx context.Context, id template.ArtifactID) ([]cubeapi.PendingHost, error) {
	a, held, err := cl.holders(ctx, id)
	if err != nil || a.State != template.ArtifactCleanup {
		return nil, err
	}
	// No transaction is open while hosts are called.
	pending, err := cl.cleanHosts(ctx, held)
	if err != nil {
		return nil, err
	}
	if len(pending) > 0 {
		return pending, cl.waitBehind(ctx, a)
	}
	cl.Fleet.Invalidate()
	if err := cl.Failpoint("master.clean.after_hosts"); err != nil {
		return nil, err
	}
	if err := cl.release(ctx, id); err != nil {
		return nil, err
	}
	if err := cl.Failpoint("master.clean.after_release"); err != nil {
		return nil, err
	}
	cl.Outbox.Notify(outbox.TopicArtifactDelete)
	return nil, nil
}

// waitBehind lets the artifacts that wait behind a go first next time: hosts that
// are away must not hold up what others can give back. It is done although the
// time for the hosts may be over.
func (cl *Cleaner) waitBehind(ctx context.Context, a template.Artifact) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), hostconn.CallTimeout)
	defer cancel()
	return cl.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return templatedb.DeferArtifact(ctx, tx, a) })
}

// holders returns an artifact and who holds it, as far as it was released: in
// any other state nobody is to be asked.
func (cl *Cleaner) holders(ctx context.Context, id template.ArtifactID) (a template.Artifact, list []holder, err error) {
	err = cl.DB.View(ctx, func(tx *store.Tx) error {
		list = nil
		a, err = templatedb.GetArtifact(ctx, tx, id)
		if errors.Is(err, fault.ArtifactNotFound) {
			a = template.Artifact{}
			return nil
		}
		if err != nil || a.State != template.ArtifactCleanup {
			return err
		}
		held, err := templatedb.ListPlacements(ctx, tx, id)
		if err != nil {
			return err
		}
		list, err = cl.holding(ctx, tx, held)
		return err
	})
	return a, list, err
}

func (cl *Cleaner) holding(ctx context.Context, tx *store.Tx, held []template.Placement) ([]holder, error) {
	var list []holder
	for _, p := range held {
		h := holder{Placement: p, known: true}
		var err error
		h.facts, err = sandboxdb.GetHost(ctx, tx, p.HostID)
		if errors.Is(err, fault.HostUnknown) {
			h.known, err = false, nil
		} else if err == nil && host.HealthOf(h.facts, tx.Now, cl.HostStaleAfter) == host.Unknown {
			// It is not asked: to wait for it would hold up the rest.
			h.why = "not heard of for " + tx.Now.Sub(h.facts.HeardAt).Round(time.Second).String()
		}
		if err != nil {
			return nil, err
		}
		list = append(list, h)
	}
	return list, nil
}

// cleanHosts takes an artifact from those that can be asked, and returns the
// others with what they said. A host that cannot do it is no failure.
func (cl *Cleaner) cleanHosts(ctx context.Context, held []holder) ([]cubeapi.PendingHost, error) {
	var mu sync.Mutex
	var pending []cubeapi.PendingHost
	wait := func(h holder, why string) {
		mu.Lock()
		defer mu.Unlock()
		pending = append(pending, cubeapi.PendingHost{NodeID: string(h.HostID), Reason: why})
	}
	var group errgroup.Group
	group.SetLimit(cl.DistributeWorkers)
	for _, h := range held {
		if h.why != "" {
			wait(h, h.why)
			continue
		}
		group.Go(func() error {
			if h.known {
				if err := cl.removeArtifact(ctx, h.facts, h.ArtifactID); err != nil {
					cl.Log.InfoContext(ctx, "host not clean yet", slog.String("host_id", string(h.HostID)), slog.String("artifact_id", string(h.ArtifactID)), logs.Err(err))
					wait(h, fault.DetailOf(err).Message)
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
	slices.SortFunc(pending, func(a, b cubeapi.PendingHost) int { return strings.Compare(a.NodeID, b.NodeID) })
	return pending, err
}

// release lets the template centre remove the bytes, once no host has them and
// nothing needs them.
func (cl *Cleaner) release(ctx context.Context, id template.ArtifactID) error {
	return cl.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		a, err := templatedb.GetArtifact(ctx, tx, id)
		if errors.Is(err, fault.ArtifactNotFound) || err == nil && a.State != template.ArtifactCleanup {
			return nil
		}
		if err != nil {
			return err
		}
		left, err := templatedb.ListPlacements(ctx, tx, id)
		if err != nil {
			return err
		}
		if len(left) > 0 {
			return fault.New(fault.StateConflict, "artifact %s was placed again meanwhile", id)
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
		return tx.Enqueue(ctx, store.Message{Topic: outbox.TopicArtifactDelete, Key: string(id), Trace: outbox.TraceParent(ctx)}, 0)
	})
}

func (cl *Cleaner) removeArtifact(ctx context.Context, f host.Facts, id template.ArtifactID) error {
	client, err := cl.Hosts.Client(f)
	if err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(ctx, hostconn.CallTimeout)
	defer cancel()
	_, err = client.RemoveArtifact(bounded, &hostpb.RemoveArtifactRequest{ArtifactId: string(id)})
	return hostconn.Error(ctx, err, f.ID)
}

// deleteBytes asks the template centre to let an artifact's bytes and row go.
func (cl *Cleaner) deleteBytes(ctx context.Context, msg store.Message) error {
	ctx, cancel := context.WithTimeout(ctx, centerCall)
	defer cancel()
	err := cl.Center.DeleteArtifact(ctx, msg.Key)
	if errors.Is(err, fault.StateConflict) {
		return nil // it is wanted again
	}
	return err
}

// sweepDeletes goes on with deletes that waited for a host.
func (cl *Cleaner) sweepDeletes(ctx context.Context) error {
	var unclean, kept []template.Artifact
	err := cl.DB.View(ctx, func(tx *store.Tx) (err error) {
		if unclean, err = templatedb.ListArtifacts(ctx, tx, templatedb.ArtifactFilter{States: []template.ArtifactState{template.ArtifactCleanup}, Limit: sweep.BatchSize}); err != nil {
			return err
		}
		kept, err = templatedb.ListArtifacts(ctx, tx, templatedb.ArtifactFilter{States: []template.ArtifactState{template.ArtifactDeleting}, ChangedBefore: tx.Now.Add(-cl.Timings.DeleteRetryAfter), Limit: sweep.BatchSize})
		return err
	})
	errs := []error{err}
	for _, a := range kept {
		// Its message was given up, or its removal fails: begin again.
		err := cl.DB.Update(ctx, func(tx *store.Tx) error {
			_, err := templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactKept)
			return err
		})
		if !errors.Is(err, fault.VersionConflict) { // else somebody went on meanwhile
			errs = append(errs, err)
		}
	}
	errs = append(errs, cl.cleanAll(ctx, unclean))
	return errors.Join(append(errs, cl.endDeleted(ctx))...)
}

// cleansAtOnce is how many deletes a sweep has in hand at a time, so that a
// host which does not answer holds up few of them.
const cleansAtOnce = 8

func (cl *Cleaner) cleanAll(ctx context.Context, list []template.Artifact) error {
	var mu sync.Mutex
	var errs []error
	var group errgroup.Group
	group.SetLimit(cleansAtOnce)
	for _, a := range list {
		group.Go(func() error {
			_, done, err := cl.cleanArtifact(ctx, a.ID, 0)
			if err == nil && done {
				return nil
			}
			// What fails, or is in another's hands, must not come first again.
			err = errors.Join(err, cl.waitBehind(ctx, a))
			mu.Lock()
			defer mu.Unlock()
			errs = append(errs, err)
			return nil
		})
	}
	_ = group.Wait() // each failure is in the list
	return errors.Join(errs...)
}

// endDeleted ends the templates whose hosts are clean.
func (cl *Cleaner) endDeleted(ctx context.Context) error {
	var list []template.Definition
	err := cl.DB.View(ctx, func(tx *store.Tx) (err error) {
		list, err = templatedb.DefinitionsIn(ctx, tx, template.Deleting, sweep.BatchSize)
		return err
	})
	errs := []error{err}
	for _, d := range list {
		_, err := cl.forgetDeleted(ctx, d)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// forgetDeleted removes a deleted template of which no host has anything. One
// that has to wait for its hosts lets those behind it go first.
func (cl *Cleaner) forgetDeleted(ctx context.Context, d template.Definition) (gone bool, err error) {
	err = cl.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		gone = true
		now, err := templatedb.GetDefinition(ctx, tx, d.ID)
		if errors.Is(err, fault.TemplateNotFound) {
			return nil
		}
		if err != nil || now.State != template.Deleting {
			return err
		}
		a, err := templatedb.GetArtifact(ctx, tx, now.ArtifactID)
		if err != nil && !errors.Is(err, fault.ArtifactNotFound) {
			return err
		}
		if err == nil && a.State == template.ArtifactCleanup {
			gone = false
			return templatedb.DeferDefinition(ctx, tx, now)
		}
		return templatedb.RemoveDefinition(ctx, tx, now)
	})
	return gone, err
}
