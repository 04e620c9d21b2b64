package create

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

func (svc *Service) serveCreate(w http.ResponseWriter, r *http.Request) {
	began := time.Now()
	var req cubeapi.SandboxCreateRequest
	unknown, err := serve.ReadJSONWarn(r, httpapi.MaxBodyBytes, &req)
	var s sandbox.Sandbox
	var made *hostpb.Sandbox
	var f host.Facts
	var who tenant
	if err == nil {
		who, err = tenantOf(r, &req)
	}
	if err == nil {
		s, f, made, err = svc.create(r.Context(), who, req)
	}
	svc.createEnded(began, err)
	if err != nil {
		refuseCreate(w, r, err)
		return
	}
	ext := map[string]string{"cube-e2e": fmt.Sprintf("%.1f", time.Since(began).Seconds()*1000)}
	for step, us := range made.GetStepUs() {
		ext["step-"+step] = fmt.Sprintf("%.1f", float64(us)/1000)
	}
	shown := lifecycle.ViewWithTokens(s)
	answer := cubeapi.SandboxAnswer{Envelope: cubeapi.OK(httpapi.ResponseID(r, req.RequestID)), SandboxID: string(s.ID), SandboxIP: s.IP, HostID: string(s.HostID), HostIP: f.IP, ExtInfo: ext, Sandbox: &shown}
	answer.Warnings = httpapi.UnknownFieldWarnings(unknown)
	serve.WriteJSON(w, http.StatusOK, answer)
}

func (svc *Service) createEnded(began time.Time, err error) {
	outcome := "success"
	if err != nil {
		outcome = fault.Of(err).Name
	}
	svc.duration.WithLabelValues(outcome).Observe(time.Since(began).Seconds())
}

// refuseCreate tells why there is no sandbox; of one that found no host, also
// what kept which hosts out.
func refuseCreate(w http.ResponseWriter, r *http.Request, err error) {
	var u *unplaced
	if errors.As(err, &u) {
		serve.WriteErrorWith(w, r, err, u.show())
		return
	}
	serve.WriteError(w, r, err)
}

// create is the whole transaction: row, choice, host, row. Whatever fails
// after a host was called is undone by an outbox message, whether or not the
// caller is still there.
func (svc *Service) create(whole context.Context, who tenant, req cubeapi.SandboxCreateRequest) (sandbox.Sandbox, host.Facts, *hostpb.Sandbox, error) {
	ctx, cancel := context.WithTimeout(whole, svc.CreateTimeout)
	defer cancel()
	if err := checkCreate(&req); err != nil {
		return sandbox.Sandbox{}, host.Facts{}, nil, err
	}
	leave, err := svc.Placer.Admit(ctx, who.name, kindOf(req))
	if err != nil {
		return sandbox.Sandbox{}, host.Facts{}, nil, inTime(ctx, svc.CreateTimeout, err)
	}
	leave = sync.OnceFunc(leave)
	defer leave()
	p, err := svc.begin(ctx, req)
	if err == nil && p.again {
		leave() // it only waits: another makes it
		// Who makes it may have a program with a time of its own. One that has ended is
		// swept: this is but a bound.
		limit := svc.CreateTimeout + sandbox.MaxProbeTime
		longer, done := context.WithTimeout(whole, limit)
		defer done()
		for err == nil && p.again {
			row, f, late := svc.follow(longer, p.row.ID)
			if late == nil || !failedCreate(row) {
				return row, f, nil, inTime(longer, limit, late)
			}
			// The try that was followed failed: it is our turn.
			if leave, err = svc.Placer.Admit(longer, who.name, kindOf(req)); err != nil {
				break
			}
			leave = sync.OnceFunc(leave)
			defer leave()
			if p, err = svc.begin(longer, req); p.again {
				leave()
			}
		}
		if err != nil {
			return p.row, host.Facts{}, nil, inTime(longer, limit, err)
		}
	}
	limit := svc.CreateTimeout + p.probe.Limit() // its program has its own time
	if err != nil {
		return p.row, host.Facts{}, nil, inTime(ctx, limit, err)
	}
	ctx, cancel = context.WithTimeout(whole, limit)
	defer cancel()
	defer svc.keepMaking(ctx, p.row.ID)()
	if err := svc.Failpoint("master.create.after_row"); err != nil {
		return p.row, host.Facts{}, nil, err
	}
	p.who = who.name
	f, made, err := svc.place(ctx, p)
	if err == nil {
		if err := svc.Failpoint("master.create.after_host"); err != nil {
			return p.row, f, nil, err
		}
		p.row.IP, p.row.Life.Driver = made.GetSandbox().GetIp(), made.GetSandbox().GetDriver()
		err = svc.started(ctx, &p.row)
	}
	if err != nil {
		svc.abandon(ctx, p, err)
		return p.row, f, nil, inTime(ctx, limit, err)
	}
	svc.Fleet.Confirm(p.row.ID, f.ID, p.row.ChangedAt, made.GetTruth())
	return p.row, f, made.GetSandbox(), nil
}

