package access

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	defaultExecTimeout = time.Minute
	maxExecTimeout     = 24 * time.Hour
	maxExecBody        = 64 << 20
	chunkSize          = 64 << 10
	lastSignal         = 64
	signalTimeout      = 10 * time.Second
	// lingerTime is how long input is still accepted after a command exits.
	lingerTime        = time.Second
	keepaliveInterval = 15 * time.Second
	// headerBuffering tells nginx to pass on a response as it arrives.
	headerBuffering = "X-Accel-Buffering"
)

// serveExec runs a command and streams its events as JSON lines. An error before the first line
// sets the HTTP status; a later one is sent as a line.
func (svc *Service) serveExec(w http.ResponseWriter, r *http.Request) error {
	c, err := readExec(r)
	if err == nil {
		err = checkExec(c.ExecRequest)
	}
	if err != nil {
		return err
	}
	release, err := svc.awaitInputMemory(r.Context(), c.SandboxID, c.ExecRequest)
	c.release()
	if err != nil {
		return err
	}
	hostClient, s, done, err := svc.use(r.Context(), c.SandboxID) // A wake-up does not count toward the timeout.
	release()
	if err != nil {
		return err
	}
	defer done()
	ctx, cancel := context.WithTimeout(r.Context(), c.timeout())
	defer cancel()
	if err := svc.exec(ctx, w, r, c, hostClient, s); err != nil {
		return cmp.Or(c.timedOut(ctx), err)
	}
	return nil
}

// command is an exec request with its input.
type command struct {
	client.ExecRequest
	input   io.Reader // nil for no input
	live    bool      // the input is streamed while the command runs
	release func()    // returns the memory in which the body was read
}

func (c command) timeout() time.Duration {
	if c.TimeoutMS > 0 {
		return time.Duration(c.TimeoutMS) * time.Millisecond
	}
	return defaultExecTimeout
}

// deadlineSkew is how much earlier than the master the host or the guest may see a
// call's deadline pass: it travels as a duration, rounded down to milliseconds.
const deadlineSkew = 5 * time.Millisecond

// timedOut returns the error for the caller's own timeout if the deadline of ctx has
// come. The master, the host and the guest all enforce that deadline, and each
// ends the stream in a different way, so the clock decides and not the error.
func (c command) timedOut(ctx context.Context) error {
	if deadline, ok := ctx.Deadline(); c.Detach || !ok || time.Until(deadline) > deadlineSkew {
		return nil
	}
	return timeoutError(c.timeout())
}

func timeoutError(timeout time.Duration) error {
	return &fault.Error{
		Code: fault.DeadlineExceeded, Message: "the command timed out after " + timeout.String(),
		Cause:  errors.New("it ran longer than the exec's timeout and was killed"),
		Remedy: "raise the timeout with --timeout (timeout_ms in the API), or start the command with `paddock sandbox exec --detach`",
	}
}

func readExec(r *http.Request) (c command, err error) {
	if r.Header.Get("Content-Type") != roleapi.ContentExecInput {
		c.release, err = httpapi.Strict.UpTo(maxExecBody).ReadCall(r, &c.ExecRequest)
		if len(c.Stdin) > 0 {
			c.input = bytes.NewReader(c.Stdin)
		}
		return c, err
	}
	counted := httpapi.NewCallBody(r, roleapi.MaxExecLine)
	body := bufio.NewReaderSize(counted, chunkSize)
	line, err := readLine(body, roleapi.MaxExecLine)
	if err != nil {
		return c, counted.Cause(err)
	}
	if err := httpapi.Unmarshal(line, &c.ExecRequest); err != nil {
		return c, fmt.Errorf("first line: %w", err)
	}
	if len(c.Stdin) > 0 {
		return c, fault.New(fault.InvalidInput, "send stdin after the first line, not in it")
	}
	if c.Detach {
		return c, fault.New(fault.InvalidInput, "detach: a detached command cannot have input")
	}
	counted.Keep(c.ExecRequest)
	c.input = body
	c.live = true
	c.release = counted.Release
	return c, nil
}

func readLine(r *bufio.Reader, limit int) ([]byte, error) {
	var line bytes.Buffer // A buffer doubles its size, which leaves less garbage than append.
	for {
		part, err := r.ReadSlice('\n')
		line.Write(part)
		switch {
		case line.Len() > limit:
			return nil, fault.New(fault.InvalidInput, "the first line exceeds %d bytes", limit)
		case err == nil:
			return line.Bytes(), nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, fault.Wrap(fault.InvalidInput, err, "the body has no complete first line")
		}
	}
}

