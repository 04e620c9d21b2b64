package templates

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

// DistributorConfig holds the dependencies and settings of a Distributor.
type DistributorConfig struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Failpoint func(name string) error
	Hosts     *hostconn.Pool
	Fleet     *fleet.Cache
	Sandboxes Sandboxes
	Trials    TrialPlanner

	HostStaleAfter    time.Duration
	DistributeWorkers int
	DistributeTimeout time.Duration
	DownloadBaseURL   string
	CallbackToken     config.Secret
}

// DistributorTimings are the intervals and limits of a Distributor that have no setting.
type DistributorTimings struct {
	TrialCapacityWait time.Duration // how long one trial attempt waits for capacity on its host
	PeerWait          time.Duration // how long a host waits for peers to get an artifact
}

// Distributor copies artifacts to hosts, validates templates there and records the
// replicas.
type Distributor struct {
	DistributorConfig
	Timings DistributorTimings

	spread spread
}

// NewDistributor returns a Distributor with the default timings.
func NewDistributor(c DistributorConfig) *Distributor {
	return &Distributor{
		DistributorConfig: c,
		Timings: DistributorTimings{
			TrialCapacityWait: 5 * time.Second,
			PeerWait:          30 * time.Second,
		},
		spread: spread{runs: map[template.ArtifactID]*run{}},
	}
}

// fit returns the healthy hosts that a template is meant for: those of its
// scope or its instance type, if they offer its driver, and those that have a
// replica already.
func (dist *Distributor) fit(all []host.Facts, req cubeapi.FromImageRequest, now time.Time, has func(host.ID) bool) (list []host.Facts) {
	for _, f := range all {
		wanted := f.InstanceType == req.InstanceType
		if len(req.DistributionScope) > 0 {
			wanted = slices.Contains(req.DistributionScope, string(f.ID)) || slices.Contains(req.DistributionScope, f.IP)
		}
		if (wanted && f.Offers(req.Driver) || has(f.ID)) && host.HealthOf(f, now, dist.HostStaleAfter) == host.Healthy {
			list = append(list, f)
		}
	}
	return list
}

// round is one distribution of an artifact: to whom, and why it failed on those
// where it did. A host of a redo that is not fit any more has failed from the
// start.
type round struct {
	job      template.Job
	artifact template.Artifact
	hosts    []host.Facts
	expected int

	mu     sync.Mutex
	failed map[host.ID]error
}

func (r *round) fail(id host.ID, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed[id] = err
}

// took reports whether a host of this round has the artifact.
func (r *round) took(id host.ID) bool {
	return r.failed[id] == nil && slices.ContainsFunc(r.hosts, func(f host.Facts) bool { return f.ID == id })
}

// all returns the failures, by host.
func (r *round) all() []error {
	errs := make([]error, 0, len(r.failed))
	for _, id := range slices.Sorted(maps.Keys(r.failed)) {
		errs = append(errs, fmt.Errorf("host %s: %w", id, r.failed[id]))
	}
	return errs
}

// chosen takes the hosts that a redo chose when it was submitted. Those that
// are not fit any more have failed; when none is left there is nobody to serve.
func (dist *Distributor) chosen(r *round, all []host.Facts, targets []host.ID, now time.Time) error {
	for _, id := range targets {
		i := slices.IndexFunc(all, func(f host.Facts) bool { return f.ID == id })
		if i < 0 {
			r.fail(id, fault.New(fault.HostUnknown, "host %s", id))
		} else if h := host.HealthOf(all[i], now, dist.HostStaleAfter); h != host.Healthy {
			r.fail(id, fault.New(fault.HostUnreachable, "host %s is %s", id, h))
		} else {
			r.hosts = append(r.hosts, all[i])
		}
	}
	if len(r.hosts) == 0 {
		return fault.New(fault.NoTemplateHosts, "none of the %d chosen hosts is healthy", len(targets))
	}
	return nil
}

