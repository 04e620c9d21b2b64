package templates

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/fsm"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

const (
	repairLock  = "paddock_master_repair"
	repairLook  = 200 // templates, and artifacts, that one round looks at
	repairTries = 64  // hosts that one round serves
)

// RepairerConfig holds the dependencies and settings of a Repairer.
type RepairerConfig struct {
	DB          *masterdb.DB
	Log         *slog.Logger
	Fleet       *fleet.Cache
	Verifier    *Verifier
	Distributor *Distributor
	Redo        func(context.Context, cubeapi.RedoRequest) (template.Job, error)

	DistributeWorkers int
	HealRebuild       bool
}

// RepairerTimings are the intervals and limits of a Repairer that have no setting.
type RepairerTimings struct {
	OrphanGrace       time.Duration // how long a host's report and the database may disagree
	Interval          time.Duration // between repair rounds
	ScanInterval      time.Duration // between scans of the artifact store
	MinBackoff        time.Duration // before a host that failed is retried
	MaxBackoff        time.Duration // caps that backoff
	RebuildRetryAfter time.Duration // before a failed rebuild is retried
}

// Repairer restores missing replicas and rebuilds lost artifacts.
type Repairer struct {
	RepairerConfig
	Timings RepairerTimings
}

// NewRepairer returns a Repairer with the default timings.
func NewRepairer(c RepairerConfig) *Repairer {
	return &Repairer{
		RepairerConfig: c,
		Timings: RepairerTimings{
			OrphanGrace:       time.Minute,
			Interval:          15 * time.Second,
			ScanInterval:      10 * time.Minute,
			MinBackoff:        30 * time.Second,
			MaxBackoff:        30 * time.Minute,
			RebuildRetryAfter: 30 * time.Minute,
		},
	}
}

// repairState is what the rounds of repair remember between each other. It may be
// lost at any time: the rows have what matters.
type repairState struct {
	template template.ID         // the last that was looked at
	artifact template.ArtifactID // the last whose bytes were asked for
	scan     time.Time           // when they are asked for again from the first
	lost     template.ArtifactID // the last of those that are lost
	failed   map[lack]*pause
}

// lack is a template that a host should have; without a template it is a host
// that does not answer.
type lack struct {
	template template.ID
	host     host.ID
}

// pause is how long a host that failed is left alone: ever longer.
type pause struct {
	until time.Time // by this process's clock
	last  time.Duration
}

// Run finishes what jobs left open: hosts that failed or came later get
// their templates, and bytes that the store has lost are built again.
func (rp *Repairer) Run(ctx context.Context) {
	r := &repairState{failed: map[lack]*pause{}}
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(rp.Timings.Interval):
		}
		// One master at a time: the rest have nothing to add.
		_, err := rp.DB.WithLock(ctx, repairLock, 0, func(ctx context.Context) error {
			return errors.Join(rp.repairHosts(ctx, r), rp.repairBytes(ctx, r))
		})
		if err != nil && ctx.Err() == nil {
			rp.Log.WarnContext(ctx, "repair", slog.String("error", err.Error()))
		}
	}
}

// repairable are the states of templates that can be better than they are.
var repairable = []template.State{template.Ready, template.PartiallyReady, template.Failed}

// repairHosts looks at the next templates, by id, so that each has its turn,
// and serves the hosts that lack one of them, as many as fit in a round.
func (rp *Repairer) repairHosts(ctx context.Context, r *repairState) error {
	var list []template.Definition
	var all []host.Facts
	var now time.Time
	err := rp.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		if all, err = sandboxdb.ListHosts(ctx, tx); err != nil {
			return err
		}
		list, err = templatedb.DefinitionsAfter(ctx, tx, r.template, repairLook, repairable...)
		return err
	})
	if err != nil {
		return err
	}
	if len(list) < repairLook {
		r.template = "" // the next round begins anew
	} else {
		r.template = list[len(list)-1].ID
	}
	left, errs := repairTries, []error{}
	for _, d := range list {
		if ctx.Err() != nil || left <= 0 {
			break
		}
		lacking, stale, err := rp.lacking(ctx, r, d, all, now)
		errs = append(errs, err)
		switch lacking = lacking[:min(len(lacking), left)]; {
		case len(lacking) > 0:
			left -= len(lacking)
			errs = append(errs, rp.repairTemplate(ctx, r, d.ID, lacking))
		case stale: // a host was removed, or whoever changed a replica ended then
			errs = append(errs, rp.judgeRepaired(ctx, d.ID, d.ArtifactID, &round{}))
		}
		if left <= 0 {
			r.template = d.ID // whoever comes after it is next
		}
	}
	r.forget(time.Now())
	return errors.Join(errs...)
}

