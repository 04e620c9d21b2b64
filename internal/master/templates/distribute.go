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

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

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
	FetchTimeout      time.Duration
	DownloadBaseURL   string
	CallbackToken     config.Secret
}

// Distributor copies artifacts to hosts, validates templates there and records the
// replicas.
type Distributor struct {
	DistributorConfig
	TrialCapacityWait time.Duration // how long one trial attempt waits for capacity on its host
	PeerWait          time.Duration // how long a host waits for peers to get an artifact
	OutageWait        time.Duration // how long a job is retried while it fails on every host in an outage

	peers peerTracker
}

func NewDistributor(c DistributorConfig) *Distributor {
	return &Distributor{
		DistributorConfig: c,
		TrialCapacityWait: 5 * time.Second,
		PeerWait:          30 * time.Second,
		OutageWait:        30 * time.Second,
		peers:             peerTracker{transfers: map[template.ArtifactID]*transfer{}},
	}
}

// selects reports whether a host matches a request's scope or, if it has none, its
// instance type.
func selects(req client.FromImageRequest, f host.Record) bool {
	if scope := req.DistributionScope; len(scope) > 0 {
		return slices.Contains(scope, string(f.ID)) || slices.Contains(scope, f.IP)
	}
	return f.InstanceType == req.InstanceType
}

// eligibleHosts returns the healthy hosts that should have a template: those that match its scope
// or instance type and can run it, and those that already have a replica.
func (dist *Distributor) eligibleHosts(all []host.Record, req client.FromImageRequest, now time.Time, hasReplica func(host.ID) bool) (list []host.Record) {
	for _, f := range all {
		if (selects(req, f) && canRun(req, f) || hasReplica(f.ID)) && host.HealthOf(f, now, dist.HostStaleAfter) == host.Healthy {
			list = append(list, f)
		}
	}
	return list
}

// distribution is one attempt to copy an artifact to a set of hosts. A redo target that has become
// unhealthy counts as failed from the start.
type distribution struct {
	job      template.Job
	artifact template.Artifact
	hosts    []host.Record
	expected int

	fallbacks []host.Record // for an on-demand template, which needs only one host

	mu     sync.Mutex
	failed map[host.ID]error
}

func (r *distribution) fail(id host.ID, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed[id] = err
}

// succeeded reports whether a target host received the artifact.
func (r *distribution) succeeded(id host.ID) bool {
	return r.failed[id] == nil && slices.ContainsFunc(r.hosts, func(f host.Record) bool { return f.ID == id })
}

// failedInOutage reports whether every host has failed because a service was unreachable.
func (r *distribution) failedInOutage() bool {
	return len(r.fallbacks) == 0 && !slices.ContainsFunc(r.hosts, func(f host.Record) bool {
		code := fault.Of(r.failed[f.ID])
		return r.failed[f.ID] == nil || code != fault.HostUnreachable && code != fault.PeerUnavailable && code != fault.StoreUnavailable
	})
}

// failures returns the errors, sorted by host.
func (r *distribution) failures() []error {
	errs := make([]error, 0, len(r.failed))
	for _, id := range slices.Sorted(maps.Keys(r.failed)) {
		errs = append(errs, fmt.Errorf("host %s: %w", id, r.failed[id]))
	}
	return errs
}

// selectRedoTargets adds the hosts that a redo chose at submission to r. It marks the unhealthy
// ones as failed, and returns an error if none is left.
func (dist *Distributor) selectRedoTargets(r *distribution, all []host.Record, targets []host.ID, now time.Time) error {
	for _, id := range targets {
		i := slices.IndexFunc(all, func(f host.Record) bool { return f.ID == id })
		if i < 0 {
			r.fail(id, fault.New(fault.HostUnknown, "host %s", id))
		} else if h := host.HealthOf(all[i], now, dist.HostStaleAfter); h != host.Healthy {
			r.fail(id, fault.New(fault.HostUnreachable, "host %s is %s", id, h))
		} else {
			r.hosts = append(r.hosts, all[i])
		}
	}
	if len(r.hosts) == 0 {
		return fault.New(fault.NoTemplateHosts, "no target host is healthy (%d checked)", len(targets))
	}
	return nil
}

// targetHosts returns the healthy hosts that the request selects. It fails if a host named in the
// scope cannot take the template.
func (dist *Distributor) targetHosts(all []host.Record, req client.FromImageRequest, now time.Time) ([]host.Record, error) {
	var list []host.Record
	for _, f := range all {
		wanted := selects(req, f)
		if wanted && !f.Offers(req.Driver) && len(req.DistributionScope) > 0 {
			return nil, fault.New(fault.DriverMissing, "host %s in distribution_scope does not offer driver %s", f.ID, req.Driver)
		}
		if wanted && canRun(req, f) && host.HealthOf(f, now, dist.HostStaleAfter) == host.Healthy {
			list = append(list, f)
		}
	}
	for _, name := range req.DistributionScope {
		if !slices.ContainsFunc(list, func(f host.Record) bool { return string(f.ID) == name || f.IP == name }) {
			return nil, fault.New(fault.NoTemplateHosts, "host %.128q in distribution_scope is unknown or not healthy", name)
		}
	}
	if len(list) == 0 {
		kind := req.InstanceType
		if req.Driver != "" {
			kind += " with driver " + req.Driver
		}
		if spec.OnDemand(req) {
			kind += " and can cache on-demand templates"
		}
		return nil, fault.New(fault.NoTemplateHosts, "no host is healthy and serves instance_type %s (%d checked)", kind, len(all))
	}
	return list, nil
}

