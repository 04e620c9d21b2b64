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
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/decode"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

const (
	defaultExec = time.Minute
	maxExec     = 24 * time.Hour
	maxExecBody = 64 << 20
	chunk       = 64 << 10
	lastSignal  = 64
	signalTime  = 10 * time.Second
	// lingerTime is how long the input of a command that ended is still taken.
	lingerTime = time.Second
)

// serveExec runs a command and streams what it says, one JSON object a line.
// A refusal before the first line has its HTTP status; a later one is a line.
func (svc *Service) serveExec(w http.ResponseWriter, r *http.Request) {
	c, err := readExec(r)
	if err == nil {
		err = checkExec(c.ExecRequest)
	}
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), c.timeout())
	defer cancel()
	if err := svc.exec(ctx, w, r, c); err != nil {
		serve.WriteError(w, r, cmp.Or(c.timedOut(ctx), err))
	}
}

// command is what to run, and what it reads.
type command struct {
	cubeapi.ExecRequest
	input io.Reader // nil: nothing
	live  bool      // the input comes while the command runs
}

func (c command) timeout() time.Duration {
	if c.TimeoutMS > 0 {
		return time.Duration(c.TimeoutMS) * time.Millisecond
	}
	return defaultExec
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
	return &fault.Error{
		Code: fault.Deadline, Message: "the command timed out after " + c.timeout().String(),
		Cause:  errors.New("it ran longer than the exec's timeout and was killed"),
		Remedy: "raise the timeout with --timeout (timeout_ms in the API), or run the command with --detach",
	}
}

func readExec(r *http.Request) (c command, err error) {
	if r.Header.Get("Content-Type") != cubeapi.ContentExecInput {
		err = serve.ReadJSON(r, maxExecBody, &c.ExecRequest)
		if len(c.Stdin) > 0 {
			c.input = bytes.NewReader(c.Stdin)
		}
		return c, err
	}
	body := bufio.NewReaderSize(r.Body, chunk)
	line, err := readLine(body, cubeapi.MaxExecLine)
	if err != nil {
		return c, err
	}
	if _, err := decode.JSON(line, &c.ExecRequest); err != nil {
		return c, fmt.Errorf("first line: %w", err)
	}
	if len(c.Stdin) > 0 {
		return c, fault.New(fault.InvalidInput, "stdin comes after the first line, not in it")
	}
	if c.Detach {
		return c, fault.New(fault.InvalidInput, "detach: a command that nobody waits for has no input")
	}
	c.input, c.live = body, true
	return c, nil
}

func readLine(r *bufio.Reader, limit int) ([]byte, error) {
	var line bytes.Buffer // doubles, which leaves less garbage than append
	for {
		part, err := r.ReadSlice('\n')
		line.Write(part)
		switch {
		case line.Len() > limit:
			return nil, fault.New(fault.InvalidInput, "the first line is over %d bytes", limit)
		case err == nil:
			return line.Bytes(), nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, fault.Wrap(fault.InvalidInput, err, "the body has no whole first line")
		}
	}
}

func checkExec(r cubeapi.ExecRequest) error {
	switch {
	case len(r.Command) == 0 || r.Command[0] == "":
		return fault.New(fault.InvalidInput, "command is missing")
	case r.TimeoutMS < 0 || r.TimeoutMS > maxExec.Milliseconds():
		return fault.New(fault.InvalidInput, "timeout_ms %d: 0 to %d", r.TimeoutMS, maxExec.Milliseconds())
	case r.Detach && (len(r.Stdin) > 0 || r.Terminal != nil):
		return fault.New(fault.InvalidInput, "detach: a command that nobody waits for has no stdin and no terminal")
	}
	if n := programSize(r); n > maxProgram {
		return fault.New(fault.InvalidInput, "command, envs, cwd and user take %d bytes, at most %d", n, maxProgram)
	}
	return checkTerminal(r.Terminal)
}

// maxProgram is more than a kernel starts by default, and fits one message to a host.
const maxProgram = 3 << 20

