// Package volumes manages named volumes: their API, their placement with a sandbox, and the
// removal of their data from hosts.
//
// It removes data in two cases only: a user deleted the volume, or the volume's first sandbox never
// started. It never compares a host's volumes with the database.
package volumes

import (
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/sweep"
)

// Config contains the dependencies of a Service.
type Config struct {
	DB        *masterdb.DB
	Failpoint func(name string) error
	Outbox    *outbox.Dispatcher
	Hosts     *hostconn.Pool
	Fleet     *fleet.Cache
	Copies    *copies.Service
	Deletion  deletion.Guard
}

// Service serves the volume API and removes data from hosts.
type Service struct{ Config }

// New returns a Service and registers its outbox handler.
func New(c Config) *Service {
	svc := &Service{c}
	c.Outbox.Handle(outbox.TopicVolumeDelete, 4, svc.handleRemoval)
	return svc
}

// SweepSteps returns the step that finishes interrupted creates and deletes.
func (svc *Service) SweepSteps() []sweep.Step {
	return []sweep.Step{{Lock: "paddock_master_volumes", Run: svc.sweep}}
}
