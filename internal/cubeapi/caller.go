package cubeapi

import (
	"net/http"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"

	"github.com/paddock-dev/paddock/internal/apicall"
	"github.com/paddock-dev/paddock/internal/platform/logs"
)

func newCaller(base, header, secret, peer string) apicall.Caller {
	return apicall.Caller{Base: strings.TrimRight(base, "/"), Header: header, Secret: secret, Peer: peer, HTTP: apicall.NewHTTPClient(nil), Prepare: Propagate}
}

// Propagate copies the request ID and the trace context of r's context to its headers.
func Propagate(r *http.Request) {
	if id := logs.WireID(r.Context()); id != "" {
		r.Header.Set(HeaderRequestID, id)
	}
	otel.GetTextMapPropagator().Inject(r.Context(), propagation.HeaderCarrier(r.Header))
}