// distribute replicates the artifact to each target host. Hosts without capacity for a trial are
// retried afterwards, until DistributeTimeout, so that they do not delay the others.
func (dist *Distributor) distribute(ctx context.Context, r *distribution) {
	ctx, cancel := context.WithTimeout(ctx, maxDistributionTime)
	defer cancel()
	// The database lists a holder only after its fetch, so track holders in memory.
	defer dist.peers.retain(r.artifact.ID)()
	full := dist.forEachHost(ctx, r, r.hosts, dist.replicate)
	// The job fails if no host succeeds, so it waits out the restart of a host or of the artifact's source.
	for start := time.Now(); len(full) == 0 && r.failedInOutage() && time.Since(start) < dist.OutageWait; {
		if backoff.Sleep(ctx, dist.TrialCapacityWait) != nil {
			break
		}
		for _, f := range r.hosts {
			delete(r.failed, f.ID)
		}
		full = dist.forEachHost(ctx, r, r.hosts, dist.replicate)
	}
	for start := time.Now(); len(full) > 0; {
		_ = backoff.Sleep(ctx, dist.TrialCapacityWait) // cancellation leads to finalTrial
		step := dist.retryTrial
		if ctx.Err() != nil || time.Since(start) > dist.DistributeTimeout || len(r.fallbacks) > 0 {
			step = dist.finalTrial
		}
		full = dist.forEachHost(ctx, r, full, step)
	}
	dist.Fleet.Invalidate()
}

// forEachHost runs step on hosts concurrently and records failures in r. It returns the hosts that
// are not done because they lack capacity for a trial.
func (dist *Distributor) forEachHost(ctx context.Context, r *distribution, hosts []host.Record, step func(context.Context, template.Job, template.Artifact, host.Record) (bool, error)) (full []host.Record) {
	var mu sync.Mutex
	hostconn.Each(hosts, dist.DistributeWorkers, func(_ int, f host.Record) {
		done, err := step(ctx, r.job, r.artifact, f)
		switch {
		case !done:
			mu.Lock()
			defer mu.Unlock()
			full = append(full, f)
		case err != nil:
			r.fail(f.ID, err)
		}
	})
	return full
}

// replicate copies the artifact to a host, runs the trial there and records the result. done is
// false if the host has no capacity for the trial or in its cache. The replica's row is written, as
// not ready, before the host is called.
func (dist *Distributor) replicate(ctx context.Context, j template.Job, a template.Artifact, f host.Record) (done bool, err error) {
	if err := dist.updateReplica(ctx, j, f.ID, template.OnReplicaRetried, nil); err != nil {
		return true, err
	}
	err = dist.ensureArtifact(ctx, a, f, dist.fetchOptionsOf(j))
	if isCacheBusy(err) {
		return false, err
	}
	if err := dist.Failpoint("master.resume.after_host"); err != nil {
		return true, err
	}
	held := err == nil
	if held {
		if err = dist.runTrial(ctx, j, a, f, true); errors.Is(err, fault.InsufficientCapacity) {
			return false, err
		}
	}
	return true, dist.recordResult(ctx, j, a, f, held, err)
}

// retryTrial repeats the trial on a host that lacked capacity.
func (dist *Distributor) retryTrial(ctx context.Context, j template.Job, a template.Artifact, f host.Record) (done bool, err error) {
	if o := dist.fetchOptionsOf(j); o.cached { // the capacity may have been that of its cache
		if err = dist.ensureArtifact(ctx, a, f, o); isCacheBusy(err) {
			return false, err
		} else if err != nil {
			return true, dist.recordResult(ctx, j, a, f, false, err)
		}
	}
	if err = dist.runTrial(ctx, j, a, f, false); errors.Is(err, fault.InsufficientCapacity) {
		return false, err
	}
	return true, dist.recordResult(ctx, j, a, f, true, err)
}

// finalTrial is like retryTrial, but records a lack of capacity as a failure.
func (dist *Distributor) finalTrial(ctx context.Context, j template.Job, a template.Artifact, f host.Record) (done bool, err error) {
	if done, err = dist.retryTrial(ctx, j, a, f); !done {
		err = dist.recordResult(ctx, j, a, f, !isCacheBusy(err), err)
	}
	return true, err
}

// recordResult records the result of replication to a host. held means that the host has the
// artifact, which it may even after a failure.
func (dist *Distributor) recordResult(ctx context.Context, j template.Job, a template.Artifact, f host.Record, held bool, err error) error {
	event := template.OnReplicaVerified
	if err != nil {
		event = template.OnReplicaFailed
	}
	err = errors.Join(err, dist.updateReplica(ctx, j, f.ID, event, err))
	if held && err != nil {
		// Ignore cancellation: an artifact without a placement row would leak on the host.
		detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), hostconn.CallTimeout)
		defer cancel()
		err = errors.Join(err, dist.DB.UpdateWithRetry(detached, func(tx *store.Tx) error { return recordPlacement(detached, tx, a.ID, f.ID) }))
	}
	return err
}