// inScope returns the healthy hosts that the request wants. One that it names
// and that cannot take it fails the whole.
func (dist *Distributor) inScope(all []host.Facts, req cubeapi.FromImageRequest, now time.Time) ([]host.Facts, error) {
	var list []host.Facts
	for _, f := range all {
		wanted := f.InstanceType == req.InstanceType
		if len(req.DistributionScope) > 0 {
			wanted = slices.Contains(req.DistributionScope, string(f.ID)) || slices.Contains(req.DistributionScope, f.IP)
		}
		if wanted && !f.Offers(req.Driver) && len(req.DistributionScope) > 0 {
			return nil, fault.New(fault.DriverMissing, "host %s of distribution_scope does not offer driver %s", f.ID, req.Driver)
		}
		if wanted && f.Offers(req.Driver) && host.HealthOf(f, now, dist.HostStaleAfter) == host.Healthy {
			list = append(list, f)
		}
	}
	for _, name := range req.DistributionScope {
		if !slices.ContainsFunc(list, func(f host.Facts) bool { return string(f.ID) == name || f.IP == name }) {
			return nil, fault.New(fault.NoTemplateHosts, "host %.128q of distribution_scope is unknown or not healthy", name)
		}
	}
	if len(list) == 0 {
		kind := req.InstanceType
		if req.Driver != "" {
			kind += " with driver " + req.Driver
		}
		return nil, fault.New(fault.NoTemplateHosts, "none of %d hosts is healthy and serves instance_type %s", len(all), kind)
	}
	return list, nil
}

// distribute brings the artifact to each host of the round. Those without room for
// a trial come last, again and again for as long as bytes may take to a host: they
// hold up none that has room.
func (dist *Distributor) distribute(ctx context.Context, r *round) {
	ctx, cancel := context.WithTimeout(ctx, resumeTime)
	defer cancel()
	// The rows say only after a fetch who has it: until then it must be known here.
	defer dist.spread.keep(r.artifact.ID)()
	full := dist.bringAll(ctx, r, r.hosts, dist.bring)
	for began := time.Now(); len(full) > 0; {
		select {
		case <-ctx.Done():
		case <-time.After(dist.Timings.TrialCapacityWait):
		}
		again := dist.tryAgain
		if ctx.Err() != nil || time.Since(began) > dist.DistributeTimeout {
			again = dist.tryLast
		}
		full = dist.bringAll(ctx, r, full, again)
	}
	dist.Fleet.Invalidate()
}

// bringAll serves hosts and returns those that have no outcome yet, for want of room
// for a trial.
func (dist *Distributor) bringAll(ctx context.Context, r *round, hosts []host.Facts, serve func(context.Context, template.Job, template.Artifact, host.Facts) (bool, error)) (full []host.Facts) {
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(dist.DistributeWorkers)
	for _, f := range hosts {
		group.Go(func() error {
			over, err := serve(ctx, r.job, r.artifact, f)
			switch {
			case !over:
				mu.Lock()
				defer mu.Unlock()
				full = append(full, f)
			case err != nil:
				r.fail(f.ID, err)
			}
			return nil
		})
	}
	_ = group.Wait() // each failure is in the round
	return full
}

// bring makes one host hold the artifact and tries the template there, and writes
// what came of it, unless that is not over: the host has no room for a trial just
// now. The row is there before the call, and pessimistic.
func (dist *Distributor) bring(ctx context.Context, j template.Job, a template.Artifact, f host.Facts) (over bool, err error) {
	if err := dist.setReplica(ctx, j, f.ID, template.OnReplicaRetried, nil); err != nil {
		return true, err
	}
	err = dist.ensureOn(ctx, a, f)
	if err := dist.Failpoint("master.resume.after_host"); err != nil {
		return true, err
	}
	held := err == nil
	if held {
		if err = dist.try(ctx, j, a, f, true); errors.Is(err, fault.HostFull) {
			return false, err
		}
	}
	return true, dist.endBring(ctx, j, a, f, held, err)
}

// tryAgain is bring for a host that has the bytes, and had no room for a trial.
func (dist *Distributor) tryAgain(ctx context.Context, j template.Job, a template.Artifact, f host.Facts) (over bool, err error) {
	if err = dist.try(ctx, j, a, f, false); errors.Is(err, fault.HostFull) {
		return false, err
	}
	return true, dist.endBring(ctx, j, a, f, true, err)
}

// tryLast is tryAgain for the last time.
func (dist *Distributor) tryLast(ctx context.Context, j template.Job, a template.Artifact, f host.Facts) (over bool, err error) {
	if over, err = dist.tryAgain(ctx, j, a, f); !over {
		err = dist.endBring(ctx, j, a, f, true, err)
	}
	return true, err
}

