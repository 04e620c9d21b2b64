package console

import (
	"cmp"
	"context"
	"log/slog"
	"mime"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// forwardedHeaders are the request headers that reach an API. No credential is among them.
var forwardedHeaders = []string{
	"Accept", "Content-Type", "Content-Length", "Expect", "Range", "If-Range", "If-Match", "If-None-Match",
	"Idempotency-Key", "Last-Event-ID", apicall.HeaderTenant,
}

// forward serves an API under a prefix, with the session's key in place of its cookie.
func (c *Console) forward(prefix string, api http.Handler) sessionHandler {
	api = http.StripPrefix(prefix, api)
	return func(w http.ResponseWriter, r *http.Request, s session) {
		ctx, cancel := c.whileValid(r.Context(), s)
		defer cancel()
		relay(c.running, w, r.WithContext(ctx), api, s.key)
	}
}

// relay passes a request to an API with key as its only credential. Streams end with running.
func relay(running context.Context, w http.ResponseWriter, r *http.Request, api http.Handler, key string) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	if r.Method == http.MethodGet { // it may be a stream; a write gets the server's usual time to finish
		defer context.AfterFunc(running, cancel)()
	}
	query := r.URL.Query()
	name := downloadName(query)
	query.Del(paramProof)
	query.Del("filename")

	out := r.Clone(ctx)
	out.URL.RawQuery, out.Header = query.Encode(), http.Header{}
	for _, header := range forwardedHeaders {
		for _, value := range r.Header.Values(header) {
			out.Header.Add(header, value)
		}
	}
	out.Header.Set(roleapi.HeaderAPIKey, key)
	out.Header.Set("X-Request-Id", logs.RequestID(ctx))
	api.ServeHTTP(&inertWriter{ResponseWriter: w, filename: name}, out)
}

// downloadName returns the name under which a browser saves a response, or "".
func downloadName(query url.Values) string {
	name := strings.Trim(path.Base(cmp.Or(query.Get("filename"), query.Get("path"), "/")), "/")
	if query.Get("archive") == "true" && !query.Has("filename") {
		return cmp.Or(name, "root") + ".tar"
	}
	return name
}

// inertWriter makes every response a download. An API returns content from sandboxes and agents,
// which must never become a page or a script of the console's origin.
type inertWriter struct {
	http.ResponseWriter
	filename string
	sent     bool
}

func (w *inertWriter) WriteHeader(status int) {
	if !w.sent && status >= http.StatusOK {
		w.sent = true
		h := w.Header()
		setCommonHeaders(h)
		h.Del("Set-Cookie")
		h.Set("X-Request-Id", h.Get("X-Request-Id")) // a proxied response repeats it
		h.Set("X-Accel-Buffering", "no")             // nginx would hold back a stream
		h.Set("Content-Type", cmp.Or(h.Get("Content-Type"), "application/octet-stream"))
		_, params, _ := mime.ParseMediaType(h.Get("Content-Disposition")) // the API's own name, if any
		if w.filename != "" {
			params = map[string]string{"filename": w.filename}
		}
		h.Set("Content-Disposition", cmp.Or(mime.FormatMediaType("attachment", params), "attachment"))
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *inertWriter) begin() {
	if !w.sent {
		w.WriteHeader(http.StatusOK)
	}
}

func (w *inertWriter) Write(p []byte) (int, error) {
	w.begin()
	return w.ResponseWriter.Write(p)
}

func (w *inertWriter) Flush() {
	w.begin()
	_ = http.NewResponseController(w.ResponseWriter).Flush() // the next write reports a lost connection
}

// Unwrap lets http.ResponseController reach the connection.
func (w *inertWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// cloudProxy returns a handler for the Workspace API.
func (c *Console) cloudProxy() (http.Handler, error) {
	if c.Config.CloudURL == "" {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			serve.WriteError(w, r, noCloud(fault.PeerUnavailable))
		}), nil
	}
	target, err := url.Parse(c.Config.CloudURL)
	if err != nil {
		return nil, fault.Wrap(fault.BadConfig, err, "console.cloud_url")
	}
	return proxyTo(target, apicall.NewHTTPClient(c.CloudTLS).Transport, c.Log), nil
}

// proxyTo returns a handler that calls the cloud role at target.
func proxyTo(target *url.URL, transport http.RoundTripper, log *slog.Logger) http.Handler {
	return serve.Relay(&httputil.ReverseProxy{
		Rewrite:       func(r *httputil.ProxyRequest) { r.SetURL(target) },
		Transport:     transport,
		FlushInterval: -1,
		ErrorLog:      slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() != nil {
				serve.WriteError(w, r, r.Context().Err())
				return
			}
			serve.WriteError(w, r, &fault.Error{Code: fault.PeerUnavailable, Message: "the Workspace API", Cause: err, Remedy: "check that the cloud role runs, and console.cloud_url"})
		},
	})
}
