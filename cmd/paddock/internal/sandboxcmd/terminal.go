package sandboxcmd

import (
	"context"
	"fmt"
	"os"

	"golang.org/x/term"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

var errNoTerminal = fault.New(fault.InvalidInput, "-t: standard input is not a terminal; omit -t to pipe it to the command")

// terminal is this process's terminal, in raw mode.
type terminal struct {
	fd     int
	before *term.State
	window *window
}

// openTerminal puts the terminal in raw mode, so that all input, including Ctrl-C, reaches the
// command. The caller must call close.
func openTerminal(a *cli.App) (*terminal, error) {
	f, ok := a.Stdin.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return nil, errNoTerminal
	}
	t := &terminal{fd: int(f.Fd())}
	before, err := term.MakeRaw(t.fd)
	if err != nil {
		return nil, fmt.Errorf("terminal: %w", err)
	}
	t.before = before
	t.window = watchWindow(t.fd)
	return t, nil
}

// close restores the terminal's mode.
func (t *terminal) close() error {
	t.window.stop()
	return term.Restore(t.fd, t.before)
}

// size returns the window size, or 80x24 if it is unknown.
func (t *terminal) size() client.TerminalSize {
	columns, rows, err := term.GetSize(t.window.fd)
	if err != nil || columns < 1 || rows < 1 {
		return client.TerminalSize{Columns: 80, Rows: 24}
	}
	return client.TerminalSize{Columns: uint32(columns), Rows: uint32(rows)} // they are over 0
}

// forwardResizes sends window size changes to the command until ctx is done.
func (t *terminal) forwardResizes(ctx context.Context, s *session) {
	var sent client.TerminalSize
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.window.check:
			if pid, size := s.pid.Load(), t.size(); pid != 0 && size != sent {
				bound, cancel := context.WithTimeout(ctx, signalTimeout)
				if s.api.ResizeTerminal(bound, s.sandbox, pid, size) == nil {
					sent = size
				}
				cancel()
			}
		}
	}
}