// endBring writes what came of bringing bytes to a host, which may have them also
// when it failed.
func (dist *Distributor) endBring(ctx context.Context, j template.Job, a template.Artifact, f host.Facts, held bool, err error) error {
	event := template.OnReplicaHeld
	if err != nil {
		event = template.OnReplicaFailed
	}
	err = errors.Join(err, dist.setReplica(ctx, j, f.ID, event, err))
	if held && err != nil {
		// On a context of its own: bytes that no row names stay on the host for ever.
		late, cancel := context.WithTimeout(context.WithoutCancel(ctx), hostconn.CallTimeout)
		defer cancel()
		err = errors.Join(err, dist.DB.UpdateWithRetry(late, func(tx *store.Tx) error { return noteBytes(late, tx, a.ID, f.ID) }))
	}
	return err
}

// inBooks refuses a host that was removed meanwhile: should it return, what it has
// is in no book and goes.
func inBooks(ctx context.Context, tx *store.Tx, h host.ID) error {
	known, err := sandboxdb.HoldHost(ctx, tx, h)
	if err == nil && !known {
		err = fault.New(fault.HostUnknown, "host %s was removed", h)
	}
	return err
}

// setReplica writes how a host stands in the work of j. What a host noted as
// ready has of the template's present artifact stays ready until the host
// itself shows otherwise: work that fails must not leave less than there was.
func (dist *Distributor) setReplica(ctx context.Context, j template.Job, h host.ID, on template.ReplicaEvent, why error) error {
	return dist.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		gone := ended
		if j.State == "" { // a repair is of no job, and only names the template's last
			gone = noRepair
		}
		if over, err := gone(ctx, tx, j); err != nil || over {
			return errors.Join(err, lateReplica(ctx, tx, j, h, on))
		}
		if err := inBooks(ctx, tx, h); err != nil {
			return err
		}
		if on == template.OnReplicaHeld {
			if err := templatedb.PutPlacement(ctx, tx, j.ArtifactID, h); err != nil {
				return err
			}
		}
		p, found, err := templatedb.GetReplica(ctx, tx, j.TemplateID, h)
		if err == nil && !found {
			p, err = templatedb.AddReplica(ctx, tx, template.Replica{TemplateID: j.TemplateID, HostID: h, ArtifactID: j.ArtifactID, JobID: j.ID})
		}
		if err != nil {
			return err
		}
		if p.State == template.ReplicaReady {
			switch {
			case on == template.OnReplicaRetried: // a job that is resumed again, or a redo
				return nil
			case p.ArtifactID != j.ArtifactID: // until the job is published
				return nil
			case on == template.OnReplicaFailed && !errors.Is(why, fault.ProbeFailed):
				f, err := sandboxdb.GetHost(ctx, tx, h)
				if err != nil || slices.Contains(f.Artifacts, string(p.ArtifactID)) || !f.HeardAt.After(p.ChangedAt) {
					return err
				}
			}
		}
		p.ArtifactID, p.JobID = j.ArtifactID, j.ID
		switch {
		case errors.Is(why, fault.ProbeFailed):
			p.Phase = template.PhaseSnapshotting
		case on == template.OnReplicaRetried || p.Phase == "":
			p.Phase = template.PhaseDistributing
		}
		switch {
		case why != nil:
			p.Error = httpapi.Clip(why.Error())
		case on == template.OnReplicaHeld:
			p.Error = "" // else the last one is worth knowing while it is tried again
		}
		was := p
		if p, err = templatedb.MoveReplica(ctx, tx, p, on); err != nil {
			return err
		}
		switch {
		case on == template.OnReplicaFailed:
			return say(ctx, tx, j.ID, "host %s failed, after %s: %s", h, short(tx.Now.Sub(was.ChangedAt)), p.Error)
		case on == template.OnReplicaHeld && was.State == template.ReplicaReady:
			return say(ctx, tx, j.ID, "host %s is ready, as before", h)
		case on == template.OnReplicaHeld:
			return say(ctx, tx, j.ID, "host %s is ready, after %s", h, short(tx.Now.Sub(was.ChangedAt)))
		}
		return nil
	})
}
