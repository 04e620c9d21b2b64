package egressproxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/recordingdir"
	"github.com/paddock-dev/paddock/internal/sandboxes/recording"
)

// frozenConn is a connection whose requests are recorded or replayed: a client, or TLS over it.
type frozenConn struct {
	net.Conn
	client *client
}

// newDownloadServer returns the server for the frozenConns of all sandboxes. Every package manager speaks HTTP/1.
func newDownloadServer() *http.Server {
	return &http.Server{
		DisableGeneralOptionsHandler: true, ReadHeaderTimeout: headerTimeout, IdleTimeout: clientIdleTimeout, MaxHeaderBytes: maxHeader,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, clientKey{}, c.(frozenConn).client)
		},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Context().Value(clientKey{}).(*client).serveDownload(w, r)
		}),
	}
}

// serveDownloads hands conn, which is c or TLS over it, to the server, which closes it.
func (c *client) serveDownloads(conn net.Conn) {
	_ = c.sandbox.server.downloads.Serve(&singleListener{conn: frozenConn{conn, c}}) // returns at the second Accept
}

// frozenRequest is one request for a name that is recorded or replayed.
type frozenRequest struct {
	exchange
	w       http.ResponseWriter
	r       *http.Request
	dir     *recordingdir.Dir
	uri     string // the path and the query
	key     recording.Key
	started bool // A part of the response has been written.
}

func (c *client) serveDownload(w http.ResponseWriter, r *http.Request) {
	x := &frozenRequest{exchange: exchange{client: c, name: c.name}, w: w, r: r, dir: c.sandbox.recording.Load()}
	err := error(errLimit)
	if c.sandbox.requests.acquire() {
		defer c.sandbox.requests.release()
		c.sandbox.downloading.Add(1)
		defer c.sandbox.downloading.Add(-1)
		err = x.respond()
	}
	if err == nil {
		return
	}
	why := refusalOf(err)
	logged, _, _ := strings.Cut(x.key.URL, "?") // A query may hold a token.
	c.meter.noteURL(x.name, why, logged[:min(len(logged), maxLoggedURL)])
	if x.started {
		reset(c.tcp) // so that the program cannot take the part for the whole
		return
	}
	clear(w.Header())
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Connection", "close")
	http.Error(w, "Paddock's egress proxy: "+cmp.Or(logged, string(x.name))+": "+why.reason, why.status)
}

func (x *frozenRequest) respond() error {
	if err := x.identify(); err != nil {
		return err
	}
	switch header := x.r.Header; {
	case x.dir == nil:
		return errUnreadable
	case len(header["Authorization"])+len(header["Proxy-Authorization"]) > 0:
		return errCredentials
	case x.r.Method != http.MethodGet && x.r.Method != http.MethodHead:
		return x.refuseMethod()
	}
	e, err := x.dir.Lookup(x.key)
	if errors.Is(err, recordingdir.ErrNoEntry) && x.dir.Writable {
		if err := x.record(); err != nil || x.started {
			return err
		}
		e, err = x.dir.Lookup(x.key)
	}
	if err != nil {
		return x.storageRefusal(err)
	}
	return x.replay(e)
}

// identify checks the request against the current policy, and finds its key.
func (x *frozenRequest) identify() (err error) {
	c, r, config := x.client, x.r, x.client.sandbox.config.Load()
	scheme := "https://"
	if c.dialed.Port() == httpPort {
		scheme, x.name = "http://", hostName(r.Host, httpPort)
	} else if hostName(r.Host, httpsPort) != c.name {
		return errHost
	}
	if !config.Policy.Freezes(x.name) {
		return errMixed
	}
	x.uri = r.RequestURI
	if r.URL.IsAbs() {
		x.uri = r.URL.RequestURI()
	}
	x.uri = recording.Escape(x.uri)
	if !strings.HasPrefix(x.uri, "/") {
		return errTarget
	}
	x.key = recording.Key{Method: http.MethodGet, URL: scheme + string(x.name) + x.uri, Accept: recording.Escape(strings.Join(r.Header["Accept"], ", "))}
	if x.to, err = config.route(x.name, c.dialed); err == nil && !x.key.Valid() {
		return errLongRequest
	}
	return err
}

// refuseMethod refuses a request that is no download. A recording notes it, so that a replay knows that it is no miss.
func (x *frozenRequest) refuseMethod() error {
	url, _, _ := strings.Cut(x.key.URL, "?")
	note := recording.Entry{Key: recording.Key{Method: x.r.Method, URL: url}}
	if !note.Valid() {
		return errLongRequest
	}
	if x.dir.Writable {
		if err := x.dir.Add(note); err != nil {
			return x.storageRefusal(err)
		}
		return errMethod
	}
	switch _, err := x.dir.Lookup(note.Key); {
	case err == nil:
		return errMethodAgain
	case errors.Is(err, recordingdir.ErrNoEntry):
		return errMethod
	default:
		return x.storageRefusal(err)
	}
}

// replay sends a stored response. For a file, net/http also serves ranges and conditions.
func (x *frozenRequest) replay(e recording.Entry) error {
	body, err := x.dir.Body(x.client.sandbox.ctx, e) // The check outlasts a program that gives up, so its retry is quick.
	if err != nil {
		return x.storageRefusal(err)
	}
	defer body.Close()
	content := &watchedFile{file: body}
	x.start(e)
	if e.Status == http.StatusOK {
		modified, _ := http.ParseTime(e.Header["Last-Modified"]) // The zero time stands for none.
		http.ServeContent(x.w, x.r, "", modified, content)
	} else {
		x.w.Header().Set("Content-Length", strconv.FormatInt(e.Size, 10))
		x.w.WriteHeader(e.Status)
		_, _ = io.Copy(x.w, content) // The program may be gone, and content keeps the other errors.
	}
	if content.failed.Load() {
		return errUnreadable
	}
	return nil
}

// start sets the header of the response, and logs the request as allowed.
func (x *frozenRequest) start(e recording.Entry) {
	x.started = true
	x.w.Header()["Content-Type"] = nil // so that net/http does not guess one
	own := recording.Digests{}         // A redirect often repeats the request's query, and some programs check that.
	own.Conceal(x.uri)
	for name, value := range e.WithURLs(own.Reveal).WithURLs(x.client.sandbox.queries.reveal).Header {
		x.w.Header().Set(name, value)
	}
	x.client.meter.note(x.name, nil)
}

// watchedFile remembers a failed read, which http.ServeContent does not report.
type watchedFile struct {
	file   *os.File
	failed atomic.Bool // Several ranges are read by another goroutine.
}

func (f *watchedFile) Read(p []byte) (int, error) {
	n, err := f.file.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		f.failed.Store(true)
	}
	return n, err
}

func (f *watchedFile) Seek(offset int64, whence int) (int64, error) {
	return f.file.Seek(offset, whence)
}
