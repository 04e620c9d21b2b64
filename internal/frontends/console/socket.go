package console

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

const (
	maxFrameBytes = 1 << 20
	shellTimeout  = 24 * time.Hour // the longest exec
	pongTimeout   = time.Minute
)

var loginShell = []string{"sh", "-c", "command -v bash >/dev/null 2>&1 && exec bash -l; exec sh -l"}

// frame is a text message of a terminal's WebSocket. Binary messages are input and output.
type frame struct {
	// The server sends ready, exit and error. The browser sends resize, ack and close.
	Type     string        `json:"type"`
	Terminal string        `json:"terminal,omitempty"`
	Resumed  *bool         `json:"resumed,omitempty"`
	Offset   *int64        `json:"offset,omitempty"`
	Columns  uint32        `json:"columns,omitempty"`
	Rows     uint32        `json:"rows,omitempty"`
	Error    *fault.Detail `json:"error,omitempty"`
	*client.ExecExit
}

func errorFrame(err error) *frame { return &frame{Type: "error", Error: new(fault.DetailOf(err))} }

// viewer is one WebSocket that shows a terminal.
type viewer struct {
	conn   *websocket.Conn
	master *client.Client
	*terminal
}

// acceptSocket upgrades a request, or responds and returns nil. Browsers hide the response to a failed
// upgrade, so errors after authentication are sent as frames.
func acceptSocket(w http.ResponseWriter, r *http.Request, what string) *websocket.Conn {
	if r.Header.Get("Upgrade") == "" {
		serve.WriteError(w, r, &fault.Error{Code: fault.InvalidInput, Message: "the " + what + " needs a WebSocket", Remedy: "make the reverse proxy pass on the Upgrade and Connection headers"})
		return nil
	}
	conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{InsecureSkipVerify: true}) // withSession checked the origin
	if err != nil {
		return nil // Accept has responded
	}
	conn.SetReadLimit(maxFrameBytes)
	return conn
}

// serveTerminal connects a WebSocket to a new shell, or to the one that it names.
func (c *Console) serveTerminal(w http.ResponseWriter, r *http.Request, s session) {
	conn := acceptSocket(w, r, "terminal")
	if conn == nil {
		return
	}
	defer conn.CloseNow() // it is usually closed already
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(c.running, cancel)()

	v := viewer{conn: conn, master: c.masterClient(r, s.key)}
	last := c.show(ctx, v, s, r.URL.Query())
	// Without a last frame the browser reconnects, which it should after a restart.
	if last != nil && c.running.Err() == nil && wsjson.Write(ctx, conn, last) == nil {
		_ = conn.Close(websocket.StatusNormalClosure, "") // the browser may have closed first
	}
}

// show runs a viewer. It returns the frame that ends the terminal, or nil if the connection was lost.
func (c *Console) show(parent context.Context, v viewer, s session, query url.Values) *frame {
	size, offset, err := parseTerminalQuery(query)
	if err != nil {
		return errorFrame(err)
	}
	if v.terminal, err = c.resumeShell(parent, v.master, s, query, offset); err != nil {
		return errorFrame(err)
	}
	resumed := v.terminal != nil
	if !resumed {
		request := client.ExecRequest{
			SandboxID: query.Get("sandbox_id"), User: query.Get("user"), Command: loginShell, Terminal: &size,
			Envs: map[string]string{"TERM": "xterm-256color", "COLORTERM": "truecolor"}, TimeoutMS: shellTimeout.Milliseconds(),
		}
		v.terminal, offset = newTerminal(s, request.SandboxID), 0
		err = c.runShell(v.master, s, v.terminal, func(ctx context.Context, streams client.ExecStreams) (client.ExecExit, error) {
			return v.master.ExecWithStreams(ctx, request, streams)
		})
	}
	if err != nil {
		return errorFrame(err)
	}
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	offset, detach := v.attach(offset, func() { cancel(errTakenOver) }, c.Timings.TerminalGrace)
	defer detach()

	var started bool
	var name string
	if v.await(ctx, func() bool { started, name = v.pid != 0, v.name(); return started || v.last != nil }) != nil {
		return nil
	}
	if started && wsjson.Write(ctx, v.conn, frame{Type: "ready", Terminal: name, Resumed: &resumed, Offset: &offset}) != nil {
		return nil
	}
	if resumed {
		v.resize(ctx, size)
	}
	// Cancelling a read or a ping closes the connection, so these outlive ctx for the last frame.
	go func() { cancel(v.receive(parent)) }()
	go func() { cancel(ping(parent, v.conn, c.Timings.Ping)) }()
	for {
		output, last, err := v.next(ctx, offset)
		switch {
		case errors.Is(context.Cause(ctx), errTakenOver):
			return errorFrame(errTakenOver)
		case c.running.Err() != nil:
			return nil
		case last != nil:
			v.hangUp()
			return last
		case err != nil, v.conn.Write(ctx, websocket.MessageBinary, output) != nil:
			return nil
		}
		offset += int64(len(output))
	}
}

var errTakenOver = &fault.Error{Code: fault.Cancelled, Message: "the terminal was opened in another window", Remedy: "continue there, or open a new terminal"}