// lacking returns the healthy hosts that a template is meant for and that do
// not have it, without those that failed a short while ago; and whether the
// template's state is not what its replicas make of it.
func (rp *Repairer) lacking(ctx context.Context, r *repairState, d template.Definition, all []host.Facts, now time.Time) (list []host.Facts, stale bool, err error) {
	req, err := spec.DecodeTemplate(d.Request)
	if err != nil {
		return nil, false, err
	}
	replicas := map[host.ID]template.Replica{}
	err = rp.DB.View(ctx, func(tx *store.Tx) error {
		rows, err := templatedb.ListReplicas(ctx, tx, d.ID)
		for _, p := range rows {
			replicas[p.HostID] = p
		}
		return err
	})
	for _, f := range rp.Distributor.fit(all, req.FromImageRequest, now, func(id host.ID) bool { _, there := replicas[id]; return there }) {
		p, there := replicas[f.ID]
		switch {
		case r.waits(lack{d.ID, f.ID}) || r.waits(lack{"", f.ID}):
		case !there, p.State == template.ReplicaReady && p.ArtifactID != d.ArtifactID:
			list = append(list, f)
		case p.State == template.ReplicaReady:
			// What it was given long ago and does not report is not there any more.
			if !slices.Contains(f.Artifacts, string(d.ArtifactID)) && now.Sub(p.ChangedAt) > rp.Timings.OrphanGrace {
				list = append(list, f)
			}
		case now.Sub(p.ChangedAt) >= rp.Timings.MinBackoff: // another master may just have tried
			list = append(list, f)
		}
	}
	rows := slices.Collect(maps.Values(replicas))
	on, _ := verdict(rows)
	to, stepErr := template.Definitions.Step(d.State, on, fsm.None{})
	return list, len(rows) > 0 && stepErr == nil && to != d.State, err
}

func (r *repairState) waits(k lack) bool {
	p := r.failed[k]
	return p != nil && time.Now().Before(p.until)
}

// heard remembers how a host did with a template. One that did not answer is
// not asked for its other templates either: each would take the time of all.
func (rp *Repairer) heard(r *repairState, name template.ID, h host.ID, err error) {
	first, last := rp.Timings.MinBackoff, rp.Timings.MaxBackoff
	r.note(lack{name, h}, err, first, last)
	if err == nil || errors.Is(err, fault.HostUnreachable) || errors.Is(err, fault.Deadline) {
		r.note(lack{"", h}, err, first, last)
	}
}

// note remembers how one thing went.
func (r *repairState) note(k lack, err error, first, last time.Duration) {
	if err == nil {
		delete(r.failed, k)
		return
	}
	p := r.failed[k]
	if p == nil {
		p = &pause{}
		r.failed[k] = p
	}
	p.last = min(max(2*p.last, first), last)
	p.until = time.Now().Add(p.last)
}

// forget drops the pauses that ended so long ago that their template or host
// must have gone.
func (r *repairState) forget(now time.Time) {
	for k, p := range r.failed {
		if now.Sub(p.until) > 2*p.last+time.Hour {
			delete(r.failed, k)
		}
	}
}

