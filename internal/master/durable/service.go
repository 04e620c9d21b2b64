// Package durable decides which saved state is in the object store, and which host holds it.
//
// Only the master publishes a copy or changes a holder. Each is one transaction that fails if the object
// has changed since its transfer began. A row is written before any data, in the store or on a host, so
// that the Collector can remove what a crash leaves behind.
package durable

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/singleflight"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/installation"
	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/routing"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Failpoint func(name string) error
	Tasks     *background.Group
	Hosts     *hostconn.Pool
	Fleet     *fleet.Cache
	Placer    *placement.Placer
	Routing   *routing.Publisher
	Transfer  *transfer.Service
	Deletion  deletion.Guard

	PausedDisk *masterdb.PausedDisk

	// Constraints returns what a sandbox requires of any host, or why it cannot leave its own.
	Constraints func(context.Context, sandbox.Sandbox) (scheduler.Request, error)
	// Fetch returns when a host has an artifact.
	Fetch func(context.Context, template.Artifact, host.Record) error
	// SendNetwork sends a sandbox's current policy, ports and token to the host that its row names.
	SendNetwork func(context.Context, sandbox.Sandbox) error
	// EnsureImage is templates.Verifier.Ensure.
	EnsureImage func(context.Context, template.ArtifactID, roleapi.CheckDepth) (string, error)
	// Secrets decrypts what a sandbox's host needs for its injection rules.
	Secrets func(context.Context, sandbox.Sandbox) (*hostpb.EgressSecrets, error)

	Runsc        string        // the path of the runsc that was installed with this master, if any
	RunscVersion func() string // may be nil

	HostStaleAfter time.Duration
	Timeout        time.Duration // of one transfer
	Interval       time.Duration // of background work
	Retention      time.Duration // of replaced copies
}

// Service uploads and moves paused sandboxes, snapshots and volumes.
type Service struct {
	Config

	uploads, installs *slots
	caching           singleflight.Group
	uploadResults     *prometheus.CounterVec

	guard     atomic.Pointer[installation.Guard]
	surveying singleflight.Group
	surveyed  atomic.Pointer[installdb.Location] // the last result of CompareStore
	compared  atomic.Bool                        // this process has tried CompareStore
	advanced  atomic.Bool                        // the store's mark covers all changes
}

// New returns a Service.
func New(c Config) *Service {
	svc := &Service{Config: c, uploadResults: newUploadCounter()}
	svc.uploads, svc.installs = newSlots(svc.Transfers), newSlots(svc.Transfers)
	return svc
}

func uploadLock(id string) string { return "paddock_upload_" + id }

func moveLock(id string) string { return "paddock_move_" + id }

// withLock runs a transfer when it has both a slot and the named lock. It holds neither while it waits
// for the other. Work without slots needs only the lock.
func (svc *Service) withLock(ctx context.Context, slots *slots, name string, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, svc.Timeout)
	defer cancel()
	for retry := backoff.New(masterdb.MinPollInterval, 100*time.Millisecond); ; {
		if err := slots.acquire(ctx); err != nil {
			return err
		}
		locked, err := svc.DB.WithLock(ctx, name, 0, do)
		slots.release()
		if locked || err != nil {
			return err
		}
		if err := retry.Wait(ctx); err != nil {
			return err
		}
	}
}

// whileRegistered runs a transfer with a host, and cancels it if an operator removes the host.
func (svc *Service) whileRegistered(ctx context.Context, id host.ID, do func(context.Context, host.Record) error) error {
	f, err := svc.DB.Host(ctx, id)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer periodic.Start(ctx, svc.Interval, func(ctx context.Context) {
		if _, err := svc.DB.Host(ctx, id); errors.Is(err, fault.HostUnknown) {
			cancel(fault.New(fault.HostUnreachable, "host %s was removed", id))
		}
	})()
	if err = do(ctx, f); err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// responsive returns a host's row, unless the host has stopped sending heartbeats.
func (svc *Service) responsive(ctx context.Context, id host.ID) (host.Record, error) {
	return store.Read(ctx, svc.DB, func(tx *store.Tx) (host.Record, error) {
		f, err := sandboxdb.GetHost(ctx, tx, id)
		if err == nil && host.HealthOf(f, tx.Now, svc.HostStaleAfter) == host.Unknown {
			err = fault.New(fault.HostUnreachable, "host %s sends no heartbeats", id)
		}
		return f, err
	})
}

// inspect returns what a host reports of a sandbox. Any failure to get an answer is fault.HostUnreachable.
func (svc *Service) inspect(ctx context.Context, on host.ID, id sandbox.ID) (*hostpb.Sandbox, error) {
	f, err := svc.responsive(ctx, on)
	if err != nil {
		return nil, err
	}
	resp, err := hostconn.Call(ctx, svc.Hosts, f, hostpb.HostServiceClient.GetSandbox, &hostpb.GetSandboxRequest{SandboxId: string(id)})
	if err != nil && ctx.Err() == nil && !errors.Is(err, fault.SandboxNotFound) && !errors.Is(err, fault.HostUnreachable) {
		err = fault.Wrap(fault.HostUnreachable, err, "host %s", on)
	}
	return resp.GetSandbox(), err
}
