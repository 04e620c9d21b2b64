// Package cubecli serves CubeSandbox's cubemastercli. That client sends no key, discards the
// body of any response that is not 200, and expects CubeMaster's shapes where the master's API has
// its own. The handler is a client of the master with one key, so it must listen on loopback only.
package cubecli

import (
	"cmp"
	"io"
	"log/slog"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

const maxBodyBytes = 1 << 20

// forwarded are the routes whose successful responses need no translation. Commands, files, port
// forwards and token lookups are deliberately absent.
var forwarded = []string{
	"GET /notify/health",
	"POST /cube/sandbox", "DELETE /cube/sandbox", "POST /cube/sandbox/preview", "POST /cube/sandbox/update",
	"POST /cube/sandbox/timeout", "POST /cube/sandbox/refresh", "POST /cube/sandbox/rollback",
	"GET /cube/snapshot", "DELETE /cube/snapshot", "GET /cube/rootfs-artifact",
	"GET /cube/template", "POST /cube/template", "DELETE /cube/template",
	"GET /cube/template/from-image", "POST /cube/template/from-image", "POST /cube/template/redo",
	"GET /cube/template/migrate", "POST /cube/template/migrate",
	"GET /cube/template/build/{build_id}/status", "PUT /cube/template/{template_id}/alias",
}

// Deps are the dependencies of the handler.
type Deps struct {
	MasterURL string
	APIKey    string // every request acts as this key
	Log       *slog.Logger
	Metrics   prometheus.Registerer
	TLS       *mtls.Keyring // nil: plain text
}

type handler struct {
	api *client.Client
	raw apicall.Caller
	log *slog.Logger
}

// New returns the handler of the listener.
func New(d Deps) http.Handler {
	connections := apicall.NewHTTPClient(d.TLS.ClientTLS())
	h := &handler{
		api: client.New(d.MasterURL, d.APIKey, client.WithInsecureHTTP(), client.WithHTTPClient(connections), client.WithRequestHook(roleapi.Propagate)),
		raw: apicall.Caller{Base: strings.TrimRight(d.MasterURL, "/"), Header: roleapi.HeaderAPIKey, Secret: d.APIKey, Peer: "master", HTTP: connections},
		log: d.Log,
	}
	mux := http.NewServeMux()
	for _, pattern := range forwarded {
		mux.Handle(pattern, guard(h.forward))
	}
	for pattern, translate := range map[string]func(*http.Request) (any, error){
		"GET /cube/sandbox/list":                          h.listSandboxes,
		"POST /cube/sandbox/list":                         h.listSandboxes,
		"GET /cube/sandbox/info":                          h.sandboxInfo,
		"POST /cube/sandbox/info":                         h.sandboxInfo,
		"POST /cube/sandbox/commit":                       h.commit,
		"GET /internal/node":                              h.listNodes,
		"PUT /internal/meta/nodes/{node_id}/isolation":    h.isolate,
		"DELETE /internal/meta/nodes/{node_id}/isolation": h.isolate,
		"/": unknownRoute,
	} {
		mux.Handle(pattern, guard(func(w http.ResponseWriter, r *http.Request) {
			if body, err := translate(r); err != nil {
				writeFailure(w, r, err)
			} else {
				serve.WriteJSON(w, http.StatusOK, body)
			}
		}))
	}
	return serve.NewMiddleware("cubemaster", d.Log, d.Metrics).Wrap(mux)
}

func unknownRoute(r *http.Request) (any, error) {
	return nil, &fault.Error{
		Code: fault.NotFound, Message: "the CubeMaster listener does not serve " + fault.Clip(r.Method+" "+r.URL.Path, 256),
		Remedy: "use the paddock command or the master's API",
	}
}

// forward repeats a request to the master, with the configured key instead of any of the caller's.
func (h *handler) forward(w http.ResponseWriter, r *http.Request) {
	caller := h.raw
	caller.Prepare = func(out *http.Request) {
		roleapi.Propagate(out)
		out.ContentLength = r.ContentLength
		if name := r.Header.Get(roleapi.HeaderCaller); name != "" {
			out.Header.Set(roleapi.HeaderCaller, name)
		}
	}
	resp, err := caller.Do(r.Context(), r.Method, r.URL.RequestURI(), r.Body, r.Header.Get("Content-Type"))
	if err != nil {
		writeFailure(w, r, err)
		return
	}
	defer resp.Body.Close()
	w.Header().Set("Content-Type", resp.Header.Get("Content-Type"))
	if _, err := io.Copy(w, resp.Body); err != nil {
		panic(http.ErrAbortHandler) // a truncated response must not look complete
	}
}

// writeFailure reports err with HTTP 200. The client prints only ret_msg, so that has the remedy too.
func writeFailure(w http.ResponseWriter, r *http.Request, err error) {
	detail := client.ErrorDetail(serve.RecordError(w, r, err))
	serve.WriteJSON(w, http.StatusOK, client.Envelope{
		RequestID: logs.RequestID(r.Context()),
		Ret:       client.Ret{Code: fault.Of(err).RetCode(), Message: detail.Message + "; " + detail.Remedy},
		Error:     &detail,
	})
}

// success returns the envelope of a response. It repeats the caller's request ID, if there is one.
func success(r *http.Request, requestID string) client.Envelope {
	return roleapi.OK(cmp.Or(requestID, r.URL.Query().Get("requestID"), logs.RequestID(r.Context())))
}
