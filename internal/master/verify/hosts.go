package verify

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/verification"
)

// hostPosition is a position in the section of hosts. Each host has its cached volumes, its snapshots and its paused sandboxes.
type hostPosition struct {
	Host     host.ID
	Kind     sandbox.Kind // empty: Host is done
	Snapshot sandbox.SnapshotID
	Sandbox  sandboxdb.Cursor
}

func (svc Service) hosts(read bool) verification.Section {
	list := func(ctx context.Context, after string) (checks []verification.Check, _ string, err error) {
		var at hostPosition
		if json.Unmarshal([]byte(cmp.Or(after, "{}")), &at) != nil {
			return nil, "", fault.New(fault.InvalidInput, "cursor: must be that of the previous page")
		}
		if at.Kind == "" {
			checks, err = svc.nextHost(ctx, &at, read)
		} else {
			checks, err = svc.nextObjects(ctx, &at, read)
		}
		if err != nil || at.Host == "" {
			return nil, "", err
		}
		next, err := json.Marshal(at)
		return checks, string(next), err
	}
	return verification.Section{Name: "hosts", List: list}
}

// nextHost advances to the next host, if any. One that cannot verify has a single finding.
func (svc Service) nextHost(ctx context.Context, at *hostPosition, read bool) ([]verification.Check, error) {
	all, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]host.Record, error) { return sandboxdb.ListHosts(ctx, tx) })
	i := slices.IndexFunc(all, func(f host.Record) bool { return f.ID > at.Host })
	*at = hostPosition{}
	if i < 0 {
		return nil, err
	}
	on := all[i].ID
	refusal := svc.Integrity.CanVerify(ctx, on)
	at.Host = on
	if refusal == nil {
		at.Kind = sandbox.KindSnapshot
	}
	return []verification.Check{func(ctx context.Context) *client.VerifyFinding {
		f := client.VerifyFinding{Kind: "host", ID: string(on)}
		if refusal != nil {
			return verification.Unchecked(f, refusal)
		}
		v, err := svc.Integrity.VerifyVersions(ctx, on, read)
		return finding(f, v, err)
	}}, err
}

// nextObjects advances by one batch of a host's snapshots or sandboxes.
func (svc Service) nextObjects(ctx context.Context, at *hostPosition, read bool) (checks []verification.Check, _ error) {
	on := at.Host
	add := func(o sandbox.Object) {
		checks = append(checks, func(ctx context.Context) *client.VerifyFinding { return svc.checkLocal(ctx, o, on, read) })
	}
	if at.Kind == sandbox.KindSnapshot {
		f := sandboxdb.SnapshotFilter{
			HostID: on, States: []sandbox.SnapshotState{sandbox.SnapReady}, After: at.Snapshot, Limit: verification.BatchSize,
		}
		rows, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]sandbox.Snapshot, error) { return sandboxdb.ListSnapshots(ctx, tx, f) })
		for _, n := range rows {
			add(n.Object())
			at.Snapshot = n.ID
		}
		if len(rows) < f.Limit {
			at.Kind = sandbox.KindSandbox
		}
		return checks, err
	}
	f := sandboxdb.Filter{
		HostID: on, States: []sandbox.State{sandbox.Paused}, Ascending: true, After: at.Sandbox, Limit: verification.BatchSize,
	}
	rows, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]sandbox.Sandbox, error) { return sandboxdb.ListSandboxes(ctx, tx, f) })
	for _, s := range rows {
		add(s.Object())
		at.Sandbox = sandboxdb.Cursor{At: s.CreatedAt, ID: s.ID}
	}
	if len(rows) < f.Limit {
		at.Kind = ""
	}
	return checks, err
}

func (svc Service) checkLocal(ctx context.Context, o sandbox.Object, on host.ID, read bool) *client.VerifyFinding {
	v, err := svc.Integrity.VerifyLocal(ctx, o, on, read)
	if v.Problem == nil && (err == nil || errors.Is(err, fault.StateConflict) || !svc.Integrity.Holds(ctx, on, o)) {
		return nil // It is intact, or was resumed, moved or deleted meanwhile.
	}
	return finding(client.VerifyFinding{Kind: string(o.Kind), ID: o.ID, Tenant: svc.DB.TenantNamer(ctx)(o.Tenant)}, v, err)
}
