// Package runtimes lists the versions of runsc that the installation uses, and retires one for all hosts.
//
// A retirement is a row. Masters read it before they place or install saved memory. Hosts get it at once or with their
// next heartbeat, and then refuse to restore such memory from their own disks.
package runtimes

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

// retiredAge is how long heartbeats are answered from one read of the retired versions.
const retiredAge = 5 * time.Second

// Service serves `paddock runtime list --everywhere` and `paddock runtime retire --everywhere`.
type Service struct {
	DB             *masterdb.DB
	Log            *slog.Logger
	Hosts          *hostconn.Pool
	Copies         *copies.Service
	HostStaleAfter time.Duration

	retired atomic.Pointer[retiredList]
}

type retiredList struct {
	versions []string
	readAt   time.Time
}

// Routes returns the routes of runtimes.
func (svc *Service) Routes() []httpapi.Route {
	return httpapi.Tagged("installation",
		httpapi.Operator.Route("GET", roleapi.PathRuntimes, "List the versions of runsc, with the sandboxes and snapshots that need each.",
			httpapi.NoBody(svc.serveList)),
		httpapi.Operator.Route("POST", roleapi.PathRuntimeRetire,
			"Retire a version of runsc for all present and future hosts. This cannot be undone.",
			httpapi.JSON(httpapi.Strict, svc.serveRetire)),
	)
}

// Retired returns the retired versions for the response to a heartbeat.
func (svc *Service) Retired(ctx context.Context) ([]string, error) {
	if last := svc.retired.Load(); last != nil && time.Since(last.readAt) < retiredAge {
		return last.versions, nil
	}
	readAt := time.Now()
	versions, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]string, error) { return durabledb.RetiredVersions(ctx, tx) })
	if err == nil {
		svc.retired.Store(&retiredList{versions, readAt})
	}
	return versions, err
}
