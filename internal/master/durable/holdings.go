package durable

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/paddock-dev/paddock/internal/fault"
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

// Held is an object's data on a host.
type Held struct {
	Kind sandbox.Kind
	// Version is a sandbox's generation or a volume's version. That of a mounted volume exceeds all others.
	Version int64
	Ended   bool // only a record remains, which shows that the sandbox reached that generation
}

// VolumeVersion returns Held.Version for a volume in a host's list.
func VolumeVersion(list *hostpb.VolumeList, id string) int64 {
	if version, known := list.GetVersions()[id]; known {
		return version
	}
	return math.MaxInt64
}

// Holdings is what a host has, by ID.
type Holdings map[string]Held

func (svc *Service) holdings(ctx context.Context, on host.ID) (Holdings, error) {
	f, err := svc.responsive(ctx, on)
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
	has := Holdings{}
	for _, s := range resp.GetSandboxes() {
		ended := s.GetState() == hostpb.SandboxState_SANDBOX_STATE_EXITED || s.GetState() == hostpb.SandboxState_SANDBOX_STATE_STOPPING
		has[s.GetSandboxId()] = Held{Kind: sandbox.KindSandbox, Version: s.GetGeneration(), Ended: ended}
	}
	for id := range resp.GetVolumes().GetSizes() {
		has[id] = Held{Kind: sandbox.KindVolume, Version: VolumeVersion(resp.GetVolumes(), id)}
	}
	for _, n := range snapshots.GetSnapshots() {
		has[n.GetSnapshotId()] = Held{Kind: sandbox.KindSnapshot}
	}
	return has, nil
}

// AllHoldings asks every registered host. One that does not answer has nil.
func (svc *Service) AllHoldings(ctx context.Context) (map[host.ID]Holdings, error) {
	hosts, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]host.Record, error) { return sandboxdb.ListHosts(ctx, tx) })
	answers := make([]Holdings, len(hosts))
	hostconn.Each(hosts, hostconn.MaxParallelCalls, func(i int, f host.Record) {
		answers[i], _ = svc.holdings(ctx, f.ID) // nil means unknown
	})
	all := map[host.ID]Holdings{}
	for i, f := range hosts {
		all[f.ID] = answers[i]
	}
	return all, errors.Join(err, ctx.Err())
}

// OutdateIfLater outdates an object's copy if a host's data is a later state.
func OutdateIfLater(ctx context.Context, tx *store.Tx, id string, held Held) error {
	c, err := durabledb.Get(ctx, tx, id)
	latest := c.Generation
	if c.Kind == sandbox.KindVolume {
		latest = c.HostGeneration
	}
	if err != nil || !c.Current || held.Version <= int64(latest) {
		return err
	}
	if c.Kind == sandbox.KindVolume && c.Generation != sandbox.AnyGeneration { // its sandbox's copy includes it
		if err := durabledb.RequireNewer(ctx, tx, string(c.Writer), 0); err != nil {
			return err
		}
	}
	return distrustOlder(ctx, tx, Record{At: tx.Now, Object: c.Object})
}

// OutdateIfRan outdates the copies of a sandbox that has exited in a later generation than theirs. Only a
// restored database can still count them as current. exited may be nil.
func OutdateIfRan(ctx context.Context, tx *store.Tx, exited *hostpb.Sandbox) error {
	c, err := durabledb.Get(ctx, tx, exited.GetSandboxId())
	if err != nil || !c.Current || exited.GetGeneration() <= int64(c.HostGeneration) {
		return err
	}
	return durabledb.Outdate(ctx, tx, c.Writer)
}

// checkLaterState refuses to install a copy over a later state that the database does not know, or, after a
// restore, beside one on any host. Other unknown data on the target is recorded as that of a former holder,
// so that a failed install leaves it alone.
func (svc *Service) checkLaterState(ctx context.Context, sub subject, to host.ID) error {
	if _, err := svc.CompareStore(ctx); err != nil || sub.Kind == sandbox.KindSnapshot {
		return err
	}
	all := map[host.ID]Holdings{}
	restored, err := svc.awaitVerdict(ctx, to)
	if restored {
		all, err = svc.AllHoldings(ctx)
	}
	if err == nil {
		err = checkAnswered(all, sub.Object)
	}
	if err == nil && all[to] == nil {
		all[to], err = svc.holdings(ctx, to)
	}
	if err != nil {
		return err
	}
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		for _, o := range sub.parts("") {
			part, err := load(ctx, tx, o)
			if err != nil {
				return err
			}
			for on, has := range all {
				if held, ok := has[o.ID]; ok && (!held.Ended || part.stored.Current) {
					if err := part.checkHeld(ctx, tx, on, held, restored); err != nil {
						return err
					}
				}
			}
		}
		return nil
	})
}

// awaitVerdict reports whether the database was restored. After the master's start, only a new heartbeat rules that out.
func (svc *Service) awaitVerdict(ctx context.Context, on host.ID) (restored bool, _ error) {
	for poll := backoff.New(masterdb.MinPollInterval, masterdb.MaxPollInterval); ; {
		v, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (deletion.Verdict, error) { return svc.Deletion.Check(ctx, tx, on) })
		if err != nil || v.Reported || v.Suspended {
			return v.Suspended, err
		}
		if _, err := svc.responsive(ctx, on); err != nil {
			return false, err
		}
		if err := poll.Wait(ctx); err != nil {
			return false, err
		}
	}
}

func (sub subject) checkHeld(ctx context.Context, tx *store.Tx, on host.ID, held Held, restored bool) error {
	known, err := durabledb.HasSpare(ctx, tx, sub.ID, on)
	if known = known || on == sub.holder; err != nil || known && !restored {
		return err
	}
	latest, fence := int64(sub.generation()), held.Version
	if sub.Kind == sandbox.KindVolume {
		latest, fence = int64(sub.stored.HostGeneration), tx.Now.UnixMicro()
	}
	switch {
	case held.Version > latest:
		return &fault.Error{
			Code: fault.CopyOutdated, Message: fmt.Sprintf("host %s has a later state of %s than its durable copy", on, sub.Object),
			Remedy: "ask the operator to run `paddock recover`, and to see `paddock host quarantine list " + string(on) + "`",
		}
	case known:
		return nil
	}
	return leaveBehind(ctx, tx, sub.Object, on, fence)
}
