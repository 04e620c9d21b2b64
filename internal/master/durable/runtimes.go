package durable

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Saved memory loads only in the version of runsc that wrote it, which a new host may lack. So each master stores the
// runsc that was installed with it, and gives stored ones to hosts. No program ever comes from a host.

// ownRuntime returns the version of the installed runsc, or "" if there is none of Paddock's.
func (svc *Service) ownRuntime() string {
	if svc.RunscVersion == nil {
		return ""
	}
	if version := svc.RunscVersion(); strings.HasPrefix(version, "paddock-") {
		return version
	}
	return ""
}

// keepRuntimesRegularly runs on every master, because each may have another version. It begins when the store is in use.
func (svc *Service) keepRuntimesRegularly(ctx context.Context) {
	var next time.Time
	periodic.Run(ctx, svc.Interval, func(ctx context.Context) {
		if svc.surveyed.Load() == nil || time.Now().Before(next) {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, svc.Timeout)
		defer cancel()
		err := svc.keepRuntimes(ctx)
		if next = time.Now().Add(auditIntervals * svc.Interval); err != nil && !errors.Is(ctx.Err(), context.Canceled) {
			next = time.Now().Add(chunkIntervals * svc.Interval)
			svc.Log.WarnContext(ctx, "failed to keep runsc in the object store; will retry", slog.String("error", err.Error()))
		}
	})
}

// keepRuntimes gives the stored runtimes their rows, which a restored database may lack, and stores this master's.
func (svc *Service) keepRuntimes(ctx context.Context) error {
	stored, err := svc.Transfer.Runtimes(ctx)
	for i := 0; i < len(stored) && err == nil; i++ {
		err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
			if _, found, err := durabledb.GetRuntime(ctx, tx, stored[i].Arch, stored[i].Version); found || err != nil {
				return err
			}
			return durabledb.PutRuntime(ctx, tx, stored[i])
		})
	}
	if err != nil {
		return err
	}
	return svc.keepOwnRuntime(ctx, false)
}

// keepOwnRuntime stores this master's runsc, unless the store has that version. With read, it must also be intact.
func (svc *Service) keepOwnRuntime(ctx context.Context, read bool) error {
	version := svc.ownRuntime()
	if version == "" {
		return nil
	}
	r, found, err := svc.storedRuntime(ctx, host.Needs{Arch: runtime.GOARCH, Runtime: version})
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

func (svc *Service) storedRuntime(ctx context.Context, n host.Needs) (r durabledb.Runtime, found bool, err error) {
	err = svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		r, found, err = durabledb.GetRuntime(ctx, tx, n.Arch, n.Runtime)
		return err
	})
	return r, found, err
}

// markSupplied sets n.Supplied.
func markSupplied(ctx context.Context, tx *store.Tx, n host.Needs) (_ host.Needs, err error) {
	if n.Runtime != "" {
		_, n.Supplied, err = durabledb.GetRuntime(ctx, tx, n.Arch, n.Runtime)
	}
	return n, err
}

// supplyRuntime gives a host the runtime of a copy, and reports whether there was one to give.
func (svc *Service) supplyRuntime(ctx context.Context, c sandbox.Copy, to host.Record) (bool, error) {
	var n host.Needs
	if to.Restore == nil || !to.Restore.TakesRuntimes {
		return false, nil
	}
	if err := json.Unmarshal(c.Needs, &n); err != nil {
		return false, err
	}
	r, found, err := svc.storedRuntime(ctx, n)
	if !found {
		return false, err
	}
	return true, svc.Transfer.InstallRuntime(ctx, to, r)
}

// checkRestorable returns fault.MemoryIncompatible if hosts are running, and none can restore the memory of a copy.
func (in *Inspection) checkRestorable(ctx context.Context, c sandbox.Copy) error {
	if !c.WithMemory || !c.Current {
		return nil
	}
	var n host.Needs
	if err := json.Unmarshal(c.Needs, &n); err != nil {
		return err
	}
	once, _ := in.restorable.LoadOrStore(string(c.Needs), sync.OnceValue(func() error { return in.findHost(ctx, n) }))
	return once.(func() error)() // the map has no other type
}

func (in *Inspection) findHost(ctx context.Context, n host.Needs) error {
	svc := in.svc
	hosts, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]host.Record, error) {
		all, err := sandboxdb.ListHosts(ctx, tx)
		return slices.DeleteFunc(all, func(f host.Record) bool { return host.HealthOf(f, tx.Now, svc.HostStaleAfter) == host.Unknown }), err
	})
	fits := func(f host.Record) bool { return f.Restore.Lacks(n) == "" }
	if err != nil || len(hosts) == 0 || slices.ContainsFunc(hosts, fits) {
		return err
	}
	if n.Runtime == svc.ownRuntime() {
		err = svc.keepOwnRuntime(ctx, in.read)
	}
	r, found, lookupErr := svc.storedRuntime(ctx, n)
	if err = errors.Join(err, lookupErr); err == nil && found {
		n.Supplied, err = svc.Transfer.HasRuntime(ctx, r, in.read)
	}
	if err != nil || slices.ContainsFunc(hosts, fits) {
		return err
	}
	return &fault.Error{
		Code:    fault.MemoryIncompatible,
		Message: fmt.Sprintf("none of the %d running hosts can restore its memory; host %s: %s", len(hosts), hosts[0].ID, hosts[0].Restore.Lacks(n)),
		Remedy:  "add a host with that runtime and CPU (see `paddock runtime list`); its files are intact, and `paddock sandbox resume --files-only` starts a sandbox from them",
	}
}
