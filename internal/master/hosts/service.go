// Package hosts handles the identities, registration and reports of hosts, and what operators
// change: cordon, labels, quota, drain and removal.
package hosts

import (
	"context"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/routing"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
)

// Service serves the host API.
type Service struct {
	DB                   *masterdb.DB
	Log                  *slog.Logger
	Sweeper              *sweep.Sweeper
	Outbox               *outbox.Dispatcher
	Fleet                *fleet.Cache
	Routing              *routing.Publisher
	Lifecycle            *lifecycle.Service
	ResolveWarmTemplates func(ctx context.Context, names []string) ([]cubeapi.WarmTemplate, error)

	TLS       *mtls.Keyring // nil: plain text, and hosts have no identities
	TLSConfig config.TLS
	MasterURL string

	HostStaleAfter time.Duration
}