// programSize counts as the kernel does: each string with its terminator and its pointer.
func programSize(r cubeapi.ExecRequest) int {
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

func checkTerminal(t *cubeapi.TerminalSize) error {
	if t != nil && (t.Columns == 0 || t.Rows == 0 || t.Columns > terminalMax || t.Rows > terminalMax) {
		return fault.New(fault.InvalidInput, "terminal of %d columns and %d rows: each is 1 to %d", t.Columns, t.Rows, terminalMax)
	}
	return nil
}

func terminalOut(t *cubeapi.TerminalSize) *hostpb.TerminalSize {
	if t == nil {
		return nil
	}
	return &hostpb.TerminalSize{Columns: t.Columns, Rows: t.Rows}
}

// exec runs a command. An error means that nothing was sent to w yet.
func (svc *Service) exec(ctx context.Context, w http.ResponseWriter, r *http.Request, c command) error {
	client, id, done, err := svc.use(ctx, c.SandboxID)
	if err != nil {
		return err
	}
	defer done()
	// Arguments and variables often hold secrets, so only the program is recorded.
	svc.Audit.RecordAccess(ctx, audit.ActionSandboxExec, c.SandboxID, "program", c.Command[0], "user", c.User, "cwd", c.Cwd)
	ctx, cancel := context.WithCancel(ctx)
	stream, err := client.Exec(ctx)
	if err != nil {
		cancel()
		return hostconn.Error(ctx, err, id)
	}
	serve.AllowIdle(r)
	fed := make(chan struct{})
	go func() { // c.end waits for it
		defer close(fed)
		if !feed(stream, c) {
			cancel() // who gives the input went away, and so does who reads the output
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
	w.Header().Set("Content-Type", "application/x-ndjson")
	lines, flush := json.NewEncoder(w), http.NewResponseController(w)
	for {
		event := execEvent(e)
		if lines.Encode(event) != nil || flush.Flush() != nil || event.Exit != nil {
			return nil // the caller went away, or it is over
		}
		if e, err = stream.Recv(); e.GetExited().GetSignalNumber() == int32(syscall.SIGKILL) {
			err = c.timedOut(ctx) // the guest kills the command at the deadline
		}
		if err != nil {
			if c.Detach && errors.Is(err, io.EOF) {
				return nil // it runs, and no more is to be said
			}
			d := fault.DetailOf(cmp.Or(c.timedOut(ctx), execFault(ctx, err, id)))
			_ = lines.Encode(cubeapi.ExecEvent{Error: &d}) // a caller that went away reads no more
			_ = flush.Flush()                              // nor does it then
			return nil
		}
	}
}

// end waits until the input is read no more. A caller that was told of the end
// stops sending by itself; one that does not is left.
func (c command) end(w http.ResponseWriter, fed <-chan struct{}, told bool) {
	if c.live {
		patience := time.Duration(0)
		if told {
			patience = lingerTime
		}
		select {
		case <-fed:
		case <-time.After(patience):
			_ = http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0)) // wakes the read
		}
	}
	<-fed
}

// execFault words the end of a stream that had no exit.
func execFault(ctx context.Context, err error, id host.ID) error {
	if errors.Is(err, io.EOF) {
		return fault.New(fault.GuestUnreachable, "host %s: the answer of the command broke off", id)
	}
	return hostconn.Error(ctx, err, id)
}

// feed sends the command and its input, beside the output: a command may answer
// before it has read all. It reports whether the input came to its end. Another
// failure here shows in the answers; the stream's context ends it.
func feed(stream hostpb.HostService_ExecClient, c command) (whole bool) {
	start := &hostpb.ExecStart{SandboxId: c.SandboxID, Command: c.Command, Envs: c.Envs, Cwd: c.Cwd, User: c.User, Stdin: c.input != nil, Terminal: terminalOut(c.Terminal), Detach: c.Detach}
	sent := stream.Send(&hostpb.ExecRequest{Message: &hostpb.ExecRequest_Start{Start: start}}) == nil
	if c.input != nil {
		buffer := make([]byte, chunk)
		for {
			n, err := c.input.Read(buffer)
			if n > 0 && sent {
				// A process that is gone takes no more; what comes is dropped.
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
		_ = stream.CloseSend() // it only says that no more input comes
	}
	return true
}

// serveSignal sends a signal to a process that exec started.
func (svc *Service) serveSignal(w http.ResponseWriter, r *http.Request) {
	var req cubeapi.ExecSignalRequest
	err := serve.ReadJSON(r, httpapi.MaxBodyBytes, &req)
	if err == nil && (req.Signal < 1 || req.Signal > lastSignal) {
		err = fault.New(fault.InvalidInput, "signal %d: 1 to %d", req.Signal, lastSignal)
	}
	if err == nil {
		err = svc.signal(r.Context(), req)
	}
	httpapi.Respond(w, r, req.RequestID, err)
}

func (svc *Service) signal(ctx context.Context, req cubeapi.ExecSignalRequest) error {
	client, id, err := svc.reach(ctx, req.SandboxID)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, signalTime)
	defer cancel()
	_, err = client.Signal(ctx, &hostpb.SignalRequest{SandboxId: req.SandboxID, Pid: req.PID, Signal: int32(req.Signal)}) //nolint:gosec // it was checked
	return hostconn.Error(ctx, err, id)
}

// serveResize changes the size of the terminal of a process that exec started.
func (svc *Service) serveResize(w http.ResponseWriter, r *http.Request) {
	var req cubeapi.ExecResizeRequest
	err := serve.ReadJSON(r, httpapi.MaxBodyBytes, &req)
	if err == nil {
		err = checkTerminal(&req.Terminal)
	}
	if err == nil {
		err = svc.resize(r.Context(), req)
	}
	httpapi.Respond(w, r, req.RequestID, err)
}

func (svc *Service) resize(ctx context.Context, req cubeapi.ExecResizeRequest) error {
	client, id, err := svc.reach(ctx, req.SandboxID)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, signalTime)
	defer cancel()
	_, err = client.ResizeTerminal(ctx, &hostpb.ResizeTerminalRequest{SandboxId: req.SandboxID, Pid: req.PID, Terminal: terminalOut(&req.Terminal)})
	return hostconn.Error(ctx, err, id)
}

func execEvent(m *hostpb.ExecResponse) cubeapi.ExecEvent {
	switch m := m.GetMessage().(type) {
	case *hostpb.ExecResponse_Started:
		return cubeapi.ExecEvent{PID: m.Started.GetPid()}
	case *hostpb.ExecResponse_Stdout:
		return cubeapi.ExecEvent{Stdout: m.Stdout}
	case *hostpb.ExecResponse_Stderr:
		return cubeapi.ExecEvent{Stderr: m.Stderr}
	case *hostpb.ExecResponse_Exited:
		return cubeapi.ExecEvent{Exit: &cubeapi.ExecExit{
			Code: int(m.Exited.GetExitCode()), Signal: m.Exited.GetSignal(), SignalNumber: int(m.Exited.GetSignalNumber()),
			Reason: m.Exited.GetError(),
		}}
	}
	return cubeapi.ExecEvent{}
}
