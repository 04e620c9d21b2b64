package lifecycle

import (
	"context"
	"errors"
	"net/http"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

func (svc *Service) serveResume(w http.ResponseWriter, r *http.Request) {
	var req cubeapi.ResumeRequest
	unknown, err := serve.ReadJSONWarn(r, httpapi.MaxBodyBytes, &req)
	if err == nil {
		req.SandboxID, err = spec.MergeAlias("sandbox_id", req.SandboxID, "sandboxID", req.SandboxID2)
	}
	svc.answerResume(w, r, req, unknown, err)
}

func (svc *Service) answerResume(w http.ResponseWriter, r *http.Request, req cubeapi.ResumeRequest, unknown []string, err error) {
	if err == nil {
		err = spec.CheckSandboxID(req.SandboxID)
	}
	if err == nil {
		err = spec.CheckTimeout(req.Timeout)
	}
	if err == nil && req.Reason != "" && req.Reason != cubeapi.ReasonTraffic {
		err = fault.New(fault.InvalidInput, "reason %.64q: %s, or none", req.Reason, cubeapi.ReasonTraffic)
	}
	var s sandbox.Sandbox
	var already bool
	if err == nil {
		s, already, err = svc.Resume(r.Context(), req)
	}
	said := httpapi.UnknownFieldWarnings(unknown)
	if already {
		said = append(said, alreadyDone+"the sandbox runs")
	}
	answerSandbox(w, r, req.RequestID, s, err, said...)
}

// Resume brings a sandbox back on the host that keeps it, and returns when it is
// usable. One that is being paused is waited for; one that runs does so already.
// Traffic wakes only those that are to be woken by it.
func (svc *Service) Resume(whole context.Context, req cubeapi.ResumeRequest) (s sandbox.Sandbox, already bool, err error) {
	id, timeout, traffic := sandbox.ID(req.SandboxID), req.Timeout, req.Reason == cubeapi.ReasonTraffic
	ctx, cancel := context.WithTimeout(whole, svc.TransitionTimeout)
	defer cancel()
	for {
		if s, err = svc.atRest(ctx, id); err != nil {
			return s, false, err
		}
		switch s.State {
		case sandbox.Running:
			if timeout != nil {
				s, err = svc.extend(ctx, id, *timeout)
			}
			return s, true, err
		case sandbox.Paused:
		default:
			return s, false, StateError(s)
		}
		var moved bool
		s, moved, err = svc.ask(ctx, id, sandbox.OnWakeAsked, func(tx *store.Tx, s *sandbox.Sandbox) (err error) {
			by := ReasonRequest
			if traffic {
				if by = cubeapi.ReasonTraffic; !s.Life.AutoResume {
					return fault.New(fault.SandboxNotReady, "sandbox %s is paused, and traffic does not wake it: it has no auto_resume", id)
				}
			}
			if timeout != nil {
				s.Life.Timeout = spec.Timeout(*timeout)
				if *s, err = sandboxdb.SetTimeout(ctx, tx, *s); err != nil {
					return err
				}
			}
			detail := []string{"by", by}
			if s.Life.Wish.FilesOnly = req.FilesOnly; req.FilesOnly {
				detail = append(detail, "files_only", "true")
			}
			return audit.Record(ctx, tx, audit.ActionSandboxResume, string(id), detail...)
		})
		if err == nil && !moved {
			s, err = svc.fulfil(ctx, s, sandbox.Running)
		}
		if err != nil || !moved {
			return s, false, noRoomThere(s, err)
		}
	}
}

// noRoomThere words the refusal of the one host that could bring a sandbox back
// as a create's is that found none.
func noRoomThere(s sandbox.Sandbox, err error) error {
	if !errors.Is(err, fault.HostFull) {
		return err
	}
	return &fault.Error{Code: fault.NoCapacity, Message: "sandbox " + string(s.ID) + " is kept by host " + string(s.HostID) + ", which has no room now", Cause: err, Remedy: "delete or pause sandboxes of that host, or try again later; the sandbox is kept as before"}
}
