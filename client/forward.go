package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/paddock-dev/paddock/internal/platform/wsstream"
)

// PortConn is a TCP connection to a port of a sandbox, tunneled through the master.
type PortConn struct {
	out    io.WriteCloser
	in     io.ReadCloser
	cancel context.CancelFunc
}

// DialPort connects to a TCP port of a sandbox. The connection closes when ctx
// ends. If the port is not exposed or has no listener, the error code is "port_closed".
func (c *Client) DialPort(ctx context.Context, sandboxID string, port int) (*PortConn, error) {
	ctx, cancel := c.limitTime(ctx)
	path := query{"sandbox_id": {sandboxID}, "port": {strconv.Itoa(port)}}.on("/cube/sandbox/forward")
	stream, err := c.openStream(ctx, path)
	if err == nil {
		return &PortConn{out: &streamWriter{r: stream}, in: stream, cancel: cancel}, nil
	} else if !errors.Is(err, wsstream.ErrNoUpgrade) {
		cancel()
		return nil, err
	}
	body, out := io.Pipe()
	// net/http does not return from a canceled request while it is reading the body.
	context.AfterFunc(ctx, func() { _ = out.CloseWithError(ctx.Err()) })
	resp, err := c.caller.Do(ctx, http.MethodPost, path, body, "application/x-paddock-forward") //nolint:bodyclose // PortConn.Close closes it
	if err != nil {
		cancel()
		return nil, callError(ctx, err)
	}
	return &PortConn{out: out, in: resp.Body, cancel: cancel}, nil
}

// Read reads data from the port. It returns [io.EOF] after the sandbox closes its side,
// and another error if the connection is cut.
func (c *PortConn) Read(b []byte) (int, error) { return c.in.Read(b) }

// Write sends data to the port.
func (c *PortConn) Write(b []byte) (int, error) { return c.out.Write(b) }

// CloseWrite shuts down the writing side of the connection.
func (c *PortConn) CloseWrite() error { return c.out.Close() }

// Close closes the connection.
func (c *PortConn) Close() error {
	c.cancel() // also interrupts writes
	return c.in.Close()
}
