package roleapi

import (
	"context"
	"crypto/tls"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
)

// ProcessInterval is the time between two reports of a control role's version.
const ProcessInterval = 5 * time.Second

// ProcessReport says that a control role is running, or has stopped.
type ProcessReport struct {
	ID      string `json:"id" api:"required"`      // new for each start
	Role    string `json:"role" api:"required"`    // such as "proxy" or "controller"
	Machine string `json:"machine,omitempty"`      // name of its machine
	Version string `json:"version" api:"required"` // the release that it runs
	Stopped bool   `json:"stopped,omitempty"`      // the process is ending
}

// ProcessReporter returns the function with which a role without a database reports to the master. header
// is HeaderHostToken or HeaderAPIKey, and config may be nil.
func ProcessReporter(base, header, secret string, config *tls.Config) func(context.Context, ProcessReport) error {
	c, path := newCaller(base, header, secret, "master"), PathProcesses
	if c.HTTP = apicall.NewHTTPClient(config); header == HeaderHostToken {
		path = PathProcessesWithToken
	}
	return func(ctx context.Context, r ProcessReport) error {
		defer c.HTTP.CloseIdleConnections() // reports are rare, and the next may find another master
		return c.Call(ctx, http.MethodPost, path, r, &client.Envelope{})
	}
}
