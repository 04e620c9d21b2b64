package console

import (
	"cmp"
	"context"
	_ "embed" // for the script
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

//go:embed screen.sh
var screenScript string

const maxScreenErrorBytes = 500

// serveScreen connects a WebSocket to a VNC server that runs as a command in the sandbox. So a screen
// needs the right to run commands, and opens no port. Binary messages are the VNC protocol.
func (c *Console) serveScreen(w http.ResponseWriter, r *http.Request, s session) {
	conn := acceptSocket(w, r, "screen")
	if conn == nil {
		return
	}
	defer conn.CloseNow() // it is usually closed already
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(c.running, cancel)()

	input, toInput := io.Pipe()
	go func() {
		defer cancel()
		for {
			kind, data, err := conn.Read(ctx)
			if err != nil || kind != websocket.MessageBinary {
				return
			}
			_, _ = toInput.Write(data) // input after the command's end is dropped
		}
	}()
	go func() {
		defer cancel()
		_ = ping(ctx, conn, c.Timings.Ping) // any error means that the browser is gone
	}()
	err := c.runScreen(ctx, r, s, input, func(p []byte) error { return conn.Write(ctx, websocket.MessageBinary, p) })
	_ = input.Close() // never fails
	// Without an error frame the browser reconnects, which it should after a restart.
	if ctx.Err() == nil && wsjson.Write(ctx, conn, errorFrame(err)) == nil {
		_ = conn.Close(websocket.StatusNormalClosure, "") // the browser may have closed first
	}
}

// runScreen runs the VNC server, and returns why it ended.
func (c *Console) runScreen(ctx context.Context, r *http.Request, s session, input io.Reader, output func([]byte) error) error {
	id, command := r.URL.Query().Get("sandbox_id"), []string{"sh", "-c", screenScript, "screen"}
	switch control := r.URL.Query().Get("control"); control {
	case "", "false":
		command = append(command, "-viewonly")
	case "true":
	default:
		return fault.New(fault.InvalidInput, "control %.20q: must be true or false", control)
	}
	slot := newTerminal(s, id) // screens count toward the limits of terminals
	if err := c.addTerminal(ctx, c.masterClient(r, s.key), slot, func() {}); err != nil {
		return err
	}
	defer c.terminals.remove(slot)
	ctx, cancel := c.whileValid(ctx, s)
	defer cancel()

	master, shown, stderr := c.masterClient(r, s.key), false, ""
	_, err := master.ExecWithStreams(ctx, client.ExecRequest{SandboxID: id, Command: command, TimeoutMS: shellTimeout.Milliseconds()}, client.ExecStreams{
		Stdin: input, DisableReattach: true, // a new connection gets the whole picture anyway
		Stdout: writerFunc(func(p []byte) error { shown = true; return output(p) }),
		Stderr: writerFunc(func(p []byte) error { stderr += string(p[:min(len(p), maxScreenErrorBytes-len(stderr))]); return nil }),
	})
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, fault.CommandNotFound):
		stderr = "sh is not installed"
	case err != nil:
		if _, invalid := master.WhoAmI(ctx); invalid != nil { // a revocation only cancels the exec
			return invalid
		}
		return err
	case shown:
		return fault.New(fault.StreamClosed, "the screen of sandbox %s has closed", id)
	}
	return fault.New(fault.DisplayNotFound, "sandbox %s has no screen: %s", id, cmp.Or(strings.TrimSpace(stderr), "x11vnc exited"))
}

type writerFunc func([]byte) error

func (f writerFunc) Write(p []byte) (int, error) {
	if err := f(p); err != nil {
		return 0, err
	}
	return len(p), nil
}
