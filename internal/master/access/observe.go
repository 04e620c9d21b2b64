package access

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

func (svc *Service) serveCommands(r *http.Request) (client.CommandsResponse, error) {
	resp := client.CommandsResponse{Envelope: httpapi.OK(r, ""), Data: []client.CommandInfo{}}
	id := r.URL.Query().Get("sandbox_id")
	err := svc.callHost(r.Context(), id, queryTimeout, func(ctx context.Context, host hostpb.HostServiceClient, _ sandbox.Sandbox) error {
		list, err := host.ListCommands(ctx, &hostpb.ListCommandsRequest{SandboxId: id})
		for _, c := range list.GetCommands() {
			resp.Data = append(resp.Data, client.CommandInfo{
				PID: c.GetPid(), Command: c.GetCommand(), Cwd: c.GetCwd(), Exit: execExit(c.GetExit()),
			})
		}
		return err
	})
	return resp, err
}

// serveWatch follows a command over a WebSocket. The output is kept in the guest, so a watcher can
// continue through any master.
func (svc *Service) serveWatch(w http.ResponseWriter, r *http.Request) error {
	request, err := parseWatch(r.URL.Query())
	if err != nil {
		return err
	}
	return svc.serveSocket(w, r, request.GetSandboxId(), func(s *socket) error {
		c := &socketCommand{socket: s, svc: svc}
		defer c.handOffAtStop()()
		go c.handle(func(m message) error {
			if m.HangUp {
				return errDisconnected
			}
			if m.Start != nil || len(hostRequests(m)) > 0 {
				return fault.New(fault.InvalidInput, "a watcher sends only keepalives and hang_up")
			}
			return nil
		})
		done, err := c.useSandbox(request.GetSandboxId())
		if err != nil {
			return c.classify(err)
		}
		defer done()
		return c.classify(c.watch(request))
	})
}

func parseWatch(q url.Values) (*hostpb.WatchCommandRequest, error) {
	pid, err := strconv.ParseUint(q.Get("pid"), 10, 32)
	if err != nil || pid == 0 {
		return nil, fault.New(fault.InvalidInput, "pid %.20q: must be the process ID of a command", q.Get("pid"))
	}
	offset, err := parseOffset(q)
	return &hostpb.WatchCommandRequest{SandboxId: q.Get("sandbox_id"), Pid: uint32(pid), Offset: offset}, err
}

// watch relays a command's output and its exit status.
func (c *socketCommand) watch(request *hostpb.WatchCommandRequest) error {
	stream, err := c.host.WatchCommand(c.ctx, request)
	if err != nil {
		return execFault(c.ctx, err, c.sandbox.HostID)
	}
	for !c.exited {
		e, err := stream.Recv()
		if err != nil {
			return execFault(c.ctx, err, c.sandbox.HostID)
		}
		switch position := e.GetAttached(); {
		case position != nil:
			if !c.ready {
				c.svc.Audit.RecordAccess(audit.For(c.ctx, c.sandbox.Tenant), audit.ActionSandboxWatch,
					request.GetSandboxId(), "pid", strconv.Itoa(int(request.GetPid())))
			}
			c.ready = true
			err = c.Send(client.StreamMessage{Ready: &client.StreamReady{PID: request.GetPid(), Offset: position.GetOffset()}})
		case !c.ready:
			return fault.New(fault.RuntimeFailed, "the guest of sandbox %s did not say where the command's output begins", c.sandbox.ID)
		default:
			err = c.relay(e)
		}
		if err != nil {
			return errDisconnected
		}
	}
	return nil
}
