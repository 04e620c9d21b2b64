package proxy

import (
	"net/http"
	"net/http/httptrace"

	"github.com/paddock-dev/paddock/internal/roleapi"
)

// maxResends limits how many successive idle pauses one request may meet.
const maxResends = 10

// inPause reports whether a sandbox is between the start of a pause and the end of its resume.
func inPause(route roleapi.Route) bool {
	return route.Status == "PAUSING" || route.Status == "PAUSED" || route.Status == "RESUMING"
}

// resendAfterPause resumes a sandbox whose pause began between the lookup of its route and the
// connection, and sends the request again. A request that got a connection is never resent: the
// sandbox may have acted on it.
func (p *Proxy) resendAfterPause(w http.ResponseWriter, r *http.Request, t target) {
	for resends := 1; ; resends++ {
		routeVersion := p.routes.version(t.id)
		route, err := p.wake(r.Context(), t.id)
		if rej := p.unreachable(r.Context(), t, route, err); rej != nil {
			p.reject(w, r, t, *rej)
			return
		}
		h := &hop{target: t, route: route, mayResend: route.IdlePause && resends < maxResends}
		if p.send(w, r, h, routeVersion); !h.resend {
			return
		}
	}
}

// watch returns a copy of r that sets h.connected.
func (h *hop) watch(r *http.Request) *http.Request {
	return r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) {
			if !h.failed.Load() {
				h.connected.Store(true)
			}
		},
	}))
}
