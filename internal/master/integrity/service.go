// Package integrity finds damaged saved state and repairs it. A host's data repairs a durable copy, and a durable
// copy repairs a host's data. Neither repair changes an object's holder.
package integrity

import (
	"log/slog"

	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/master/homes"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
)

// Service checks and repairs saved state.
type Service struct {
	DB      *masterdb.DB
	Log     *slog.Logger
	Hosts   *hostconn.Pool
	Copies  *copies.Service
	Holders *holders.Service
	Homes   *homes.Finder
}
