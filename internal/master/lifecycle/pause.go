package lifecycle

import (
	"context"
	"net/http"
	"strconv"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// alreadyDone is the prefix of the warning for a request that had nothing to do. Clients match it.
const alreadyDone = "already done: "

func (svc *Service) servePause(r *http.Request, req client.PauseRequest) (resp client.SandboxResponse, err error) {
	id, err := parseSandboxID(req.SandboxID, req.LegacySandboxID)
	if err != nil {
		return resp, err
	}
	s, already, err := svc.pause(r.Context(), id, req.Memory)
	var stored *client.Durability
	var warnings []string
	if err == nil && req.Durable {
		stored, err = svc.Copies.Persist(r.Context(), s.Object())
	} else if already {
		warnings = append(warnings, alreadyDone+"the sandbox is paused")
	}
	if resp, err = svc.sandboxResponse(r, req.RequestID, s, err, warnings...); err == nil && req.Durable {
		resp.Sandbox.Durable = stored // This is the copy of this pause, even if a resume has followed.
	}
	return resp, err
}

// pause saves a sandbox on its host and returns when it is paused. It first waits for any
// transition in progress. If memory is nil, the memory is saved if the driver supports that.
func (svc *Service) pause(parent context.Context, id sandbox.ID, memory *bool) (s sandbox.Sandbox, already bool, err error) {
	ctx, cancel := context.WithTimeout(parent, svc.TransitionTimeout)
	defer cancel()
	for {
		if s, err = svc.awaitStable(ctx, id); err != nil {
			return s, false, err
		}
		switch s.State {
		case sandbox.Paused:
			already = !s.Idle() && !s.Moving()
			// The idle pause has saved the memory. Only a wake-up and a new pause can leave it out.
			if s.Idle() && memory != nil && !*memory {
				r := resumer{svc: svc, id: id, call: sandbox.Call{Purpose: sandbox.ForChange}}
				err = r.run(ctx)
				s = r.row
			} else if s.MayResumeUnasked() {
				s, err = svc.stayPaused(ctx, id)
			}
			if err != nil || s.State == sandbox.Paused {
				return s, already, err
			}
			continue
		case sandbox.Running:
		default:
			return s, false, StateError(s)
		}
		var raced bool
		s, raced, err = svc.requestTransition(ctx, id, sandbox.OnPauseRequested, func(tx *store.Tx, s *sandbox.Sandbox) error {
			s.Lifecycle.WithMemory = memory == nil || *memory
			s.BeginPause(sandbox.CauseRequest, memory != nil && *memory, tx.Now)
			return audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxPause,
				string(id), "memory", strconv.FormatBool(s.Lifecycle.WithMemory))
		})
		if err == nil && !raced {
			s, err = svc.awaitTransition(ctx, s, sandbox.Paused)
		}
		if err != nil || !raced {
			return s, false, err
		}
	}
}

// stayPaused turns a pause that could end by itself, such as an idle pause, into one that the user has requested. If
// the returned sandbox is not paused, it has woken meanwhile, and the caller must pause it.
func (svc *Service) stayPaused(ctx context.Context, id sandbox.ID) (s sandbox.Sandbox, err error) {
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if s, err = sandboxdb.GetSandbox(ctx, tx, id); err != nil || s.State != sandbox.Paused || !s.MayResumeUnasked() {
			return err
		}
		if s, err = sandboxdb.StayPaused(ctx, tx, s, sandbox.CauseRequest); err != nil {
			return err
		}
		return audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxPause,
			string(id), "memory", strconv.FormatBool(s.Lifecycle.WithMemory))
	})
	return s, err
}
