package guest

import (
	"context"
	"encoding/base64"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/commandlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

// StartTag is the tag of the template's start command.
const StartTag = "start"

const (
	defaultKeepalive = 90 * time.Second // unless the request sets Keepalive-Ping-Interval
	maxSignal        = 64
)

// processAPI implements the process.Process service of the envd protocol.
type processAPI struct{ g *Guest }

var _ envdpb.ProcessHandler = (*processAPI)(nil)

// StartCommand runs the template's start command in the background as the default user. Clients that
// connect to StartTag get its recent output, or the reason why it failed to start.
func (g *Guest) StartCommand(command []string) {
	tag := StartTag
	l := launchSpec{config: &envdpb.ProcessConfig{Cmd: command[0], Args: command[1:]}, tag: &tag, retainOutput: true}
	user, err := g.lookupUser("")
	if err == nil {
		l.user = user
		_, err = g.start(l, nil)
	}
	if err == nil {
		return
	}
	g.log.Error("start command failed", slog.String("error", err.Error()))
	p := &process{config: l.config, tag: &tag, ring: &ring{}, ended: make(chan struct{})}
	p.end = &envdpb.ProcessEvent_EndEvent{ExitCode: 127, Status: "not started", Error: proto.String(err.Error())}
	close(p.ended)
	g.table.retire(p)
}

func (a *processAPI) List(context.Context, *connect.Request[envdpb.ListRequest]) (*connect.Response[envdpb.ListResponse], error) {
	resp := &envdpb.ListResponse{}
	for _, p := range a.g.table.list() {
		resp.Processes = append(resp.Processes, &envdpb.ProcessInfo{Config: p.config, Pid: p.pid(), Tag: p.tag})
	}
	return connect.NewResponse(resp), nil
}

// Start runs a process and streams its events. The call's deadline kills the process, but a disconnect
// leaves it running.
func (a *processAPI) Start(ctx context.Context, r *connect.Request[envdpb.StartRequest], stream *connect.ServerStream[envdpb.StartResponse]) error {
	name := basicUser(r.Header())
	if name == "" && r.Msg.GetTag() == StartTag {
		name = a.g.settings.current().user
	}
	user, err := a.g.lookupUser(name)
	if err != nil {
		return err
	}
	if r.Msg.GetProcess() == nil {
		return badInput("the request specifies no process")
	}
	sub, stop := newSubscriber()
	defer stop()
	m := r.Msg
	a.g.prepareSSH(m.GetProcess())
	l := launchSpec{config: m.GetProcess(), user: user, pty: m.GetPty(), tag: m.Tag, stdin: m.Stdin == nil || m.GetStdin()}
	l.e2b = r.Header().Get(commandlink.HeaderNative) == "" && !l.isStart()
	l.detached = r.Header().Get(commandlink.HeaderDetached) != ""
	p, err := a.g.start(l, sub)
	if err != nil {
		return err
	}
	defer p.unsubscribe(sub)
	if p.in != nil && servesSSH(p.config) {
		defer p.in.close() // ends the connection's sessions in a resumed or cloned sandbox, too
	}
	if at, ok := ctx.Deadline(); ok {
		a.g.killAt(p, at)
	}
	return relay(ctx, p, sub, nil, keepaliveInterval(r.Header()), func(e *envdpb.ProcessEvent) error {
		return stream.Send(&envdpb.StartResponse{Event: e})
	})
}

// Connect streams the events of an existing process.
func (a *processAPI) Connect(ctx context.Context, r *connect.Request[envdpb.ConnectRequest], stream *connect.ServerStream[envdpb.ConnectResponse]) error {
	p, err := a.g.table.find(r.Msg.GetProcess(), true)
	if err != nil {
		return err
	}
	sub, stop := newSubscriber()
	defer stop()
	backlog := p.subscribe(sub)
	defer p.unsubscribe(sub)
	return relay(ctx, p, sub, backlog, keepaliveInterval(r.Header()), func(e *envdpb.ProcessEvent) error {
		return stream.Send(&envdpb.ConnectResponse{Event: e})
	})
}

// newSubscriber returns a subscriber and a function to call when it stops receiving, so that it does not
// block the process.
func newSubscriber() (sub *subscriber, stop func()) {
	gone := make(chan struct{})
	return &subscriber{events: make(chan *envdpb.ProcessEvent), gone: gone}, func() { close(gone) }
}

// relay sends the start event, the backlog, live output and finally the end event.
func relay(ctx context.Context, p *process, sub *subscriber, backlog []*envdpb.ProcessEvent, period time.Duration, send func(*envdpb.ProcessEvent) error) error {
	if err := send(&envdpb.ProcessEvent{Event: &envdpb.ProcessEvent_Start{Start: &envdpb.ProcessEvent_StartEvent{Pid: p.pid()}}}); err != nil {
		return err
	}
	for _, e := range backlog {
		if err := send(e); err != nil {
			return err
		}
	}
	idle := time.NewTimer(period)
	defer idle.Stop()
	for {
		var e *envdpb.ProcessEvent
		select {
		case e = <-sub.events:
		case <-idle.C:
			e = &envdpb.ProcessEvent{Event: &envdpb.ProcessEvent_Keepalive{Keepalive: &envdpb.ProcessEvent_KeepAlive{}}}
		case <-p.ended:
			return send(p.endEvent())
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err := send(e); err != nil {
			return err
		}
		idle.Reset(period)
	}
}

// keepaliveInterval returns the interval that the client requested in seconds, or the default.
func keepaliveInterval(h http.Header) time.Duration {
	n, err := strconv.Atoi(h.Get("Keepalive-Ping-Interval"))
	if err != nil || n < 1 || n > 3600 {
		return defaultKeepalive
	}
	return time.Duration(n) * time.Second
}

func (a *processAPI) Update(_ context.Context, r *connect.Request[envdpb.UpdateRequest]) (*connect.Response[envdpb.UpdateResponse], error) {
	p, err := a.g.table.find(r.Msg.GetProcess(), false)
	if err != nil {
		return nil, err
	}
	if size := r.Msg.GetPty().GetSize(); size != nil {
		if p.in == nil || !p.in.terminal {
			return nil, noTerminal(p)
		}
		if err := resize(p.in.file, size); err != nil {
			return nil, inputError(p, err)
		}
	}
	return connect.NewResponse(&envdpb.UpdateResponse{}), nil
}

func noTerminal(p *process) error {
	return apiErrorf(connect.CodeFailedPrecondition, fault.StateConflict, "process %d has no terminal", p.pid())
}

func (a *processAPI) SendInput(ctx context.Context, r *connect.Request[envdpb.SendInputRequest]) (*connect.Response[envdpb.SendInputResponse], error) {
	p, err := a.g.table.find(r.Msg.GetProcess(), false)
	if err == nil {
		err = p.write(ctx, r.Msg.GetInput())
	}
	return connect.NewResponse(&envdpb.SendInputResponse{}), err
}

func (a *processAPI) StreamInput(ctx context.Context, stream *connect.ClientStream[envdpb.StreamInputRequest]) (*connect.Response[envdpb.StreamInputResponse], error) {
	var p *process
	for stream.Receive() {
		var err error
		switch e := stream.Msg().GetEvent().(type) {
		case *envdpb.StreamInputRequest_Start:
			p, err = a.g.table.find(e.Start.GetProcess(), false)
		case *envdpb.StreamInputRequest_Data:
			if p == nil {
				return nil, badInput("received data before the start message")
			}
			err = p.write(ctx, e.Data.GetInput())
		}
		if err != nil {
			return nil, err
		}
	}
	return connect.NewResponse(&envdpb.StreamInputResponse{}), stream.Err()
}

// write sends input to the process. A terminal accepts both stdin and PTY input.
func (p *process) write(ctx context.Context, in *envdpb.ProcessInput) error {
	data := in.GetStdin()
	if typed, ok := in.GetInput().(*envdpb.ProcessInput_Pty); ok {
		data = typed.Pty
		if p.in != nil && !p.in.terminal {
			return noTerminal(p)
		}
	}
	if p.in == nil {
		return apiErrorf(connect.CodeFailedPrecondition, fault.StateConflict, "process %d was started without standard input", p.pid())
	}
	return inputError(p, p.in.write(ctx, data))
}

func inputError(p *process, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, os.ErrClosed), errors.Is(err, syscall.EPIPE), errors.Is(err, syscall.EIO):
		return apiErrorf(connect.CodeFailedPrecondition, fault.StateConflict, "standard input of process %d is closed", p.pid())
	}
	return err
}