func checkExec(r client.ExecRequest) error {
	switch {
	case len(r.Command) == 0 || r.Command[0] == "":
		return fault.New(fault.InvalidInput, "command is missing")
	case r.TimeoutMS < 0 || r.TimeoutMS > maxExecTimeout.Milliseconds():
		return fault.New(fault.InvalidInput, "timeout_ms %d: must be 0 to %d", r.TimeoutMS, maxExecTimeout.Milliseconds())
	case r.Detach && (len(r.Stdin) > 0 || r.Terminal != nil):
		return fault.New(fault.InvalidInput, "detach: a detached command cannot have stdin or a terminal")
	}
	if n := programSize(r); n > maxProgram {
		return fault.New(fault.InvalidInput, "command, envs, cwd and user take %d bytes; the limit is %d", n, maxProgram)
	}
	return checkTerminal(r.Terminal)
}

// maxProgram exceeds the kernel's default limit for exec, and fits in one message to a host.
const maxProgram = 3 << 20

// programSize counts as the kernel does: each string with its terminator and its pointer.
func programSize(r client.ExecRequest) int {
	const overhead = 1 + 8
	n := len(r.Cwd) + len(r.User)
	for _, arg := range r.Command {
		n += len(arg) + overhead
	}
	for name, value := range r.Envs {
		n += len(name) + len("=") + len(value) + overhead
	}
	return n
}

const terminalMax = 10_000

func checkTerminal(t *client.TerminalSize) error {
	if t != nil && (t.Columns == 0 || t.Rows == 0 || t.Columns > terminalMax || t.Rows > terminalMax) {
		return fault.New(fault.InvalidInput, "terminal of %d columns and %d rows: each must be 1 to %d", t.Columns, t.Rows, terminalMax)
	}
	return nil
}

func terminalToProto(t *client.TerminalSize) *hostpb.TerminalSize {
	if t == nil {
		return nil
	}
	return &hostpb.TerminalSize{Columns: t.Columns, Rows: t.Rows}
}

// exec runs a command. An error means that nothing was sent to w yet.
func (svc *Service) exec(
	ctx context.Context, w http.ResponseWriter, r *http.Request, c command, hostClient hostpb.HostServiceClient, s sandbox.Sandbox,
) error {
	id := s.HostID
	svc.auditExec(ctx, s, c)
	ctx, cancel := context.WithCancel(ctx)
	stream, err := hostClient.Exec(ctx)
	if err != nil {
		cancel()
		return hostconn.Error(ctx, err, id)
	}
	serve.AllowIdle(r)
	fed := make(chan struct{})
	go func() { // c.end waits for this goroutine.
		defer close(fed)
		if !sendInput(stream, c) {
			cancel() // The client disconnected.
		}
	}()
	began := false
	defer func() { c.end(w, fed, began) }()
	defer cancel()
	e, err := stream.Recv()
	if err != nil {
		return execFault(ctx, err, id)
	}
	began = true
	pid := e.GetStarted().GetPid()
	defer func() {
		if e.GetExited() == nil && !c.Detach && errors.Is(context.Cause(ctx), fault.Unauthenticated) {
			kill(ctx, hostClient, c.SandboxID, pid)
		}
	}()
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set(headerBuffering, "no")
	send, stop := keepOpen(ctx, w)
	defer stop()
	for {
		event := execEvent(e)
		if send(event) != nil || event.Exit != nil {
			return nil // The client disconnected, or the command exited.
		}
		if e, err = stream.Recv(); e.GetExited().GetSignalNumber() == int32(syscall.SIGKILL) {
			err = c.timedOut(ctx) // The guest kills the command at the deadline.
		}
		if err != nil {
			if c.Detach && errors.Is(err, io.EOF) {
				return nil // A detached command sends no more events.
			}
			d := fault.DetailOf(cmp.Or(c.timedOut(ctx), execFault(ctx, err, id)))
			_ = send(client.ExecEvent{Error: (*client.ErrorDetail)(&d)}) // The client may have disconnected.
			return nil
		}
	}
}

// auditExec records only the program, because arguments and variables often contain secrets.
func (svc *Service) auditExec(ctx context.Context, s sandbox.Sandbox, c command) {
	svc.Audit.RecordAccess(audit.For(ctx, s.Tenant), audit.ActionSandboxExec,
		c.SandboxID, "program", c.Command[0], "user", c.User, "cwd", c.Cwd)
}

