package access

import (
	"context"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

func (svc *Service) serveSignal(w http.ResponseWriter, r *http.Request) {
	var req client.ExecSignalRequest
	err := serve.ReadJSON(r, httpapi.MaxBodyBytes, &req)
	if err == nil && (req.Signal < 1 || req.Signal > lastSignal) {
		err = fault.New(fault.InvalidInput, "signal %d: must be 1 to %d", req.Signal, lastSignal)
	}
	if err == nil {
		err = svc.signal(r.Context(), req)
	}
	httpapi.Respond(w, r, req.RequestID, err)
}

func (svc *Service) signal(ctx context.Context, req client.ExecSignalRequest) error {
	client, s, err := svc.runningHost(ctx, req.SandboxID)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, signalTimeout)
	defer cancel()
	_, err = client.Signal(ctx, &hostpb.SignalRequest{SandboxId: req.SandboxID, Pid: req.PID, Signal: int32(req.Signal)}) //nolint:gosec // it was checked
	return hostconn.Error(ctx, err, s.HostID)
}

func (svc *Service) serveResize(w http.ResponseWriter, r *http.Request) {
	var req client.ExecResizeRequest
	err := serve.ReadJSON(r, httpapi.MaxBodyBytes, &req)
	if err == nil {
		err = checkTerminal(&req.Terminal)
	}
	if err == nil {
		err = svc.resize(r.Context(), req)
	}
	httpapi.Respond(w, r, req.RequestID, err)
}

func (svc *Service) resize(ctx context.Context, req client.ExecResizeRequest) error {
	client, s, err := svc.runningHost(ctx, req.SandboxID)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, signalTimeout)
	defer cancel()
	_, err = client.ResizeTerminal(ctx, &hostpb.ResizeTerminalRequest{SandboxId: req.SandboxID, Pid: req.PID, Terminal: terminalToProto(&req.Terminal)})
	return hostconn.Error(ctx, err, s.HostID)
}