func (a *processAPI) SendSignal(_ context.Context, r *connect.Request[envdpb.SendSignalRequest]) (*connect.Response[envdpb.SendSignalResponse], error) {
	p, err := a.g.table.find(r.Msg.GetProcess(), false)
	if err != nil {
		return nil, err
	}
	number := r.Msg.GetSignal()
	if number < 1 || number > maxSignal {
		return nil, badInput("%d is not a signal", number)
	}
	switch err := a.g.reaper.signal(p.child, syscall.Signal(number)); {
	case errors.Is(err, syscall.ESRCH):
		return nil, apiErrorf(connect.CodeNotFound, fault.NotFound, "process with pid %d not found", p.pid())
	case err != nil:
		return nil, apiErrorf(connect.CodeInternal, fault.RuntimeFailed, "signal process %d: %s", p.pid(), err.Error())
	}
	return connect.NewResponse(&envdpb.SendSignalResponse{}), nil
}

// CloseStdin closes the standard input of a process. It is idempotent.
func (a *processAPI) CloseStdin(_ context.Context, r *connect.Request[envdpb.CloseStdinRequest]) (*connect.Response[envdpb.CloseStdinResponse], error) {
	p, err := a.g.table.find(r.Msg.GetProcess(), false)
	switch {
	case err != nil:
		return nil, err
	case p.in == nil:
		return nil, apiErrorf(connect.CodeFailedPrecondition, fault.StateConflict, "process %d was started without standard input", p.pid())
	case p.in.terminal:
		return nil, apiErrorf(connect.CodeFailedPrecondition, fault.StateConflict, "a terminal's input cannot be closed: send Ctrl-D")
	}
	p.in.close()
	return connect.NewResponse(&envdpb.CloseStdinResponse{}), nil
}

// basicUser returns the user in a Basic Authorization header. The password is ignored.
func basicUser(h http.Header) string {
	given, ok := strings.CutPrefix(h.Get("Authorization"), "Basic ")
	if !ok {
		return ""
	}
	raw, err := base64.StdEncoding.DecodeString(given)
	if err != nil {
		return ""
	}
	// Split at the last colon, because the name may be user:group.
	name := string(raw)
	if i := strings.LastIndexByte(name, ':'); i >= 0 {
		name = name[:i]
	}
	return name
}