// repairTemplate brings a template to hosts that lack it, and writes what it
// is then. Whoever has the artifact in hand is let go first; a template with a
// job is the job's.
func (rp *Repairer) repairTemplate(ctx context.Context, r *repairState, name template.ID, hosts []host.Facts) error {
	d, a, ok, err := rp.mayRepair(ctx, name)
	if err != nil || !ok {
		return err
	}
	_, err = rp.DB.WithLock(ctx, artifactLock(d.ArtifactID), 0, func(ctx context.Context) error {
		// Once more: what was read before the lock may be over.
		now, a2, ok, err := rp.mayRepair(ctx, name)
		if err != nil || !ok || now.ArtifactID != d.ArtifactID {
			return err
		}
		a = a2
		w := &round{job: template.Job{ID: now.JobID, TemplateID: now.ID, ArtifactID: a.ID, Request: now.Request}, artifact: a, hosts: hosts, expected: len(hosts), failed: map[host.ID]error{}}
		rp.repairRound(ctx, w)
		for _, f := range hosts {
			rp.heard(r, name, f.ID, w.failed[f.ID])
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		rp.Verifier.doubtBytes(ctx, w)
		return rp.judgeRepaired(ctx, now.ID, a.ID, w)
	})
	return err
}

// repairRound serves the hosts of a round. A ready replica whose host has lost
// the bytes is not counted as ready meanwhile.
func (rp *Repairer) repairRound(ctx context.Context, w *round) {
	ctx, cancel := context.WithTimeout(ctx, resumeTime)
	defer cancel()
	var group errgroup.Group
	group.SetLimit(rp.DistributeWorkers)
	for _, f := range w.hosts {
		group.Go(func() error {
			over, err := rp.Distributor.bring(ctx, w.job, w.artifact, f)
			if !over { // it is tried again later, too
				err = rp.Distributor.endBring(ctx, w.job, w.artifact, f, true, err)
			}
			if err != nil {
				w.fail(f.ID, err)
				rp.Log.InfoContext(ctx, "host not repaired; it is tried again later", slog.String("template_id", string(w.job.TemplateID)), slog.String("host_id", string(f.ID)), slog.String("error", err.Error()))
			}
			return nil
		})
	}
	_ = group.Wait() // each failure is in the round
	rp.Fleet.Invalidate()
}

// mayRepair reports whether nobody else is at work on a template, and its
// artifact can be brought to hosts.
func (rp *Repairer) mayRepair(ctx context.Context, name template.ID) (d template.Definition, a template.Artifact, ok bool, err error) {
	err = rp.DB.View(ctx, func(tx *store.Tx) (err error) {
		d, err = templatedb.GetDefinition(ctx, tx, name)
		if err != nil || !slices.Contains(repairable, d.State) {
			return err
		}
		if _, active, err := templatedb.ActiveJob(ctx, tx, name); err != nil || active {
			return err
		}
		if a, err = templatedb.GetArtifact(ctx, tx, d.ArtifactID); err != nil {
			return err
		}
		ok = servable(a) == nil
		return nil
	})
	if errors.Is(err, fault.TemplateNotFound) || errors.Is(err, fault.ArtifactNotFound) {
		return d, a, false, nil
	}
	return d, a, ok, err
}

// noRepair reports whether a repair, which names the template's last job, is of
// no use any more: the template is deleted, or made of other bytes.
func noRepair(ctx context.Context, tx *store.Tx, j template.Job) (bool, error) {
	d, err := templatedb.GetDefinition(ctx, tx, j.TemplateID)
	if errors.Is(err, fault.TemplateNotFound) {
		return true, nil
	}
	return err == nil && (!slices.Contains(repairable, d.State) || d.ArtifactID != j.ArtifactID), err
}

// judgeRepaired writes what a template is after a repair, unless a job has
// begun meanwhile: then that is the job's to say.
func (rp *Repairer) judgeRepaired(ctx context.Context, name template.ID, artifact template.ArtifactID, w *round) error {
	return rp.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		d, err := templatedb.GetDefinition(ctx, tx, name)
		if errors.Is(err, fault.TemplateNotFound) {
			return nil
		}
		if err != nil || !slices.Contains(repairable, d.State) || d.ArtifactID != artifact {
			return err
		}
		if _, active, err := templatedb.ActiveJob(ctx, tx, name); err != nil || active {
			return err
		}
		if err := settleReplicas(ctx, tx, d, w.took); err != nil {
			return err
		}
		_, err = judge(ctx, tx, d)
		return err
	})
}

// repairBytes has lost bytes built again, and looks for more that are lost.
func (rp *Repairer) repairBytes(ctx context.Context, r *repairState) error {
	errs := []error{}
	if !time.Now().Before(r.scan) {
		errs = append(errs, rp.scanBytes(ctx, r))
	}
	var lost []template.Artifact
	err := rp.DB.View(ctx, func(tx *store.Tx) (err error) {
		lost, err = templatedb.ArtifactsAfter(ctx, tx, r.lost, repairLook, template.ArtifactFailed)
		return err
	})
	errs = append(errs, err)
	for _, a := range lost {
		errs = append(errs, rp.heal(ctx, a))
	}
	r.lost = ""
	if len(lost) == repairLook {
		r.lost = lost[repairLook-1].ID
	}
	return errors.Join(errs...)
}