// keepMaking shows that sandboxes are being made until the returned function is
// called: a row that nobody touches is one whose master has ended. Most creates
// are over before the first time.
func (svc *Service) keepMaking(ctx context.Context, ids ...sandbox.ID) (stop func()) {
	// A create whose time is up still has to write how it ended.
	return background.Every(context.WithoutCancel(ctx), svc.Timings.Heartbeat, func(ctx context.Context) {
		bounded, cancel := context.WithTimeout(ctx, svc.Timings.LostAfter)
		defer cancel()
		err := svc.DB.Update(bounded, func(tx *store.Tx) error {
			for _, id := range ids {
				if err := sandboxdb.TouchSandbox(bounded, tx, id); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil && ctx.Err() == nil {
			svc.Log.WarnContext(ctx, "sandbox not touched", slog.String("sandbox_id", string(ids[0])), slog.String("error", err.Error()))
		}
	})
}

// inTime words what went wrong because the time of a create was up.
func inTime(ctx context.Context, limit time.Duration, err error) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fault.Wrap(fault.Deadline, err, "create within %s", limit)
	}
	return err
}

// started notes that a sandbox runs. Somebody who was faster has deleted it.
func (svc *Service) started(ctx context.Context, s *sandbox.Sandbox) error {
	var next sandbox.Sandbox
	err := svc.DB.Update(ctx, func(tx *store.Tx) (err error) {
		if next, err = sandboxdb.MoveSandbox(ctx, tx, *s, sandbox.OnStarted); err != nil {
			return err
		}
		return svc.Routing.Enqueue(ctx, tx, s.ID)
	})
	if err != nil {
		return changed(err, s.ID)
	}
	*s = next
	svc.Outbox.Notify(outbox.TopicRoute)
	return nil
}

func changed(err error, id sandbox.ID) error {
	if errors.Is(err, fault.VersionConflict) {
		return fault.New(fault.SandboxNotReady, "sandbox %s was deleted while it was made", id)
	}
	return err
}

// abandon ends a sandbox whose create failed. On a context of its own: the
// caller may have gone, and nothing may be left of it. A host that was called
// is told in every case, also when a delete was faster: that delete may have
// reached the host before the create did.
func (svc *Service) abandon(ctx context.Context, p *plan, why error) {
	s := p.row
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), hostconn.CallTimeout)
	defer cancel()
	svc.Fleet.Ledger.Release(s.ID)
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return svc.abandonIn(ctx, tx, p, why) })
	if err != nil {
		svc.Log.ErrorContext(ctx, "failed create not undone; a sweep will try again", slog.String("sandbox_id", string(s.ID)), slog.String("error", err.Error()))
		return
	}
	svc.Outbox.Notify(outbox.TopicSandboxDelete)
}

func (svc *Service) abandonIn(ctx context.Context, tx *store.Tx, p *plan, why error) error {
	s := p.row
	before, err := sandboxdb.GetSandbox(ctx, tx, s.ID)
	if err != nil {
		return err
	}
	if before.State == sandbox.Terminating || before.State == sandbox.Terminated {
		if s.HostID == "" {
			return nil
		}
		return lifecycle.EnqueueRemoval(ctx, tx, lifecycle.Removal{SandboxID: s.ID, HostID: s.HostID, Reason: lifecycle.ReasonRequest}, 0)
	}
	if p.missed != nil {
		if err := placement.RecordChoice(ctx, tx, *p.missed); err != nil {
			return err
		}
	}
	_, err = svc.Lifecycle.TerminateTx(ctx, tx, s.ID, lifecycle.ReasonFailedPrefix+why.Error(), 0)
	return err
}
