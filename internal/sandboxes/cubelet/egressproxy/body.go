package egressproxy

import (
	"errors"
	"io"
	"net/http"
	"sync/atomic"
)

// upload is a request's body on its way to the server.
type upload struct {
	io.ReadCloser
	request  *http.Request
	finished atomic.Bool
}

func (u *upload) Read(p []byte) (int, error) {
	n, err := u.ReadCloser.Read(p)
	if err != nil {
		u.finished.Store(true)
	}
	return n, err
}

// Close interrupts a Read from HTTP/2, as the transport expects when the server ends a stream first.
// ReverseProxy's own wrapper does not.
func (u *upload) Close() error {
	if u.request.ProtoMajor == 2 {
		_ = u.request.Body.Close() // it cannot fail
	}
	return u.ReadCloser.Close()
}

// holdsConnection reports whether the rest of the body stands before the connection's next request.
func (u *upload) holdsConnection() bool {
	return u.request.ProtoMajor == 1 && u.request.ContentLength != 0 && !u.finished.Load()
}

// download is a response's body on its way to the sandbox.
type download struct {
	io.ReadCloser
	to         *http.ResponseController
	size, read int64
	abandon    func() // optional; stops the transport from waiting for the upload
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

func (d *download) Close() error {
	if d.abandon != nil {
		d.abandon()
	}
	return d.ReadCloser.Close()
}

// upgraded is the server's side of a WebSocket. Its methods replace ReverseProxy's two copies, whose large
// buffers would otherwise stay allocated while the connection is idle.
type upgraded struct{ io.ReadWriteCloser }

func (u upgraded) WriteTo(w io.Writer) (int64, error) { return copySparingly(w, u.ReadWriteCloser) }

func (u upgraded) ReadFrom(r io.Reader) (int64, error) { return copySparingly(u.ReadWriteCloser, r) }

// copySparingly is io.Copy with a small buffer. It borrows a large one for the read after each full one.
func copySparingly(to io.Writer, from io.Reader) (_ int64, err error) {
	var count atomic.Int64
	for small := make([]byte, 2000); err == nil; { // not a common size of messages
		before := count.Load()
		if err = copyWith(small, to, from, &count); err == nil && count.Load()-before == int64(len(small)) {
			err = copyOnce(to, from, &count)
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return count.Load(), err
}
