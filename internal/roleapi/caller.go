package roleapi

import (
	"crypto/tls"
	"net/http"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"

	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/logs"
)

func newCaller(base, header, secret, peer string) apicall.Caller {
	return apicall.Caller{Base: strings.TrimRight(base, "/"), Header: header, Secret: secret, Peer: peer, HTTP: apicall.NewHTTPClient(nil), Prepare: prepare}
}

// WithTLS returns c after giving it a TLS configuration, which may be nil.
func (c *HostClient) WithTLS(config *tls.Config) *HostClient {
	c.HTTP = apicall.NewHTTPClient(config)
	return c
}

// WithTLS returns c after giving it a TLS configuration, which may be nil.
func (c *CenterClient) WithTLS(config *tls.Config) *CenterClient {
	c.HTTP = apicall.NewHTTPClient(config)
	return c
}

// WithTLS returns c after giving it a TLS configuration, which may be nil.
func (c *ReportClient) WithTLS(config *tls.Config) *ReportClient {
	c.HTTP = apicall.NewHTTPClient(config)
	return c
}

// Propagate copies the request ID and the trace context of r's context to its headers.
func Propagate(r *http.Request) {
	if id := logs.WireID(r.Context()); id != "" {
		r.Header.Set(HeaderRequestID, id)
	}
	otel.GetTextMapPropagator().Inject(r.Context(), propagation.HeaderCarrier(r.Header))
}