// scanTries bounds the artifacts of which a round is told nothing: then it is the
// template centre or its store that is away.
const scanTries = 3

// scanBytes asks for the bytes of the next artifacts, by id. Once all were asked
// for it rests for a while. One of which nothing can be told hides none behind
// it.
func (rp *Repairer) scanBytes(ctx context.Context, r *repairState) error {
	var list []template.Artifact
	err := rp.DB.View(ctx, func(tx *store.Tx) (err error) {
		list, err = templatedb.ArtifactsAfter(ctx, tx, r.artifact, repairLook, template.ArtifactReady)
		return err
	})
	if err != nil {
		return err
	}
	var errs []error
	for _, a := range list {
		err := rp.Verifier.checkBytes(ctx, a, false)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		r.artifact = a.ID
		if err != nil {
			if errs = append(errs, err); len(errs) == scanTries {
				return errors.Join(errs...)
			}
		}
	}
	if len(list) < repairLook {
		r.artifact, r.scan = "", time.Now().Add(rp.Timings.ScanInterval)
	}
	return errors.Join(errs...)
}

// heal has the templates of a lost artifact built again, or says on each why
// that cannot be done.
func (rp *Repairer) heal(ctx context.Context, a template.Artifact) error {
	var list []template.Definition
	due := map[template.ID]bool{}
	err := rp.DB.View(ctx, func(tx *store.Tx) (err error) {
		if list, err = templatedb.DefinitionsOf(ctx, tx, a.ID, repairLook); err != nil {
			return err
		}
		for _, d := range list {
			j, found, err := templatedb.LatestJob(ctx, tx, d.ID)
			if err != nil {
				return err
			}
			failed := found && j.Operation == template.OpRedo && j.State == template.JobFailed
			due[d.ID] = slices.Contains(repairable, d.State) && !(found && j.State.Active()) && (!failed || tx.Now.Sub(j.ChangedAt) > rp.Timings.RebuildRetryAfter)
		}
		return nil
	})
	errs := []error{err}
	for _, d := range list {
		if !due[d.ID] {
			continue
		}
		why := fault.New(fault.BytesLost, "template %s: master.heal_rebuild is off", d.ID)
		if rp.HealRebuild {
			var j template.Job
			if j, why = rp.Redo(ctx, cubeapi.RedoRequest{RequestID: id.New("heal-"), TemplateID: string(d.ID)}); why == nil {
				rp.Log.InfoContext(ctx, "lost bytes are built again", slog.String("template_id", string(d.ID)), slog.String("artifact_id", string(a.ID)), slog.String("job_id", string(j.ID)))
			}
		}
		if why != nil {
			errs = append(errs, rp.mourn(ctx, d.ID, a, why))
		}
	}
	return errors.Join(errs...)
}

// mourn says on a template that its bytes are lost. Hosts that hold them still
// serve it.
func (rp *Repairer) mourn(ctx context.Context, name template.ID, a template.Artifact, why error) error {
	if fault.Of(why).Class.Retry || errors.Is(why, fault.BuildInProgress) || errors.Is(why, fault.NoTemplateHosts) {
		return nil // it is tried again
	}
	words := httpapi.Clip(fmt.Sprintf("%s; hosts that hold them go on serving the template: %v", a.Error, why))
	return rp.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		d, err := templatedb.GetDefinition(ctx, tx, name)
		if errors.Is(err, fault.TemplateNotFound) {
			return nil
		}
		if err != nil || d.ArtifactID != a.ID || d.Error == words || !slices.Contains(repairable, d.State) {
			return err
		}
		on := map[template.State]template.Event{template.Ready: template.OnAllReady, template.PartiallyReady: template.OnSomeReady, template.Failed: template.OnNoneReady}[d.State]
		d.Error = words
		_, err = templatedb.MoveDefinition(ctx, tx, d, on)
		return err
	})
}
