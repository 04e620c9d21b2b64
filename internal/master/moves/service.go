// Package moves brings a paused sandbox, a snapshot or a volume to a host that lacks it. It chooses the host, has the
// object uploaded if necessary, and tries another host after a failure. Package holders commits the change.
package moves

import (
	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/master/integrity"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/templates"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Service moves saved state between hosts.
type Service struct {
	DB         *masterdb.DB
	Tasks      *background.Group
	Fleet      *fleet.Cache
	Placer     *placement.Placer
	Fetcher    *templates.Fetcher
	Copies     *copies.Service
	Holders    *holders.Service
	Integrity  *integrity.Service
	PausedDisk host.PausedDisk
}
