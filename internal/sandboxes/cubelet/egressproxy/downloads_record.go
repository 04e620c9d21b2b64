package egressproxy

import (
	"bufio"
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/proxywire"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/recordingdir"
	"github.com/paddock-dev/paddock/internal/sandboxes/recording"
)

// stallTimeout ends a download from a server that sends nothing. A program that reads nothing loses its copy after it.
const stallTimeout = 2 * time.Minute

// record stores the server's response, unless another request has done so meanwhile. It fetches the whole body, even if
// the program wants a part or leaves. A program that wants all of it gets it while it arrives, because some wait only seconds.
func (x *frozenRequest) record() error {
	release, err := x.client.sandbox.awaitTurn(x.r.Context(), x.key.Concealed())
	if err != nil {
		panic(http.ErrAbortHandler) // The program has left, and the other request logs the outcome.
	}
	defer release()
	if _, err := x.dir.Lookup(x.key); !errors.Is(err, recordingdir.ErrNoEntry) {
		return nil
	}
	if recording.HasDigests(x.uri) {
		return errConcealed
	}
	conn, _, err := x.client.sandbox.dialHTTP(x.to, protocolHTTP1)
	if err != nil {
		return err
	}
	defer conn.Close()
	response, err := x.fetch(conn) //nolint:bodyclose // Closing the body would read the rest of it.
	if err != nil {
		return err
	}
	e, storable := recording.NewEntry(x.key, response.StatusCode, response.Header)
	if !storable {
		return unstorable(response.StatusCode)
	}
	if e.Status == http.StatusOK && response.ContentLength < 0 && len(response.TransferEncoding) == 0 {
		return errUnframed
	}
	e.WithURLs(x.client.sandbox.queries.remember)
	if e.Status >= http.StatusMultipleChoices && strings.ContainsAny(x.uri+e.Header["Location"], "?#") { // Redirects and errors often repeat the URL.
		response.Body = http.NoBody
		delete(e.Header, "Content-Encoding")
	}
	draft, err := x.dir.NewDraft()
	if err != nil {
		return x.storageRefusal(err)
	}
	defer draft.Close()
	copyTo := io.Discard
	if x.r.Method == http.MethodGet && x.r.Header.Get("Range") == "" && e.Status == http.StatusOK && response.ContentLength != 0 {
		x.start(e)
		if copyTo = x.w; response.ContentLength > 0 {
			x.w.Header().Set("Content-Length", strconv.FormatInt(response.ContentLength, 10))
		}
	}
	return x.store(draft, e, response.Body, copyTo)
}

// maxRecordedQueries bounds the parameters that a sandbox's recordedQueries has.
const maxRecordedQueries = 4096

// recordedQueries has the queries of the latest redirects that a sandbox has recorded. The recording has only their
// digests, but the program needs the real URL to follow one.
type recordedQueries struct {
	mu             sync.Mutex
	newer, earlier recording.Digests
}

func (q *recordedQueries) remember(url string) string {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.newer == nil || len(q.newer) >= maxRecordedQueries/2 {
		q.newer, q.earlier = recording.Digests{}, q.newer
	}
	return q.newer.Conceal(url)
}

func (q *recordedQueries) reveal(url string) string {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.earlier.Reveal(q.newer.Reveal(url))
}

// awaitTurn makes the requests for one key take turns, so that all get the first response.
func (s *sandbox) awaitTurn(ctx context.Context, key recording.Key) (release func(), _ error) {
	done := make(chan struct{})
	for {
		other, busy := s.fetches.LoadOrStore(key, done)
		if !busy {
			return func() { s.fetches.Delete(key); close(done) }, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// fetch sends the proxy's own request. Of the program's fields it has only two, so no cookie or key can shape the response.
// It does not ask the server to close the connection, because some servers would then not mark the end of the body.
func (x *frozenRequest) fetch(conn *serverConn) (*http.Response, error) {
	r := &request{method: http.MethodGet, target: x.uri, header: fields{"Host: " + string(x.name), "Accept-Encoding: identity"}}
	for _, name := range []string{"Accept", "User-Agent"} {
		for _, value := range x.r.Header[name] {
			r.header = append(r.header, name+": "+value)
		}
	}
	if conn.origin != "" {
		if err := r.addressTo(conn); err != nil {
			return nil, err
		}
	}
	_ = conn.SetWriteDeadline(time.Now().Add(stallTimeout)) // fails only on a closed connection, as does the call below
	out := bufio.NewWriter(conn)
	if r.header.writeAfter(out, r.method+" "+r.origin+r.target+" HTTP/1.1"); out.Flush() != nil {
		return nil, errResponse
	}
	limited := &io.LimitedReader{N: maxHeader, R: readerFunc(func(p []byte) (int, error) {
		_ = conn.SetReadDeadline(time.Now().Add(stallTimeout))
		return conn.Read(p)
	})}
	in := bufio.NewReader(limited)
	response, err := http.ReadResponse(in, nil)
	for err == nil && response.StatusCode/100 == 1 {
		response, err = http.ReadResponse(in, nil)
	}
	limited.N = math.MaxInt64
	if err != nil {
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

// store writes body to the recording and to the program. The program gets the last byte only after the
// commit, so it never has a complete response that the recording lacks.
func (x *frozenRequest) store(draft *recordingdir.Draft, e recording.Entry, body io.Reader, program io.Writer) error {
	control := http.NewResponseController(x.w)
	defer func() { _ = control.SetWriteDeadline(time.Time{}) }()
	send := func(p []byte) {
		_ = control.SetWriteDeadline(time.Now().Add(stallTimeout))
		if _, err := program.Write(p); err != nil || x.started && control.Flush() != nil {
			program = io.Discard // A replay may still want the body.
		}
	}
	buffer, held := buffers.Get(), 0
	defer buffers.Put(buffer)
	for {
		n, readErr := body.Read(buffer[held:])
		if _, err := draft.Write(buffer[held:][:n]); err != nil {
			return x.storageRefusal(err)
		}
		if n > 0 {
			last := held + n - 1
			send(buffer[:last])
			buffer[0], held = buffer[last], 1
		}
		if errors.Is(readErr, io.EOF) {
			break
		} else if readErr != nil {
			return errPartial
		}
	}
	if err := draft.Commit(x.client.sandbox.ctx, e); err != nil {
		return x.storageRefusal(err)
	}
	send(buffer[:held])
	return nil
}
