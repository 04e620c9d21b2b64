package access

import (
	"context"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

func (svc *Service) serveSignal(r *http.Request, req client.ExecSignalRequest) (resp client.Envelope, err error) {
	if req.Signal < 1 || req.Signal > lastSignal {
		return resp, fault.New(fault.InvalidInput, "signal %d: must be 1 to %d", req.Signal, lastSignal)
	}
	hostClient, s, release, err := svc.runningHost(r.Context(), req.SandboxID)
	if err != nil {
		return resp, err
	}
	defer release()
	ctx, cancel := context.WithTimeout(r.Context(), signalTimeout)
	defer cancel()
	// The signal's number was checked above.
	_, err = hostClient.Signal(ctx, &hostpb.SignalRequest{SandboxId: req.SandboxID, Pid: req.PID, Signal: int32(req.Signal)})
	return httpapi.OK(r, req.RequestID), hostconn.Error(ctx, err, s.HostID)
}

func (svc *Service) serveResize(r *http.Request, req client.ExecResizeRequest) (resp client.Envelope, err error) {
	if err := checkTerminal(&req.Terminal); err != nil {
		return resp, err
	}
	hostClient, s, release, err := svc.runningHost(r.Context(), req.SandboxID)
	if err != nil {
		return resp, err
	}
	defer release()
	ctx, cancel := context.WithTimeout(r.Context(), signalTimeout)
	defer cancel()
	_, err = hostClient.ResizeTerminal(ctx, &hostpb.ResizeTerminalRequest{
		SandboxId: req.SandboxID, Pid: req.PID, Terminal: terminalToProto(&req.Terminal),
	})
	return httpapi.OK(r, req.RequestID), hostconn.Error(ctx, err, s.HostID)
}
