package templates

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

const (
	progressSnapshotting = 80

	// A host without room for a trial is asked again, ever later.
	trialFirst = 100 * time.Millisecond
	trialLast  = 5 * time.Second
)

// try makes a sandbox of a template on a host that has its bytes, has its probe
// asked, and removes it again. A template without a probe is not tried. A host
// that has no room for it just now proves nothing about the template: it is
// asked again for a short while, and then fault.HostFull leaves it to the caller,
// who has more to do, to try it again. first says that nobody tried it yet.
func (dist *Distributor) try(ctx context.Context, j template.Job, a template.Artifact, f host.Facts, first bool) error {
	p, err := dist.Trials.PlanTrial(j, a)
	if err != nil || p.Probe == nil {
		return err
	}
	if err := dist.clearTrials(ctx, j.TemplateID, f); err != nil {
		return err
	}
	if first {
		if err := dist.beginTrial(ctx, j, a.ID, p, f.ID); err != nil {
			return err
		}
		if err := dist.Failpoint("master.trial.begun"); err != nil {
			return err
		}
	}
	began := time.Now()
	for wait := trialFirst; ; wait = min(2*wait, trialLast) {
		err := p.Run(ctx, f)
		if !hostconn.IsNoCapacity(err) && !errors.Is(err, fault.DiskFull) {
			return err
		}
		if time.Since(began)+wait > dist.Timings.TrialCapacityWait {
			return fault.Wrap(fault.HostFull, err, "a trial of template %s found no room", j.TemplateID)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(wait):
		}
	}
}

// clearTrials removes what earlier trials of a template left on a host: whoever
// made them has gone, since the artifact's lock is ours.
func (dist *Distributor) clearTrials(ctx context.Context, name template.ID, f host.Facts) error {
	client, err := dist.Hosts.Client(f)
	if err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(ctx, hostconn.CallTimeout)
	defer cancel()
	answer, err := client.ListSandboxes(bounded, &hostpb.ListSandboxesRequest{})
	if err != nil {
		return hostconn.Error(ctx, err, f.ID)
	}
	var errs []error
	for _, s := range answer.GetSandboxes() {
		if sandbox.Trial(s.GetSandboxId()) && s.GetTemplateId() == string(name) {
			errs = append(errs, dist.Sandboxes.RemoveFromHost(bounded, sandbox.ID(s.GetSandboxId()), f.ID, "trial"))
		}
	}
	return errors.Join(errs...)
}

// beginTrial notes that a host has the bytes of a template and tries it.
func (dist *Distributor) beginTrial(ctx context.Context, j template.Job, artifact template.ArtifactID, p spec.Trial, h host.ID) error {
	return dist.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		gone := ended
		if j.State == "" { // see setReplica
			gone = noRepair
		}
		if over, err := gone(ctx, tx, j); err != nil || over {
			return errors.Join(err, lateReplica(ctx, tx, j, h, template.OnReplicaRetried)) // bring notes the bytes
		}
		if err := inBooks(ctx, tx, h); err != nil {
			return err
		}
		if err := templatedb.PutPlacement(ctx, tx, artifact, h); err != nil {
			return err
		}
		r, found, err := templatedb.GetReplica(ctx, tx, j.TemplateID, h)
		if err != nil {
			return err
		}
		if found && r.State == template.ReplicaPending {
			r.Phase = template.PhaseSnapshotting
			if _, err := templatedb.MoveReplica(ctx, tx, r, template.OnReplicaRetried); err != nil {
				return err
			}
		}
		if err := enterTrial(ctx, tx, j); err != nil {
			return err
		}
		return say(ctx, tx, j.ID, "host %s has the bytes; trial sandbox %s is asked: %s, for up to %s", h, p.ID, p.Probe, short(p.Probe.Limit()))
	})
}

// enterTrial shows that the first host of a job has come so far.
func enterTrial(ctx context.Context, tx *store.Tx, j template.Job) error {
	if j.State == "" {
		return nil // a repair shows in no job
	}
	now, err := templatedb.GetJob(ctx, tx, j.ID)
	if err != nil || now.State != template.JobDistributing || now.Phase == template.PhaseSnapshotting && now.Progress >= progressSnapshotting {
		return err
	}
	enter(&now, template.PhaseSnapshotting, progressSnapshotting, tx)
	_, err = templatedb.MoveJob(ctx, tx, now, template.OnJobResumed)
	return err
}

// onlyTrial reports whether a redo has nothing to bring: every host has the
// bytes, and only the trial is left.
func (r *redoing) onlyTrial() bool {
	if r.rebuild != "" || r.request.Overrides == nil || r.request.Overrides.Probe == nil {
		return false
	}
	return !slices.ContainsFunc(r.targets, func(f host.Facts) bool { return !slices.Contains(f.Artifacts, string(r.artifact.ID)) })
}
