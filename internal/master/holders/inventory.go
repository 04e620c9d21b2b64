package holders

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Found is an object's data on a host.
type Found struct {
	Kind sandbox.Kind
	// Version is a sandbox's generation or a volume's version. A mounted volume has the highest possible version,
	// because it may be changing.
	Version int64
	Ended   bool // Only a record remains, which shows that the sandbox reached that generation.
}

// VolumeVersion returns Found.Version for a volume in a host's list.
func VolumeVersion(list *hostpb.VolumeList, id string) int64 {
	if version, known := list.GetVersions()[id]; known {
		return version
	}
	return math.MaxInt64
}

// Inventory is what a host has, by ID.
type Inventory map[string]Found

func (svc *Service) inventory(ctx context.Context, on host.ID) (Inventory, error) {
	f, err := svc.Copies.Responsive(ctx, on)
	if err != nil {
		return nil, err
	}
	resp, err := hostconn.Call(ctx, svc.Hosts, f, hostpb.HostServiceClient.ListSandboxes, &hostpb.ListSandboxesRequest{})
	if err != nil {
		return nil, err
	}
	snapshots, err := hostconn.Call(ctx, svc.Hosts, f, hostpb.HostServiceClient.ListSnapshots, &hostpb.ListSnapshotsRequest{})
	if err != nil {
		return nil, err
	}
	has := Inventory{}
	for _, s := range resp.GetSandboxes() {
		ended := s.GetState() == hostpb.SandboxState_SANDBOX_STATE_EXITED || s.GetState() == hostpb.SandboxState_SANDBOX_STATE_STOPPING
		has[s.GetSandboxId()] = Found{Kind: sandbox.KindSandbox, Version: s.GetGeneration(), Ended: ended}
	}
	for id := range resp.GetVolumes().GetSizes() {
		has[id] = Found{Kind: sandbox.KindVolume, Version: VolumeVersion(resp.GetVolumes(), id)}
	}
	for _, n := range snapshots.GetSnapshots() {
		has[n.GetSnapshotId()] = Found{Kind: sandbox.KindSnapshot}
	}
	return has, nil
}

// Inventories asks every registered host what it has. The inventory of a host that does not answer is nil.
func (svc *Service) Inventories(ctx context.Context) (map[host.ID]Inventory, error) {
	hosts, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]host.Record, error) { return sandboxdb.ListHosts(ctx, tx) })
	answers := make([]Inventory, len(hosts))
	hostconn.Each(hosts, hostconn.MaxParallelCalls, func(i int, f host.Record) {
		answers[i], _ = svc.inventory(ctx, f.ID) // A failure leaves nil, which means unknown.
	})
	all := map[host.ID]Inventory{}
	for i, f := range hosts {
		all[f.ID] = answers[i]
	}
	return all, errors.Join(err, ctx.Err())
}

// OutdateIfLater outdates an object's copy if a host's data is a later state.
func OutdateIfLater(ctx context.Context, tx *store.Tx, id string, found Found) error {
	c, err := durabledb.Get(ctx, tx, id)
	latest := c.Generation
	if c.Kind == sandbox.KindVolume {
		latest = c.HostGeneration
	}
	if err != nil || !c.Current || found.Version <= int64(latest) {
		return err
	}
	// The volume was uploaded with a sandbox, whose copy is then outdated too.
	if c.Kind == sandbox.KindVolume && c.Generation != sandbox.AnyGeneration {
		if err := durabledb.RequireNewer(ctx, tx, string(c.Writer), 0); err != nil {
			return err
		}
	}
	return copies.DistrustOlder(ctx, tx, copies.Record{At: tx.Now, Object: c.Object})
}

// OutdateIfRan outdates the copies of a sandbox that has run, and exited, after they were made. Only a restored
// database can still count them as current. exited may be nil.
func OutdateIfRan(ctx context.Context, tx *store.Tx, exited *hostpb.Sandbox) error {
	c, err := durabledb.Get(ctx, tx, exited.GetSandboxId())
	if err != nil || !c.Current || exited.GetGeneration() <= int64(c.HostGeneration) {
		return err
	}
	return durabledb.Outdate(ctx, tx, c.Writer)
}

// checkLaterState refuses an install if the target has a later state of the object that the database does not know.
// After a restore of the database, it refuses if any host has one. Other unknown data on the target is recorded as a
// spare, so that a failed install leaves it alone.
func (svc *Service) checkLaterState(ctx context.Context, sub copies.Subject, to host.ID) error {
	if _, err := svc.Copies.CompareStore(ctx); err != nil || sub.Kind == sandbox.KindSnapshot {
		return err
	}
	all := map[host.ID]Inventory{}
	restored, err := svc.awaitVerdict(ctx, to)
	if restored {
		all, err = svc.Inventories(ctx)
	}
	if err == nil {
		err = checkAnswered(all, sub.Object)
	}
	if err == nil && all[to] == nil {
		all[to], err = svc.inventory(ctx, to)
	}
	if err != nil {
		return err
	}
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		for _, o := range sub.Parts("") {
			part, err := copies.Load(ctx, tx, o)
			if err != nil {
				return err
			}
			for on, has := range all {
				if found, ok := has[o.ID]; ok && (!found.Ended || part.Stored.Current) {
					if err := checkFound(ctx, tx, part, on, found, restored); err != nil {
						return err
					}
				}
			}
		}
		return nil
	})
}

// awaitVerdict reports whether the database was restored from a backup. Just after the master's start, it waits for a
// heartbeat of the host, because only that can rule a restore out.
func (svc *Service) awaitVerdict(ctx context.Context, on host.ID) (restored bool, _ error) {
	for poll := backoff.New(masterdb.MinPollInterval, masterdb.MaxPollInterval); ; {
		v, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (deletion.Verdict, error) { return svc.Deletion.Check(ctx, tx, on) })
		if err != nil || v.Reported || v.Suspended {
			return v.Suspended, err
		}
		if _, err := svc.Copies.Responsive(ctx, on); err != nil {
			return false, err
		}
		if err := poll.Wait(ctx); err != nil {
			return false, err
		}
	}
}

func checkFound(ctx context.Context, tx *store.Tx, sub copies.Subject, on host.ID, found Found, restored bool) error {
	known, err := durabledb.HasSpare(ctx, tx, sub.ID, on)
	if known = known || on == sub.Holder; err != nil || known && !restored {
		return err
	}
	latest, fence := int64(sub.Generation()), found.Version
	if sub.Kind == sandbox.KindVolume {
		latest = int64(sub.Stored.HostGeneration)
		fence = tx.Now.UnixMicro()
	}
	switch {
	case found.Version > latest:
		return &fault.Error{
			Code: fault.CopyOutdated, Message: fmt.Sprintf("host %s has a later state of %s than its durable copy", on, sub.Object),
			Remedy: "ask the operator to run `paddock recover`, and to see `paddock host quarantine list " + string(on) + "`",
		}
	case known:
		return nil
	}
	return leaveBehind(ctx, tx, sub.Object, on, fence)
}
