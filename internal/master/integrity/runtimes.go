package integrity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// checkRestorable returns fault.MemoryIncompatible if hosts are running, and none can restore the memory of a copy.
func (in *Verifier) checkRestorable(ctx context.Context, c sandbox.Copy) error {
	if !c.WithMemory || !c.Current {
		return nil
	}
	var n host.Needs
	if err := json.Unmarshal(c.Needs, &n); err != nil {
		return err
	}
	once, _ := in.restorable.LoadOrStore(string(c.Needs), sync.OnceValue(func() error {
		if err := in.svc.Copies.CheckRuntime(ctx, c); err != nil {
			return err
		}
		return in.findHost(ctx, n)
	}))
	return once.(func() error)()
}

func (in *Verifier) findHost(ctx context.Context, n host.Needs) error {
	svc := in.svc
	hosts, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]host.Record, error) {
		all, err := sandboxdb.ListHosts(ctx, tx)
		return slices.DeleteFunc(all, func(f host.Record) bool {
			return host.HealthOf(f, tx.Now, svc.Copies.HostStaleAfter) == host.Unknown
		}), err
	})
	fits := func(f host.Record) bool { return f.Restore.Lacks(n) == "" }
	if err != nil || len(hosts) == 0 || slices.ContainsFunc(hosts, fits) {
		return err
	}
	if n.Runtime == svc.Copies.OwnRuntime() {
		err = svc.Copies.KeepOwnRuntime(ctx, in.read)
	}
	r, found, lookupErr := svc.Copies.StoredRuntime(ctx, n)
	if err = errors.Join(err, lookupErr); err == nil && found {
		n.Supplied, err = svc.Copies.Transfer.HasRuntime(ctx, r, in.read)
	}
	if err != nil || slices.ContainsFunc(hosts, fits) {
		return err
	}
	return &fault.Error{
		Code: fault.MemoryIncompatible,
		Message: fmt.Sprintf("none of the %d running hosts can restore its memory; host %s: %s",
			len(hosts), hosts[0].ID, hosts[0].Restore.Lacks(n)),
		Remedy: "add a host with that runtime and CPU (see `paddock runtime list`); " +
			"its files are intact, and `paddock sandbox resume --files-only` starts a sandbox from them",
	}
}
