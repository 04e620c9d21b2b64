package server

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// openMetrics serves health and metrics for a standalone role whose own listener cannot: it speaks
// gRPC, or faces the public.
func (p *process) openMetrics(ctx context.Context, role string) error {
	address := map[string]string{"cubelet": p.cfg.Cubelet.MetricsListen, "proxy": p.cfg.Proxy.MetricsListen, "e2b": p.cfg.E2B.MetricsListen}[role]
	if address == "" {
		return nil
	}
	l, err := serve.Listen(ctx, role+".metrics_listen", address)
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+roleapi.PathMasterHealth, healthy)
	mux.Handle("GET "+roleapi.PathMetrics, telemetry.Handler(p.metrics))
	face := "metrics" // the E2B API has the label "e2b" already
	if role == "cubelet" {
		face = role
		mux.HandleFunc("GET /notify/ready", func(w http.ResponseWriter, r *http.Request) { readyAfter(p.cubelet.Reported(), w, r) })
	}
	h := p.readiness(role).Wrap(serve.NewMiddleware(face, p.log, p.metrics).Wrap(mux))
	p.parts = append(p.parts, serve.Named{Name: role + ".metrics", Service: serve.HTTPOn(cmp.Or(p.controlKeys, p.hostKeys).Listener(l), p.log, h)})
	p.listening = append(p.listening, fmt.Sprintf("%-15s %s", role+" metrics", l.Addr()))
	return nil
}

func healthy(w http.ResponseWriter, r *http.Request) {
	serve.WriteJSON(w, http.StatusOK, roleapi.OK(logs.RequestID(r.Context())))
}

// readyAfter fails until the master has accepted a heartbeat, so that a rollout stops at the first
// host that cannot register. A later outage of the master does not make the host unready.
func readyAfter(reported <-chan struct{}, w http.ResponseWriter, r *http.Request) {
	select {
	case <-reported:
		healthy(w, r)
	default:
		serve.WriteError(w, r, fault.New(fault.PeerUnavailable, "the master has not accepted a heartbeat of this host yet"))
	}
}
