package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/paddock-dev/paddock/internal/platform/wsstream"
)

// LogOptions selects the output that [Client.SandboxLogs] copies.
type LogOptions struct {
	Tail   int  // start with this many of the last lines; 0 means all retained output
	Follow bool // continue until the sandbox terminates or the context ends
}

// SandboxLogs copies the output of a sandbox's start command to w. It returns
// nil if ctx ends while it is copying.
func (c *Client) SandboxLogs(ctx context.Context, id string, w io.Writer, o LogOptions) error {
	path := query{"sandbox_id": {id}, "tail": {strconv.Itoa(o.Tail)}, "follow": {strconv.FormatBool(o.Follow)}}.on("/cube/sandbox/logs")
	limited, cancel := c.limitTime(ctx)
	defer cancel()
	log, err := c.openLog(limited, path, o.Follow)
	if err != nil {
		return err
	}
	defer log.Close()
	if err := copyBody(ctx, w, log, "log of sandbox "+id); ctx.Err() == nil {
		return err
	}
	return nil
}

// openLog uses a WebSocket to follow a log, because plain text has no keepalives.
func (c *Client) openLog(ctx context.Context, path string, follow bool) (io.ReadCloser, error) {
	if follow {
		// Behind a reverse proxy that drops the upgrade, the master is silent until the first output.
		if stream, err := c.openStream(ctx, path); !errors.Is(err, wsstream.ErrNoUpgrade) && !errors.Is(err, wsstream.ErrSilent) {
			return stream, err
		}
	}
	resp, err := c.callerFor(http.MethodGet, path, nil).Open(ctx, path)
	if err != nil {
		return nil, callError(ctx, err)
	}
	return resp.Body, nil
}
