package dockerapi

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

const (
	execTimeout   = 24 * time.Hour  // the longest that the master allows
	execRetention = 5 * time.Minute // how long an exec can be inspected after its end
)

// execBody has the options of an exec that are supported. The names of its fields are Docker's.
type execBody struct {
	Cmd                                     words
	Env                                     []string
	User, WorkingDir, DetachKeys            string
	Tty                                     bool
	AttachStdin, AttachStdout, AttachStderr bool
	ConsoleSize                             [2]uint32
	// Clients repeat these here, but the path and the start decide.
	Container string
	Detach    bool
}

// execution is an exec. Only the server that created it knows it.
type execution struct {
	c  *container
	id string
	execBody

	mu       sync.Mutex
	claimed  bool // a start has begun
	pid      uint32
	exitCode *int
	endedAt  time.Time
}

// checkRunning returns an error unless commands can start in the container. Usually it needs no call, because the
// guest checks again.
func (c *container) checkRunning(ctx context.Context) (err error) {
	state := c.current()
	if !state.Running || state.Paused {
		state, err = c.refresh(ctx)
	}
	switch {
	case err != nil:
		return err
	case state.Paused:
		return conflict("Container %s is paused, unpause the container before exec", c.name)
	case !state.Running:
		return c.notRunning()
	}
	return nil
}

func (c *container) serveExecCreate(w http.ResponseWriter, r request) error {
	e := &execution{c: c, id: randomID()}
	if err := readBody(r, &e.execBody); err != nil {
		return err
	}
	if len(e.Cmd) == 0 {
		return invalid("No exec command specified")
	}
	for _, entry := range e.Env {
		if slices.ContainsFunc(c.Config.Env, func(set string) bool { return strings.HasPrefix(set, entry+"=") }) && !strings.Contains(entry, "=") {
			return refuse("removing a variable for an exec", "start the command with `env -u "+entry+"`")
		}
	}
	if err := cmp.Or(checkEnv(e.Env), checkDetachKeys(r, e.DetachKeys), c.checkRunning(r.Context()), c.checkMirrors()); err != nil {
		return err
	}
	c.s.mu.Lock()
	c.s.execs[e.id] = e
	c.s.mu.Unlock()
	return reply(w, http.StatusCreated, object{"Id": e.id})
}

// pruneExecs forgets the execs that ended long ago, or can no longer start.
func (s *Server) pruneExecs() {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.execs, func(_ string, e *execution) bool {
		e.mu.Lock()
		defer e.mu.Unlock()
		return !e.claimed && e.c.ctx.Err() != nil || !e.endedAt.IsZero() && time.Since(e.endedAt) > execRetention
	})
}

func (e *execution) request(size [2]uint32) client.ExecRequest {
	config := &e.c.Config
	r := client.ExecRequest{
		SandboxID: e.c.sandbox.SandboxID, Command: e.Cmd, Envs: map[string]string{}, TimeoutMS: execTimeout.Milliseconds(),
		User: cmp.Or(e.User, config.User), Cwd: cmp.Or(e.WorkingDir, config.dir()),
	}
	for _, entry := range e.Env {
		// The CLI sends a bare name for a variable that its own environment lacks.
		if name, value, set := strings.Cut(entry, "="); set {
			r.Envs[name] = value
		}
	}
	if e.Tty {
		r.Terminal = new(clampSize(cmp.Or(size[0], e.ConsoleSize[0]), cmp.Or(size[1], e.ConsoleSize[1])))
	}
	return r
}

// clampSize returns the nearest size of a terminal that the master accepts.
func clampSize(rows, columns uint32) client.TerminalSize {
	return client.TerminalSize{Rows: min(cmp.Or(rows, 24), 10_000), Columns: min(cmp.Or(columns, 80), 10_000)}
}

// execClient connects an exec to the call that started it. As in Docker, the process goes on if that client leaves.
type execClient struct {
	w        http.ResponseWriter
	r        request
	detach   bool
	terminal bool
	input    *io.PipeWriter // nil if the process has no input
	begun    chan struct{}  // closed when the process has started, and the response has begun
	stream   *hijacked      // nil if the client has detached

	waitsInOutage bool // the command's connection is lost, and the client was there at the last look
}

