// Package copies keeps durable copies of paused sandboxes, snapshots and volumes in the object store. It uploads
// them, checks that they are complete, and compares the store with the database.
//
// Only the master publishes a copy, in one transaction that fails if the object has changed since its upload began.
// A row is written before any data, so that package stategc can remove what a crash leaves behind.
package copies

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/singleflight"

	"github.com/paddock-dev/paddock/internal/installation"
	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/templates"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	// ChunkIntervals and AuditIntervals are the times between two runs of the tasks that list the whole store. Their
	// unit is Config.Interval.
	ChunkIntervals = 12
	AuditIntervals = 720

	// PageSize is how many copies one round of a background task examines, besides those that have changed.
	PageSize = 500

	// LookBack is how far a search for changes overlaps the previous one. It allows for a commit that has waited for locks.
	LookBack = 4 * sandboxdb.CommitDelay
)

// Config contains the dependencies and settings of a Service.
type Config struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Failpoint func(name string) error
	Tasks     *background.Group
	Hosts     *hostconn.Pool
	Fleet     *fleet.Cache
	Placer    *placement.Placer
	Egress    *egress.Service
	Images    *templates.Verifier
	Transfer  *transfer.Service

	Runsc        string        // the path of the runsc that was installed with this master, if any
	RunscVersion func() string // returns its version; may be nil

	HostStaleAfter time.Duration
	Timeout        time.Duration // the limit for one transfer
	Interval       time.Duration // the time between two rounds of background work
	Retention      time.Duration // how long a replaced copy stays in the store
}

// Service uploads and checks the copies of paused sandboxes, snapshots and volumes.
type Service struct {
	Config

	uploads, installs *slots
	caching           singleflight.Group
	uploadResults     *prometheus.CounterVec

	guard     atomic.Pointer[installation.Guard]
	surveying singleflight.Group
	surveyed  atomic.Pointer[installdb.Location] // the last result of CompareStore
	compared  atomic.Bool                        // This process has tried CompareStore.
	advanced  atomic.Bool                        // The store's mark covers all changes.
}

// New returns a Service.
func New(c Config) *Service {
	svc := &Service{Config: c, uploadResults: newUploadCounter()}
	svc.uploads = newSlots(svc.Transfers)
	svc.installs = newSlots(svc.Transfers)
	return svc
}