func parseTerminalQuery(query url.Values) (size client.TerminalSize, offset int64, err error) {
	numbers := map[string]int64{"columns": 80, "rows": 24, "offset": 0}
	for name := range numbers {
		if given := query.Get(name); given != "" {
			n, err := strconv.ParseInt(given, 10, 64)
			if err != nil || n < 0 || name != "offset" && (n < 1 || n > 10_000) {
				return size, 0, fault.New(fault.InvalidInput, "%s %.20q: not a number in its range", name, given)
			}
			numbers[name] = n
		}
	}
	return client.TerminalSize{Columns: uint32(numbers["columns"]), Rows: uint32(numbers["rows"])}, numbers["offset"], nil // checked above
}

func newTerminal(s session, sandboxID string) *terminal {
	return &terminal{id: rand.Text(), sessionToken: s.token, key: s.key, sandboxID: sandboxID, changed: make(chan struct{})}
}

// addTerminal is terminalSet.add for a terminal whose tenant is not known yet.
func (c *Console) addTerminal(ctx context.Context, master *client.Client, t *terminal, start func()) error {
	caller, err := master.WhoAmI(ctx)
	if err != nil {
		return err
	}
	t.tenant = caller.Tenant
	return c.terminals.add(t, start)
}

// resumeShell returns the terminal that a request names, or nil if its shell is lost. If this process
// lacks the terminal, it reattaches to the shell in the sandbox.
func (c *Console) resumeShell(ctx context.Context, master *client.Client, s session, query url.Values, offset int64) (*terminal, error) {
	name, sandboxID := query.Get("terminal"), query.Get("sandbox_id")
	if t := c.terminals.find(name, s.token, sandboxID); t != nil && t.holds(offset) {
		_, err := master.WhoAmI(ctx) // the output that is kept needs a valid key too
		return t, err
	}
	t := newTerminal(s, sandboxID)
	if !t.adopt(name) {
		return nil, nil
	}
	from := client.ExecPosition{CommandID: t.command, Offset: offset}
	t.setPosition(from)
	err := c.runShell(master, s, t, func(ctx context.Context, streams client.ExecStreams) (client.ExecExit, error) {
		return master.ReattachExec(ctx, sandboxID, from, streams)
	})
	if err != nil {
		return nil, err
	}
	var started bool
	var failure error
	err = t.await(ctx, func() bool { started, failure = t.pid != 0, t.failure; return started || t.last != nil })
	if started || err != nil { // after an error the console is stopping, which detaches
		return t, err
	}
	if t.hangUp(); errors.Is(failure, fault.CommandLost) {
		return nil, nil
	}
	return nil, failure
}

// runShell runs a shell until it exits, its terminal is hung up, or the session ends. The terminal
// stays until it is hung up, so that a browser that reconnects learns how the shell ended.
func (c *Console) runShell(master *client.Client, s session, t *terminal, exec func(context.Context, client.ExecStreams) (client.ExecExit, error)) error {
	ctx, cancel := c.whileValid(c.running, s)
	t.hangUp = cancel
	context.AfterFunc(ctx, func() { t.update(func() { t.closed = true }) })
	run := func() {
		exit, err := exec(ctx, client.ExecStreams{
			Stdin: t, Stdout: t, Stderr: t, Attached: t.setPosition, Started: func(pid uint32) { t.update(func() { t.pid = pid }) },
		})
		last := &frame{Type: "exit", ExecExit: &exit}
		switch {
		case ctx.Err() != nil:
			last = errorFrame(context.Cause(ctx))
		case errors.Is(err, fault.StateConflict) && t.pid != 0: // only this goroutine sets pid
			last = errorFrame(errTakenOver)
		case err != nil && !errors.Is(err, fault.OutputLost): // the offset of the ready frame has shown that
			if _, invalid := master.WhoAmI(ctx); invalid != nil { // a revocation only cancels the exec
				err = invalid
			}
			last = errorFrame(err)
		}
		t.update(func() { t.closed, t.failure, t.last = true, err, last })
		<-ctx.Done()
		c.terminals.remove(t)
	}
	err := c.addTerminal(ctx, master, t, func() { c.shells.Go(run) })
	if err != nil {
		cancel()
	}
	return err
}

// receive handles the browser's messages until the connection fails.
func (v viewer) receive(ctx context.Context) error {
	for {
		kind, data, err := v.conn.Read(ctx)
		if err != nil {
			return err
		}
		var f frame
		switch {
		case kind == websocket.MessageBinary:
			v.send(data)
		case json.Unmarshal(data, &f) != nil:
			return errors.Join(v.conn.Close(websocket.StatusInvalidFramePayloadData, "a text frame must be a JSON object"), fault.InvalidInput)
		case f.Type == "ack" && f.Offset != nil:
			v.acknowledge(*f.Offset)
		case f.Type == "resize":
			v.resize(ctx, client.TerminalSize{Columns: f.Columns, Rows: f.Rows})
		case f.Type == "close":
			v.hangUp()
		}
	}
}

func (v viewer) resize(ctx context.Context, size client.TerminalSize) {
	v.mu.Lock()
	pid := v.pid
	v.mu.Unlock()
	_ = v.master.ResizeTerminal(ctx, v.sandboxID, pid, size) // the exec reports a shell that has ended
}

// ping keeps an idle connection open through proxies, and returns when the browser stops responding.
func ping(ctx context.Context, conn *websocket.Conn, interval time.Duration) (err error) {
	for err == nil {
		if err = backoff.Sleep(ctx, interval); err == nil {
			bounded, cancel := context.WithTimeout(ctx, pongTimeout)
			err = conn.Ping(bounded)
			cancel()
		}
	}
	return err
}