// begin sends the response's header.
func (x *execClient) begin() {
	defer close(x.begun)
	if !x.detach {
		x.stream, _ = hijack(x.w, x.r, x.terminal) // without a stream, the output is dropped
	}
	if x.stream == nil || x.input == nil {
		return
	}
	go func() {
		_, _ = io.Copy(x.input, x.stream.input) // any end of the client's input is its end for the process
		_ = x.input.Close()
	}()
}

func (x *execClient) hasBegun() bool {
	select {
	case <-x.begun:
		return true
	default:
		return false
	}
}

// writer returns the destination of one of the process's streams.
func (x *execClient) writer(channel byte, attached bool) io.Writer {
	return writerFunc(func(data []byte) (int, error) {
		if attached && x.stream != nil {
			_ = x.stream.write(channel, data) // the client may have left
		}
		return len(data), nil
	})
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(data []byte) (int, error) { return f(data) }

// serveStart responds only when the process has started, so that an earlier failure is an error of the call.
func (e *execution) serveStart(w http.ResponseWriter, r request) error {
	var body struct {
		Detach, Tty bool
		ConsoleSize [2]uint32
	}
	if err := cmp.Or(readBody(r, &body), e.c.use(), e.c.checkRunning(r.Context())); err != nil {
		return err
	}
	e.mu.Lock()
	claimed := e.claimed
	e.claimed = true
	e.mu.Unlock()
	if claimed {
		return conflict("exec command %s has already been started", e.id)
	}
	x := &execClient{w: w, r: r, detach: body.Detach, terminal: body.Tty, begun: make(chan struct{})}
	ended := make(chan error, 1)
	go func() { ended <- e.serve(x, e.request(body.ConsoleSize)) }()
	for left := r.Context().Done(); ; left = nil {
		select {
		case <-x.begun:
			return nil // The status is 200, unless the connection was hijacked.
		case err := <-ended:
			return err
		case <-left:
			e.c.failIfAbandoned(r)
		}
	}
}

// serve runs the process, records its status, and only then closes the client's stream. It returns an error only
// if the response has not begun.
func (e *execution) serve(x *execClient, req client.ExecRequest) error {
	e.c.update(func() { e.c.execs++ })
	defer e.c.update(func() { e.c.execs-- })
	code, err := e.run(x, req)
	e.mu.Lock()
	e.exitCode = &code
	e.endedAt = time.Now()
	e.mu.Unlock()
	notStarted, isNotStarted := errors.AsType[startError](err)
	switch {
	case isNotStarted && !x.detach:
		x.begin()
		message := "OCI runtime exec failed: exec failed: " + notStarted.Error() + "\r\n"
		_, _ = io.WriteString(x.writer(channelStdout, true), message)
	case isNotStarted:
		return invalid("%v", notStarted)
	case !x.hasBegun():
		return err
	case err != nil && x.stream != nil:
		x.stream.fail(err)
	}
	if x.stream != nil {
		x.stream.close()
	}
	return nil
}

// startError says why a command could not start, when the cause is in the command or the container.
type startError string

func (e startError) Error() string { return string(e) }

// run runs the process once, and returns its exit code.
func (e *execution) run(x *execClient, req client.ExecRequest) (int, error) {
	c := e.c
	if !path.IsAbs(req.Cwd) {
		return containerlink.ExitDenied, startError("the working directory must be an absolute path")
	}
	if err := c.syncMounts(false); err != nil {
		return exitKilled, err
	}
	exit, err := e.execute(x, req)
	if err == nil {
		c.trial().checkAfter(exit)
		if err := cmp.Or(c.failed(), c.syncMounts(false)); err != nil && !c.isRemoved() {
			return exitKilled, err
		}
	}
	switch {
	case err == nil && exit.SignalNumber == sigkill:
		// The end of a sandbox also kills its commands, and that must not pass for a result.
		if _, err := c.refresh(c.ctx); err != nil && !c.isRemoved() {
			return exitKilled, err
		}
		return exitKilled, nil
	case err == nil && exit.SignalNumber != 0:
		return 128 + exit.SignalNumber, nil
	case err == nil:
		return exit.Code, nil
	case x.hasBegun():
	case errors.Is(err, fault.CommandNotFound):
		return containerlink.ExitNotFound, startError(startFailure(req.Command[0], containerlink.ExitNotFound, err.Error()))
	case errors.Is(err, fault.InvalidInput):
		return containerlink.ExitDenied, startError(startFailure(req.Command[0], containerlink.ExitFailed, err.Error()))
	case errors.Is(err, fault.StateConflict):
		// The guest stops admitting commands a moment before it reports the container's exit.
		if _, err := c.refresh(c.ctx); err == nil {
			return containerlink.ExitDenied, c.notRunning()
		}
	}
	// The guest's state tells whether the sandbox has ended, and why.
	ctx, cancel := context.WithTimeout(c.ctx, killTimeout)
	defer cancel()
	_, _ = c.refresh(ctx)
	if err = c.lose(err); c.failed() == nil && c.isRemoved() && x.hasBegun() {
		return exitKilled, nil
	}
	return exitKilled, err
}

// watchOutage reports whether the client still waits for output. If that client has left since an outage began, it
// fails the container: the client would take the outage for a timeout of its own command.
func (e *execution) watchOutage(x *execClient) (waits bool) {
	waits = x.stream != nil && !x.stream.hungUp()
	if x.waitsInOutage && !waits {
		_ = e.c.lose(errAbandoned) // later calls report it
	}
	return waits
}

// execute runs the command in the sandbox. The client library reattaches to a command that has started. Until then,
// execute repeats the call.
func (e *execution) execute(x *execClient, req client.ExecRequest) (client.ExecExit, error) {
	mayHaveRun := false
	streams := client.ExecStreams{
		Stdout: x.writer(channelStdout, e.AttachStdout), Stderr: x.writer(channelStderr, e.AttachStderr),
		Attached: func(client.ExecPosition) {
			mayHaveRun = true
			e.watchOutage(x)
			x.waitsInOutage = false
		},
		Reconnecting: func(error) { x.waitsInOutage = e.watchOutage(x) },
		Started: func(pid uint32) {
			mayHaveRun = true
			e.mu.Lock()
			e.pid = pid
			e.mu.Unlock()
			x.begin()
		},
	}
	if e.AttachStdin && !x.detach {
		var input *io.PipeReader
		input, x.input = io.Pipe()
		defer input.Close()
		streams.Stdin = input
	}
	// Without WebSockets, the library starts a command with a POST, whose loss leaves the outcome unknown.
	api := e.c.s.API.With(client.WithRequestHook(func(r *http.Request) { mayHaveRun = mayHaveRun || r.Method == http.MethodPost }))
	ctx := e.c.ctx
	for delays, start := backoff.New(25*time.Millisecond, time.Second), time.Now(); ; {
		exit, err := api.ExecWithStreams(ctx, req, streams)
		if err == nil || mayHaveRun {
			return exit, err
		}
		if again, err := e.c.guest.diagnose(ctx, err); !again || time.Since(start) >= patience || delays.Wait(ctx) != nil {
			return exit, err
		}
	}
}

func (e *execution) serveResize(w http.ResponseWriter, r request) error {
	size, err := terminalSize(r)
	if err != nil {
		return err
	}
	e.mu.Lock()
	pid, ended := e.pid, e.exitCode != nil
	e.mu.Unlock()
	if pid == 0 || !e.Tty {
		return conflict("exec %s has no terminal that is running", e.id)
	}
	if !ended {
		err = e.c.s.API.ResizeTerminal(r.Context(), e.c.sandbox.SandboxID, pid, clampSize(size.Rows, size.Columns))
	}
	if err != nil && !errors.Is(err, fault.NotFound) { // The process may have just ended.
		return err
	}
	return reply(w, http.StatusOK, nil)
}

func (e *execution) serveInspect(w http.ResponseWriter, _ request) error {
	e.mu.Lock()
	description := object{
		"ID": e.id, "ContainerID": e.c.id, "Running": e.claimed && e.exitCode == nil, "ExitCode": e.exitCode, "Pid": e.pid,
		"OpenStdin": e.AttachStdin, "OpenStdout": e.AttachStdout, "OpenStderr": e.AttachStderr, "CanRemove": false, "DetachKeys": "",
		"ProcessConfig": object{"entrypoint": e.Cmd[0], "arguments": e.Cmd[1:], "tty": e.Tty, "privileged": false, "user": cmp.Or(e.User, e.c.Config.User)},
	}
	e.mu.Unlock()
	// A failure is recorded before the exit code is, so no code of a failed exec gets past this check.
	if err := e.c.failed(); err != nil {
		return err
	}
	return reply(w, http.StatusOK, description)
}
