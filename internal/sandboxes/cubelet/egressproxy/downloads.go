package egressproxy

import (
	"cmp"
	"compress/gzip"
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
	body    []byte // of a Git fetch
	started bool   // A part of the response has been written.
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
	x.note(err)
	if x.started {
		reset(c.tcp) // so that the program cannot take the part for the whole
		return
	}
	clear(w.Header())
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Connection", "close")
	http.Error(w, "Paddock's egress proxy: "+cmp.Or(x.plainURL(), string(x.name))+": "+why.reason, why.status)
}

// note logs why the request did not get a lasting answer.
func (x *frozenRequest) note(err error) {
	url := x.plainURL()
	x.client.meter.noteURL(x.name, err, url[:min(len(url), maxLoggedURL)])
}

// plainURL leaves out the query, which may hold a token.
func (x *frozenRequest) plainURL() string {
	url, _, _ := strings.Cut(x.key.URL, "?")
	return url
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
	case recording.IsGitFetch(x.r):
		if !x.client.sandbox.gitFetches.acquire() {
			return errLimit
		}
		defer x.client.sandbox.gitFetches.release()
		if err := x.readFetch(); err != nil {
			return err
		}
	case x.r.Method != http.MethodGet && x.r.Method != http.MethodHead:
		return x.refuseMethod()
	}
	if x.dir.Writable {
		return x.record()
	}
	answer, err := x.dir.Next(x.key)
	if errors.Is(err, recordingdir.ErrNoEntry) && x.key.Fetch != "" && errors.Is(x.refuseMethod(), errMethodAgain) {
		return errMethodAgain // A recording of 0.6.0 has only a note that the fetch was refused.
	}
	if err != nil {
		return x.storageRefusal(err)
	}
	return x.replay(answer)
}

// readFetch reads the body of a Git fetch, which completes its key.
func (x *frozenRequest) readFetch() (err error) {
	var body io.Reader = x.r.Body
	if x.r.Header.Get("Content-Encoding") == "gzip" {
		if body, err = gzip.NewReader(body); err != nil {
			return errFetch
		}
	}
	x.body, err = io.ReadAll(io.LimitReader(body, recording.MaxFetchBytes+1))
	x.key.Fetch = recording.FetchDigest(x.body)
	if err != nil || len(x.body) > recording.MaxFetchBytes || x.key.Fetch == "" {
		return errFetch
	}
	return nil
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
	x.key = recording.NewKey(r.Method, scheme+string(x.name)+x.uri, r.Header)
	if x.to, err = config.route(x.name, c.dialed); err == nil && !x.key.Valid() {
		return errLongRequest
	}
	return err
}

// refuseMethod refuses a request that is no download. A recording notes it, so that a replay knows that it is no miss.
func (x *frozenRequest) refuseMethod() error {
	note := recording.Entry{Key: recording.Key{Method: x.r.Method, URL: x.plainURL()}}
	if x.dir.Writable {
		if err := x.dir.Add(note); err != nil {
			return x.storageRefusal(err)
		}
		return errMethod
	}
	switch _, err := x.dir.Next(note.Key); {
	case err == nil:
		return errMethodAgain
	case errors.Is(err, recordingdir.ErrNoEntry):
		return errMethod
	default:
		return x.storageRefusal(err)
	}
}

// replay sends a stored answer. If that was recorded for another request, net/http serves ranges and conditions from it.
func (x *frozenRequest) replay(a recordingdir.Answer) error {
	body, err := x.dir.Body(x.client.sandbox.ctx, a.Entry) // The check outlasts a program that gives up, so its retry is quick.
	if err != nil {
		return x.storageRefusal(err)
	}
	defer body.Close()
	content := &watchedFile{file: body}
	own := recording.Digests{} // A redirect often repeats the request's query, and some programs check that.
	own.Conceal(x.uri)
	x.start(a.WithURLs(own.Reveal))
	if a.Transient() && a.Last {
		x.note(serverError(a.Status))
	}
	if !a.Exact && a.Whole() && a.Status == http.StatusOK {
		modified, _ := http.ParseTime(a.Header["Last-Modified"]) // The zero time stands for none.
		x.w.Header().Del("Content-Length")
		http.ServeContent(x.w, x.r, "", modified, content)
	} else {
		if a.Method != http.MethodHead {
			x.w.Header().Set("Content-Length", strconv.FormatInt(a.Size, 10))
		}
		x.w.WriteHeader(a.Status)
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
	header := x.w.Header()
	header["Content-Type"], header["Date"] = nil, nil // so that net/http adds neither
	for name, value := range e.Header {
		header[name] = strings.Split(value, "\n")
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
