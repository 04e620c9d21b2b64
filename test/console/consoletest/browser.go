// Package consoletest calls the web console's server as its page does.
package consoletest

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/paddock-dev/paddock/client"
)

// Patience bounds every wait.
const Patience = 2 * time.Minute

// Browser holds what a browser keeps of a session. Copy it to vary a request.
type Browser struct {
	T      testing.TB
	HTTP   *http.Client
	URL    string // of the master
	Origin string
	Cookie *http.Cookie
	Proof  string
}

// Response is a response that was read to its end.
type Response struct {
	Status int
	Header http.Header
	Body   string
}

// New returns a browser without a session.
func New(t testing.TB, url string) Browser {
	return Browser{T: t, HTTP: http.DefaultClient, URL: url, Origin: url}
}

func (b Browser) check(err error) {
	b.T.Helper()
	if err != nil {
		b.T.Fatal(err)
	}
}

func (b Browser) header(pairs []string) http.Header {
	h := http.Header{}
	if b.Origin != "" {
		h.Set("Origin", b.Origin)
	}
	if b.Cookie != nil {
		h.Set("Cookie", b.Cookie.Name+"="+b.Cookie.Value)
	}
	if b.Proof != "" {
		h.Set("X-Paddock-Proof", b.Proof)
	}
	for i := 0; i < len(pairs); i += 2 {
		h.Set(pairs[i], pairs[i+1])
	}
	return h
}

// Open sends a request such as "GET /ui/", with headers as names and values. The body is closed when
// the test ends.
func (b Browser) Open(call, body string, headers ...string) (status int, header http.Header, stream io.Reader) {
	b.T.Helper()
	ctx, cancel := context.WithTimeout(b.T.Context(), Patience)
	b.T.Cleanup(cancel)
	method, path, _ := strings.Cut(call, " ")
	r, err := http.NewRequestWithContext(ctx, method, b.URL+path, strings.NewReader(body))
	b.check(err)
	r.Header = b.header(headers)
	resp, err := b.HTTP.Do(r) //nolint:bodyclose // in the cleanup
	b.check(err)
	b.T.Cleanup(func() { _ = resp.Body.Close() })
	return resp.StatusCode, resp.Header, resp.Body
}

// Expect sends a request as Open does, and fails the test unless the response has the status.
func (b Browser) Expect(want int, call, body string, headers ...string) Response {
	b.T.Helper()
	status, header, stream := b.Open(call, body, headers...)
	text, err := io.ReadAll(stream)
	b.check(err)
	if status != want {
		b.T.Fatalf("%s %v: status %d, want %d: %.400s", call, headers, status, want, text)
	}
	return Response{status, header, string(text)}
}

// Login returns the browser with a new session. field is "key" or "token".
func (b Browser) Login(field, secret string) Browser {
	b.T.Helper()
	resp := b.Expect(http.StatusOK, "POST /ui/api/session", `{"`+field+`":"`+secret+`"}`)
	var session struct{ Proof string }
	b.check(json.Unmarshal([]byte(resp.Body), &session))
	var err error
	b.Cookie, err = http.ParseSetCookie(resp.Header.Get("Set-Cookie"))
	b.check(err)
	b.Proof = session.Proof
	return b
}

// At returns the browser with its session, at another master.
func (b Browser) At(url string) Browser {
	b.URL, b.Origin = url, url
	return b
}

// Frame is a text message from the terminal.
type Frame struct {
	Type, Terminal string
	Resumed        bool
	Offset         int64
	Code           int
	Error          client.ErrorDetail
}

// Terminal is a connection to a terminal.
type Terminal struct {
	Browser
	Conn   *websocket.Conn
	Ready  Frame // the first frame
	Output string
	ctx    context.Context
}

// Dial opens a terminal's WebSocket and reads its first frame. If the upgrade is refused, it returns
// nil and the status.
func (b Browser) Dial(query string) (*Terminal, int) {
	b.T.Helper()
	t, status := b.dial("terminal", query)
	if t != nil {
		t.Ready = t.NextFrame()
	}
	return t, status
}

// DialScreen is like [Browser.Dial] for a screen, which has no first frame.
func (b Browser) DialScreen(query string) (*Terminal, int) {
	b.T.Helper()
	return b.dial("screen", query)
}

func (b Browser) dial(route, query string) (*Terminal, int) {
	b.T.Helper()
	ctx, cancel := context.WithTimeout(b.T.Context(), Patience)
	b.T.Cleanup(cancel)
	h := b.header(nil)
	h.Del("X-Paddock-Proof")                                                                                                                              // a WebSocket cannot have it
	conn, resp, err := websocket.Dial(ctx, b.URL+"/ui/api/"+route+"?proof="+b.Proof+"&"+query, &websocket.DialOptions{HTTPClient: b.HTTP, HTTPHeader: h}) //nolint:bodyclose // Dial closes it
	if err != nil && resp != nil {
		return nil, resp.StatusCode
	}
	b.check(err)
	b.T.Cleanup(func() { _ = conn.CloseNow() })
	conn.SetReadLimit(-1)
	return &Terminal{Browser: b, Conn: conn, ctx: ctx}, resp.StatusCode
}

// Type sends input.
func (t *Terminal) Type(text string) {
	t.T.Helper()
	t.check(t.Conn.Write(t.ctx, websocket.MessageBinary, []byte(text)))
}

// Send sends a text frame.
func (t *Terminal) Send(text string) {
	t.T.Helper()
	t.check(t.Conn.Write(t.ctx, websocket.MessageText, []byte(text)))
}

// read adds a message to Output, or returns it as a frame.
func (t *Terminal) read() (f Frame) {
	t.T.Helper()
	kind, data, err := t.Conn.Read(t.ctx)
	switch {
	case err != nil:
		t.T.Fatalf("%v, after the output %.2000q", err, t.Output)
	case kind == websocket.MessageText:
		t.check(json.Unmarshal(data, &f))
	default:
		t.Output += string(data)
	}
	return f
}

// NextFrame reads up to the next text frame.
func (t *Terminal) NextFrame() (f Frame) {
	t.T.Helper()
	for f.Type == "" {
		f = t.read()
	}
	return f
}

// Await reads until the output contains text.
func (t *Terminal) Await(text string) {
	t.T.Helper()
	for !strings.Contains(t.Output, text) {
		if f := t.read(); f.Type != "" {
			t.T.Fatalf("got %+v, not %.100q, after %.2000q", f, text, t.Output)
		}
	}
}
