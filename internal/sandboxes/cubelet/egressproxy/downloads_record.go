package egressproxy

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/proxywire"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/recordingdir"
	"github.com/paddock-dev/paddock/internal/sandboxes/recording"
)

const (
	// stallTimeout ends a download from a server that sends nothing, once the program has left.
	stallTimeout = 2 * time.Minute
	// maxScreenedBytes bounds the body of a redirect or an error that is searched for the request's query.
	maxScreenedBytes = 256 << 10
)

// forwardedHeaders are the program's headers that reach the server. No cookie or key is among them, so the answer is a public one.
var forwardedHeaders = slices.Concat([]string{"Accept", "Cache-Control", "Git-Protocol", "User-Agent"}, recording.PartHeaders)

// record sends the request to the server. The program gets the answer as it arrives, and the recording gets all
// of it, even if the program leaves.
func (x *frozenRequest) record() error {
	conn, _, err := x.client.sandbox.dialHTTP(x.to, protocolHTTP1)
	if err != nil {
		return err
	}
	defer conn.Close()
	response, err := x.fetch(conn) //nolint:bodyclose // Closing the body would read the rest of it.
	if err != nil {
		return err
	}
	draft, err := x.dir.NewDraft()
	if err != nil {
		return x.storageRefusal(err)
	}
	defer draft.Close()
	e := recording.NewEntry(x.key, response.StatusCode, response.Header)
	x.start(e)
	x.w.WriteHeader(e.Status)
	if e.Transient() {
		x.note(serverError(e.Status))
	}
	if tokens := recording.Tokens(x.uri, e.Header["Location"]); e.Status >= http.StatusMultipleChoices && len(tokens) > 0 {
		return x.storeScreened(draft, e, response, tokens)
	}
	return x.relay(response, draft, func() error { return draft.Commit(x.client.sandbox.ctx, e) })
}

// storeScreened stores a redirect or an error, without its body if that may repeat one of the tokens.
func (x *frozenRequest) storeScreened(draft *recordingdir.Draft, e recording.Entry, response *http.Response, tokens []string) error {
	var body bytes.Buffer
	keep := writerFunc(func(p []byte) (int, error) {
		body.Write(p[:min(len(p), maxScreenedBytes+1-body.Len())])
		return len(p), nil
	})
	return x.relay(response, keep, func() error {
		repeats := slices.ContainsFunc(tokens, func(token string) bool { return bytes.Contains(body.Bytes(), []byte(token)) })
		if repeats || body.Len() > maxScreenedBytes || e.Header["Content-Encoding"] != "" {
			body.Reset()
			delete(e.Header, "Content-Encoding")
		}
		if _, err := draft.Write(body.Bytes()); err != nil {
			return err
		}
		return draft.Commit(x.client.sandbox.ctx, e)
	})
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// fetch sends the proxy's own request. It does not ask the server to close the connection, because some servers would
// then not mark the end of the body.
func (x *frozenRequest) fetch(conn *serverConn) (*http.Response, error) {
	r := &request{method: x.r.Method, target: x.uri, header: fields{"Host: " + string(x.name), "Accept-Encoding: identity"}}
	for _, name := range forwardedHeaders {
		for _, value := range x.r.Header[name] {
			r.header = append(r.header, name+": "+value)
		}
	}
	if x.key.Fetch != "" {
		r.header = append(r.header, "Content-Type: "+x.r.Header.Get("Content-Type"), "Content-Length: "+strconv.Itoa(len(x.body)))
	}
	if conn.origin != "" {
		if err := r.addressTo(conn); err != nil {
			return nil, err
		}
	}
	_ = conn.SetWriteDeadline(time.Now().Add(stallTimeout)) // fails only on a closed connection, as do the calls below
	out := bufio.NewWriter(conn)
	r.header.writeAfter(out, r.method+" "+r.origin+r.target+" HTTP/1.1")
	if _, err := out.Write(x.body); err != nil || out.Flush() != nil {
		return nil, errResponse
	}
	// While the program waits, its own patience decides, as it would without a recording.
	program := x.r.Context()
	impatient := func() { _ = conn.SetReadDeadline(time.Now().Add(stallTimeout)) }
	context.AfterFunc(program, impatient)
	limited := &io.LimitedReader{N: maxHeader, R: readerFunc(func(p []byte) (int, error) {
		if program.Err() != nil {
			impatient()
		}
		return conn.Read(p)
	})}
	in := bufio.NewReader(limited)
	response, err := http.ReadResponse(in, x.r)
	for err == nil && response.StatusCode/100 == 1 {
		response, err = http.ReadResponse(in, x.r)
	}
	limited.N = math.MaxInt64
	if err != nil || response.StatusCode < http.StatusOK {
		return nil, errResponse
	}
	if conn.via != nil && proxywire.FromProxy(response.StatusCode, response.Header) {
		return nil, proxywire.RefusalOf(response.StatusCode, response.Header)
	}
	if conn.origin != "" && conn.via.User != nil && response.StatusCode >= http.StatusBadRequest {
		// Not every proxy marks its error pages, and they can quote its password.
		response.Header, response.Body, response.ContentLength = http.Header{}, http.NoBody, 0
	}
	return response, nil
}

// relay copies a body to the program and to the recording. The program gets the end of the response only after
// commit, so it never has a complete one that the recording lacks.
func (x *frozenRequest) relay(response *http.Response, store io.Writer, commit func() error) error {
	control, present := http.NewResponseController(x.w), true
	send := func(p []byte) {
		if present {
			_, err := x.w.Write(p)
			present = err == nil && control.Flush() == nil // A replay may still want the body.
		}
	}
	if response.Body != http.NoBody {
		send(nil) // the header
	}
	buffer, left := buffers.Get(), response.ContentLength // negative if the end of the chunks completes the response
	defer buffers.Put(buffer)
	var last []byte
	for left != 0 {
		n, readErr := response.Body.Read(buffer)
		if _, err := store.Write(buffer[:n]); err != nil {
			return x.storageRefusal(err)
		}
		left -= int64(n)
		if left == 0 {
			last = buffer[:n]
		} else if n > 0 {
			send(buffer[:n])
		}
		if errors.Is(readErr, io.EOF) {
			break
		} else if readErr != nil {
			return errPartial
		}
	}
	if err := commit(); err != nil {
		return x.storageRefusal(err)
	}
	if len(last) > 0 {
		send(last)
	}
	return nil
}
