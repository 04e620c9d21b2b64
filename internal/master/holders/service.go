// Package holders records which host holds a paused sandbox, a snapshot or a volume, and changes that.
//
// An object has at most one holder. Its data on any other host is a spare, which is removed when it is no longer
// needed. A change of holder is one transaction that fails if the object has changed since its transfer began.
package holders

import (
	"log/slog"

	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/routing"
	"github.com/paddock-dev/paddock/internal/master/templates"
)

// Service installs copies on hosts, changes holders and removes spares.
type Service struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Failpoint func(name string) error
	Hosts     *hostconn.Pool
	Fleet     *fleet.Cache
	Routing   *routing.Publisher
	Egress    *egress.Service
	Fetcher   *templates.Fetcher
	Copies    *copies.Service
	Deletion  deletion.Guard
}
