package console

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/client"
)

// masterClient returns a client that calls the master in this process, so that the audit log gets
// the address of the browser that sent r.
func (c *Console) masterClient(r *http.Request, key string) *client.Client {
	return client.New("http://master", key, client.WithInsecureHTTP(), client.WithHTTPClient(&http.Client{Transport: localTransport{c.Master, r.RemoteAddr}}), client.WithRetryTime(0))
}

// localTransport passes requests to a handler, and streams in both directions.
type localTransport struct {
	handler    http.Handler
	remoteAddr string
}

func (t localTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, responseWriter := io.Pipe()
	body, bodyWriter := io.Pipe() // unlike r.Body, it can be interrupted
	in := r.Clone(r.Context())
	if r.Header.Get("Upgrade") != "" { // the connection outlives the context of its handshake
		in = in.WithContext(context.WithoutCancel(r.Context()))
	}
	in.RemoteAddr, in.Body = t.remoteAddr, body
	go func() {
		var err error
		if r.Body != nil {
			_, err = io.Copy(bodyWriter, r.Body)
			err = errors.Join(err, r.Body.Close())
		}
		bodyWriter.CloseWithError(err)
	}()
	w := &localWriter{header: http.Header{}, out: responseWriter, body: bodyWriter, response: make(chan *http.Response, 1)}
	go func() {
		defer context.AfterFunc(r.Context(), func() { responseWriter.CloseWithError(r.Context().Err()) })()
		defer func() {
			var err error
			if recover() != nil { // http.ErrAbortHandler; the master's middleware recovers from all others
				err = io.ErrUnexpectedEOF
			}
			w.WriteHeader(http.StatusOK)
			responseWriter.CloseWithError(err)
			body.CloseWithError(http.ErrBodyReadAfterClose)
		}()
		t.handler.ServeHTTP(w, in)
	}()
	resp := <-w.response
	if resp.Request = r; resp.Body == nil {
		resp.Body = response
	}
	return resp, nil
}

// localWriter is the response side of a localTransport.
type localWriter struct {
	header    http.Header
	out, body *io.PipeWriter
	once      sync.Once
	response  chan *http.Response
	upgraded  net.Conn
}

func (w *localWriter) Header() http.Header { return w.header }

func (w *localWriter) WriteHeader(status int) {
	w.once.Do(func() {
		resp := &http.Response{StatusCode: status, Header: w.header.Clone(), ProtoMajor: 1, ProtoMinor: 1, ContentLength: -1}
		if status == http.StatusSwitchingProtocols {
			w.upgraded, resp.Body = net.Pipe()
		}
		w.response <- resp
	})
}

// Hijack returns the connection of a response that has switched protocols.
func (w *localWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if w.upgraded == nil {
		return nil, nil, http.ErrNotSupported
	}
	return w.upgraded, bufio.NewReadWriter(bufio.NewReader(w.upgraded), bufio.NewWriter(w.upgraded)), nil
}

func (w *localWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.out.Write(p)
}

func (w *localWriter) Flush()                  { w.WriteHeader(http.StatusOK) }
func (w *localWriter) EnableFullDuplex() error { return nil }

// SetReadDeadline supports only a time in the past, with which a handler interrupts its own read.
func (w *localWriter) SetReadDeadline(t time.Time) error {
	if !t.IsZero() && t.Before(time.Now()) {
		w.body.CloseWithError(os.ErrDeadlineExceeded)
	}
	return nil
}
