package lifecycle

import (
	"context"
	"net/http"
	"strconv"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// alreadyDone begins the warning of an answer to a wish that was fulfilled
// before, for tools to look for.
const alreadyDone = "already done: "

func (svc *Service) servePause(w http.ResponseWriter, r *http.Request) {
	var req cubeapi.PauseRequest
	unknown, err := serve.ReadJSONWarn(r, httpapi.MaxBodyBytes, &req)
	if err == nil {
		req.SandboxID, err = spec.MergeAlias("sandbox_id", req.SandboxID, "sandboxID", req.SandboxID2)
	}
	svc.answerPause(w, r, req, unknown, err)
}

func (svc *Service) answerPause(w http.ResponseWriter, r *http.Request, req cubeapi.PauseRequest, unknown []string, err error) {
	var s sandbox.Sandbox
	var already bool
	if err == nil {
		err = spec.CheckSandboxID(req.SandboxID)
	}
	if err == nil {
		s, already, err = svc.pause(r.Context(), sandbox.ID(req.SandboxID), req.Memory)
	}
	said := httpapi.UnknownFieldWarnings(unknown)
	if already {
		said = append(said, alreadyDone+"the sandbox is paused")
	}
	answerSandbox(w, r, req.RequestID, s, err, said...)
}

// pause keeps a sandbox on its host and returns when it is kept. One that is
// on its way elsewhere is waited for; one that is paused is already. memory nil:
// with it, where the driver can.
func (svc *Service) pause(whole context.Context, id sandbox.ID, memory *bool) (s sandbox.Sandbox, already bool, err error) {
	ctx, cancel := context.WithTimeout(whole, svc.TransitionTimeout)
	defer cancel()
	for {
		if s, err = svc.atRest(ctx, id); err != nil {
			return s, false, err
		}
		switch s.State {
		case sandbox.Paused:
			return s, true, nil
		case sandbox.Running:
		default:
			return s, false, StateError(s)
		}
		var moved bool
		s, moved, err = svc.ask(ctx, id, sandbox.OnPauseAsked, func(tx *store.Tx, s *sandbox.Sandbox) error {
			s.Life.WithMemory = memory == nil || *memory
			s.Life.Wish = sandbox.Wish{Memory: memory != nil && *memory}
			return audit.Record(ctx, tx, audit.ActionSandboxPause, string(id), "memory", strconv.FormatBool(s.Life.WithMemory))
		})
		if err == nil && !moved {
			s, err = svc.fulfil(ctx, s, sandbox.Paused)
		}
		if err != nil || !moved {
			return s, false, err
		}
	}
}
