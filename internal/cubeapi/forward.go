package cubeapi

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
)

// ContentForward is the type of a body that goes to a port of a sandbox as it
// comes. The answer is what the port sends, and comes while the body is sent: a
// body that ends closes the caller's side, an answer that ends is the port's end
// of the connection, and one that breaks off is the connection broken.
const ContentForward = "application/x-paddock-forward"

// Forwarded is one connection to a port of a sandbox.
type Forwarded struct {
	out  *io.PipeWriter
	in   io.ReadCloser
	stop context.CancelFunc
}

// Forward opens a connection to a TCP port of a sandbox, which lives as long as
// ctx. A port where nothing listens, or that is not exposed, is fault.PortClosed.
func (c *Client) Forward(ctx context.Context, sandboxID string, port int) (*Forwarded, error) {
	ctx, stop := context.WithCancel(ctx)
	body, out := io.Pipe()
	// net/http does not return from a cancelled request while it is reading the body.
	context.AfterFunc(ctx, func() { _ = out.CloseWithError(ctx.Err()) })
	path := PathSandboxForward + "?" + url.Values{"sandbox_id": {sandboxID}, "port": {strconv.Itoa(port)}}.Encode()
	answer, err := c.request(ctx, http.MethodPost, path, body, ContentForward) //nolint:bodyclose // Close does
	if err != nil {
		stop()
		return nil, err
	}
	return &Forwarded{out: out, in: answer.Body, stop: stop}, nil
}

// Read returns what the port sent, and io.EOF when it closed the connection.
func (f *Forwarded) Read(b []byte) (int, error) { return f.in.Read(b) }

// Write sends b to the port.
func (f *Forwarded) Write(b []byte) (int, error) { return f.out.Write(b) }

// CloseWrite tells the port that no more comes.
func (f *Forwarded) CloseWrite() error { return f.out.Close() }

// Close ends the connection.
func (f *Forwarded) Close() error {
	f.stop()
	_ = f.out.CloseWithError(io.ErrClosedPipe) // never fails
	return f.in.Close()
}
