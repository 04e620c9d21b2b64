// Package access connects users and proxies to running sandboxes: exec, files, port
// forwarding, logs, usage and routes.
package access

import (
	"log/slog"

	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Audit     *audit.Log
	Hosts     *hostconn.Pool
	Lifecycle *lifecycle.Service

	GuestsOpen bool
}

// Service serves the calls that reach into sandboxes, and the route lookups of
// proxies.
type Service struct {
	Config

	feed *changeFeed
}

// New returns a Service.
func New(c Config) *Service {
	return &Service{
		Config: c,
		feed:   newFeed(),
	}
}
