// Package publish pushes a run's stored Revision to the run's own branch, and opens or updates its
// draft pull request. It runs in the cloud role, and speaks Git's protocol itself, so it needs no clone.
//
// An attempt may stop at any point and be repeated by any process: the push is a compare-and-swap,
// and a pull request is created only if the forge has none for the branch.
package publish

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	maxJobs        = 4 // of one process
	maxTenantJobs  = 2 // so that one tenant's slow server does not hold up the others
	pollInterval   = 2 * time.Second
	attemptTimeout = 15 * time.Minute
)

// Publisher carries out due publications. Any number of processes may run one.
type Publisher struct {
	Store *cloud.Store
	// OpenTransport returns the connections of one attempt. They decide which addresses are reachable.
	OpenTransport func() (*outbound.Transport, error)
	Log           *slog.Logger
}

// Run publishes until ctx is done. An attempt that it abandons is repeated when its claim expires.
func (p *Publisher) Run(ctx context.Context) error {
	due, stop := p.Store.WatchPublications()
	defer stop()
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	var jobs sync.WaitGroup
	defer jobs.Wait()
	running, total, finished := map[workspace.TenantID]int{}, 0, make(chan workspace.TenantID, maxJobs)
	for {
		for total < maxJobs {
			job := p.claim(ctx, running)
			if job == nil {
				break
			}
			running[job.Run.Tenant]++
			total++
			jobs.Go(func() {
				p.attempt(ctx, job)
				finished <- job.Run.Tenant
			})
		}
		select {
		case <-ctx.Done():
			return nil
		case <-due:
		case <-poll.C:
		case tenant := <-finished:
			total--
			if running[tenant]--; running[tenant] == 0 {
				delete(running, tenant)
			}
		}
	}
}

func (p *Publisher) claim(ctx context.Context, running map[workspace.TenantID]int) *cloud.PublishJob {
	var busy []workspace.TenantID
	for tenant, n := range running {
		if n >= maxTenantJobs {
			busy = append(busy, tenant)
		}
	}
	job, err := p.Store.ClaimPublication(ctx, busy)
	if err != nil && ctx.Err() == nil {
		p.Log.WarnContext(ctx, "failed to claim a publication", logs.Err(err))
	}
	return job
}

func (p *Publisher) attempt(ctx context.Context, job *cloud.PublishJob) {
	log := p.Log.With("run", job.Run.ID, "branch", job.Run.Publication.Branch)
	claimed, release := context.WithTimeout(ctx, attemptTimeout)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		for backoff.Sleep(claimed, p.Store.ClaimTTL()/3) == nil {
			if errors.Is(p.Store.RenewPublication(claimed, job), fault.StateConflict) {
				release()
			}
		}
	})
	pr, failure := p.publish(claimed, job)
	if failure != nil && errors.Is(claimed.Err(), context.DeadlineExceeded) {
		failure = &fault.Error{
			Code: fault.RepositoryUnreachable, Message: "publishing took over " + attemptTimeout.String(),
			Remedy: "check the Git server, then repeat `paddock run publish RUN`",
		}
	}
	release()
	renewer.Wait()
	switch err := p.Store.EndPublication(ctx, job, pr, failure); {
	case ctx.Err() != nil:
	case err != nil:
		log.WarnContext(ctx, "failed to record a publication", logs.Err(err))
	case failure != nil:
		log.WarnContext(ctx, "failed to publish a run", logs.Err(failure))
	default:
		log.InfoContext(ctx, "run published", "url", pr.URL)
	}
}
