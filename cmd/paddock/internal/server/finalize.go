package server

import (
	"context"
	"slices"

	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/recovery"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// finalizeIfAlone finalizes an upgrade for `paddock up`, unless other machines are registered or an
// earlier release runs a role beside it.
func (p *process) finalizeIfAlone(ctx context.Context, db *store.Store) error {
	due, err := store.Read(ctx, db, func(tx *store.Tx) (bool, error) {
		if own, err := installdb.Get(ctx, tx); err != nil || own.Current() {
			return false, err
		}
		others, err := installdb.Processes(ctx, tx)
		if err != nil || slices.ContainsFunc(others, func(o installdb.Process) bool {
			return o.Role != "up" && roleapi.IsEarlier(o.Version, p.version) && tx.Now.Sub(o.HeardAt) <= recovery.ProcessStaleAfter
		}) {
			return false, err
		}
		hosts, err := sandboxdb.ListHosts(ctx, tx)
		return !slices.ContainsFunc(hosts, func(h host.Record) bool { return string(h.ID) != p.cfg.Cubelet.NodeID }), err
	})
	if err != nil || !due {
		return err
	}
	return recovery.Finalize(audit.AsComponent(ctx, "up"), db)
}
