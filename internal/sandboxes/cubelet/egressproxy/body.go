package egressproxy

import (
	"io"
	"net/http"
)

// upload is an HTTP/2 request's body on its way to the server.
type upload struct {
	io.ReadCloser
	source io.Closer
}

// Close interrupts a Read, as the transport expects when the server ends a stream first.
// Some versions of ReverseProxy wrap the body in a reader whose Close does not.
func (u upload) Close() error {
	_ = u.source.Close() // it cannot fail
	return u.ReadCloser.Close()
}

// download is an HTTP/2 response's body on its way to the sandbox.
type download struct {
	io.ReadCloser
	to         *http.ResponseController
	size, read int64
}

// Read passes on each part of a body of known size before it waits for the next. ReverseProxy does that
// for other bodies. Its FlushInterval would also split a gRPC error, which must be a single frame.
func (d *download) Read(p []byte) (int, error) {
	if 0 < d.read && d.read < d.size {
		_ = d.to.Flush() // the next write reports a failure
	}
	n, err := d.ReadCloser.Read(p)
	d.read += int64(n)
	return n, err
}
