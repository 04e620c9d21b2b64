package copies

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"runtime"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

// Saved memory loads only in the version of runsc that wrote it, which a new host may lack. So each master stores the
// runsc that was installed with it, and gives stored ones to hosts. No program ever comes from a host.

// OwnRuntime returns the version of the installed runsc, or "" if there is none of Paddock's.
func (svc *Service) OwnRuntime() string {
	if svc.RunscVersion == nil {
		return ""
	}
	if version := svc.RunscVersion(); strings.HasPrefix(version, "paddock-") {
		return version
	}
	return ""
}

// KeepRuntimesRegularly runs on every master, because each may have another version. It begins when the store is in use.
func (svc *Service) KeepRuntimesRegularly(ctx context.Context) {
	var next time.Time
	periodic.Run(ctx, svc.Interval, func(ctx context.Context) {
		if svc.surveyed.Load() == nil || time.Now().Before(next) {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, svc.Timeout)
		defer cancel()
		err := svc.keepRuntimes(ctx)
		next = time.Now().Add(AuditIntervals * svc.Interval)
		if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
			next = time.Now().Add(ChunkIntervals * svc.Interval)
			svc.Log.WarnContext(ctx, "failed to keep runsc in the object store; will retry", slog.String("error", err.Error()))
		}
	})
}

// keepRuntimes brings the stored runtimes and their rows into agreement, and stores this master's runtime.
func (svc *Service) keepRuntimes(ctx context.Context) error {
	if err := svc.CompareRuntimes(ctx); err != nil {
		return err
	}
	return svc.KeepOwnRuntime(ctx, false)
}

// CompareRuntimes adds the rows and retirements of stored runtimes that a restored database lacks. It also notes
// new retirements in the object store, so that they outlast a later restore.
func (svc *Service) CompareRuntimes(ctx context.Context) error {
	stored, err := svc.Transfer.Runtimes(ctx)
	for i := 0; i < len(stored) && err == nil; i++ {
		err = svc.compareRuntime(ctx, stored[i])
	}
	return err
}

func (svc *Service) compareRuntime(ctx context.Context, r durabledb.Runtime) error {
	var retired bool
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		_, found, err := durabledb.GetRuntime(ctx, tx, r.Arch, r.Version)
		if err == nil && !found {
			err = durabledb.PutRuntime(ctx, tx, r)
		}
		if err != nil {
			return err
		}
		if r.Retired {
			_, err = durabledb.Retire(ctx, tx, r.Version)
		} else {
			retired, err = durabledb.IsRetired(ctx, tx, r.Version)
		}
		return err
	})
	if err != nil || !retired {
		return err
	}
	if err := svc.checkWritable(ctx); err != nil {
		return err
	}
	r.Retired = true
	return svc.Transfer.PutRuntimeRecord(ctx, r)
}

// KeepOwnRuntime stores this master's runsc, unless the store has that version. With read, it must also be intact.
func (svc *Service) KeepOwnRuntime(ctx context.Context, read bool) error {
	version := svc.OwnRuntime()
	if version == "" {
		return nil
	}
	r, found, err := svc.StoredRuntime(ctx, host.Needs{Arch: runtime.GOARCH, Runtime: version})
	if found {
		found, err = svc.Transfer.HasRuntime(ctx, r, read)
	}
	if found || err != nil {
		return err
	}
	if err := svc.checkWritable(ctx); err != nil {
		return err
	}
	if r, err = svc.Transfer.PutRuntime(ctx, r, svc.Runsc); err != nil {
		return err
	}
	svc.Log.InfoContext(ctx, "stored runsc for the hosts of later releases", slog.String("version", version))
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return durabledb.PutRuntime(ctx, tx, r) })
}

func (svc *Service) StoredRuntime(ctx context.Context, n host.Needs) (r durabledb.Runtime, found bool, err error) {
	err = svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		r, found, err = durabledb.GetRuntime(ctx, tx, n.Arch, n.Runtime)
		return err
	})
	return r, found, err
}

// CheckRuntime fails if the runtime that saved the memory of a copy was retired.
func (svc *Service) CheckRuntime(ctx context.Context, c sandbox.Copy) error {
	var n host.Needs
	if err := json.Unmarshal(c.Needs, &n); err != nil {
		return err
	}
	retired, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (bool, error) { return durabledb.IsRetired(ctx, tx, n.Runtime) })
	if retired {
		return host.RuntimeRetired(n.Runtime)
	}
	return err
}

// markRuntime sets n.Supplied and n.Retired.
func markRuntime(ctx context.Context, tx *store.Tx, n host.Needs) (_ host.Needs, err error) {
	if n.Runtime == "" {
		return n, nil
	}
	if _, n.Supplied, err = durabledb.GetRuntime(ctx, tx, n.Arch, n.Runtime); err != nil {
		return n, err
	}
	n.Retired, err = durabledb.IsRetired(ctx, tx, n.Runtime)
	return n, err
}