// keepOpen serializes the writes to a response of JSON lines. Until stop is called, it also sends
// spaces, which parsers skip, so that load balancers keep a quiet response open.
func keepOpen(ctx context.Context, w http.ResponseWriter) (send func(client.ExecEvent) error, stop func()) {
	var mu sync.Mutex
	lines, flush := json.NewEncoder(w), http.NewResponseController(w)
	stop = periodic.Start(ctx, keepaliveInterval, func(context.Context) {
		mu.Lock()
		defer mu.Unlock()
		_, _ = io.WriteString(w, " ") // A disconnect ends the request's context.
		_ = flush.Flush()
	})
	return func(e client.ExecEvent) error {
		mu.Lock()
		defer mu.Unlock()
		return errors.Join(lines.Encode(e), flush.Flush())
	}, stop
}

// kill ends the command of a caller whose key is no longer valid.
func kill(ctx context.Context, hostClient hostpb.HostServiceClient, sandboxID string, pid uint32) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), signalTimeout)
	defer cancel()
	// The command may have exited already.
	_, _ = hostClient.Signal(ctx, &hostpb.SignalRequest{SandboxId: sandboxID, Pid: pid, Signal: int32(syscall.SIGKILL)})
}

// end waits for the input goroutine. A client that has seen the response gets lingerTime to stop
// sending; then its read is interrupted.
func (c command) end(w http.ResponseWriter, fed <-chan struct{}, responded bool) {
	if c.live {
		wait := time.Duration(0)
		if responded {
			wait = lingerTime
		}
		select {
		case <-fed:
		case <-time.After(wait):
			_ = http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0)) // This interrupts the read.
		}
	}
	<-fed
}

// execFault returns the error for a stream that ended without an exit event.
func execFault(ctx context.Context, err error, id host.ID) error {
	if errors.Is(err, io.EOF) {
		return fault.New(fault.GuestUnreachable, "host %s: the command's output ended unexpectedly", id)
	}
	return hostconn.Error(ctx, err, id)
}

func (c command) start(stdin bool) *hostpb.ExecRequest {
	return &hostpb.ExecRequest{Message: &hostpb.ExecRequest_Start{Start: &hostpb.ExecStart{
		SandboxId: c.SandboxID, Command: c.Command, Envs: c.Envs, Cwd: c.Cwd, User: c.User,
		Stdin: stdin, Terminal: terminalToProto(c.Terminal), Detach: c.Detach, TimeoutMs: c.timeout().Milliseconds(),
	}}}
}

// sendInput sends the command and its input. It runs concurrently with the output, because a
// command may write before it has read everything. It reports whether the input reached its end;
// other failures appear on the receiving side.
func sendInput(stream hostpb.HostService_ExecClient, c command) (complete bool) {
	sent := stream.Send(c.start(c.input != nil)) == nil
	if c.input != nil {
		buffer := make([]byte, chunkSize)
		for {
			n, err := c.input.Read(buffer)
			if n > 0 && sent {
				// After the process exits, further input is dropped.
				sent = stream.Send(&hostpb.ExecRequest{Message: &hostpb.ExecRequest_Stdin{Stdin: buffer[:n]}}) == nil
			}
			if err == io.EOF { //nolint:errorlint // a body cut short ends otherwise, and must not look whole
				break
			}
			if err != nil {
				return false
			}
		}
		sent = sent && stream.Send(&hostpb.ExecRequest{Message: &hostpb.ExecRequest_CloseStdin{CloseStdin: true}}) == nil
	}
	if sent {
		_ = stream.CloseSend() // Errors appear on the receiving side.
	}
	return true
}

func execEvent(m *hostpb.ExecResponse) client.ExecEvent {
	switch m := m.GetMessage().(type) {
	case *hostpb.ExecResponse_Started:
		return client.ExecEvent{PID: m.Started.GetPid()}
	case *hostpb.ExecResponse_Stdout:
		return client.ExecEvent{Stdout: m.Stdout}
	case *hostpb.ExecResponse_Stderr:
		return client.ExecEvent{Stderr: m.Stderr}
	case *hostpb.ExecResponse_Exited:
		return client.ExecEvent{Exit: execExit(m.Exited)}
	}
	return client.ExecEvent{}
}

// execExit returns nil for nil.
func execExit(e *hostpb.ExecExited) *client.ExecExit {
	if e == nil {
		return nil
	}
	return &client.ExecExit{
		Code: int(e.GetExitCode()), Signal: e.GetSignal(), SignalNumber: int(e.GetSignalNumber()), Reason: e.GetError(),
		IncidentRevision: e.GetIncidentRevision(),
	}
}
