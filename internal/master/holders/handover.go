package holders

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Consent is what a user has agreed to lose when a sandbox starts from its copy.
type Consent struct {
	FilesOnly     bool // The sandbox may lose its memory.
	AllowOutdated bool // It may lose what it has written since the copy was made.
}

// handover is one attempt to change an object's holder.
type handover struct {
	copies.Subject
	opts   Consent
	choice placement.Choice
	to     host.ID
	epoch  int64 // the generation of its volumes or its snapshot on the target
	spares []sandbox.Spare
}

// errPolicyChanged reports that a sandbox was updated after its policy was sent to the target.
var errPolicyChanged = errors.New("the network policy changed")

// HandOver installs an object's copy on the chosen host, and then makes that host its holder. The caller has the
// object's MoveLock.
func (svc *Service) HandOver(ctx context.Context, sub copies.Subject, c placement.Choice, opts Consent) error {
	h := &handover{opts: opts, choice: c, to: c.Decision.Host}
	if err := svc.checkLaterState(ctx, sub, h.to); err != nil {
		return err
	}
	if err := svc.ProvideVersions(ctx, sub.Sandbox, h.to); err != nil {
		return err
	}
	if len(sub.Volumes) > 0 {
		_ = svc.DropSpares(ctx, h.to) // A leftover sandbox may still have one of the volumes there. If it stays, the install fails.
	}
	if err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return h.begin(ctx, tx, sub) }); err != nil {
		return err
	}
	req := transfer.Install{
		Family: h.Family(), Generation: int64(h.Generation()), VolumeGenerations: map[string]int64{}, FilesOnly: opts.FilesOnly,
		WakeBytes: c.Request.WakeBytes,
	}
	for _, v := range h.Volumes {
		req.VolumeGenerations[string(v.ID)] = h.epoch
	}
	if err := svc.Install(ctx, h.Stored, h.to, req); err != nil {
		return err
	}
	if err := svc.Failpoint("master.durable.after_install"); err != nil {
		return err
	}
	for {
		there := h.Sandbox
		there.HostID = h.to
		if h.Kind == sandbox.KindSandbox {
			if err := svc.Egress.SendNetwork(ctx, there); err != nil {
				return err
			}
		}
		err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return svc.commit(ctx, tx, h, there.Lifecycle.Revision) })
		if err == nil {
			svc.Copies.AdvanceStore(ctx)
		}
		if !errors.Is(err, errPolicyChanged) {
			return err
		}
	}
}

// begin gives the attempt generations of its own, so that delayed calls of earlier attempts cannot affect
// its data, and records what the target is about to have.
func (h *handover) begin(ctx context.Context, tx *store.Tx, sub copies.Subject) (err error) {
	if h.Subject, err = sub.Reload(ctx, tx); err != nil {
		return err
	}
	if err := CheckCopy(h.Subject, h.opts); err != nil {
		return err
	}
	h.epoch = tx.Now.UnixMicro()
	h.spares = nil
	expect := func(o sandbox.Object, generation int64) {
		h.spares = append(h.spares, sandbox.Spare{
			Kind: o.Kind, ID: o.ID, HostID: h.to, Generation: generation, Lock: copies.MoveLock(h.ID),
		})
	}
	switch h.Kind {
	case sandbox.KindSandbox:
		if err := advance(ctx, tx, &h.Sandbox); err != nil {
			return err
		}
		if err := sandboxdb.SetGeneration(ctx, tx, h.Sandbox); err != nil {
			return err
		}
		expect(h.Object, int64(h.Generation()))
	case sandbox.KindSnapshot:
		expect(h.Object, 0)
	}
	for _, v := range h.Volumes {
		if v.HostID != h.to {
			expect(v.Object(), h.epoch)
		}
	}
	for i, p := range h.spares {
		if h.spares[i], err = expectData(ctx, tx, p); err != nil {
			return err
		}
	}
	return nil
}

// advance raises the generation of a sandbox without outdating its copies. The caller writes the row.
func advance(ctx context.Context, tx *store.Tx, s *sandbox.Sandbox) error {
	s.Lifecycle.Generation++
	return durabledb.Carry(ctx, tx, s.ID, s.Lifecycle.Generation-1, s.Lifecycle.Generation)
}

// commit changes the holder, if the target has the sandbox's current network revision.
func (svc *Service) commit(ctx context.Context, tx *store.Tx, h *handover, revision int64) error {
	now, err := h.Reload(ctx, tx)
	if err != nil {
		return err
	}
	h.Sandbox = now.Sandbox
	if now.Sandbox.Lifecycle.Revision != revision {
		return errPolicyChanged
	}
	if err := CheckCopy(now, h.opts); err != nil {
		return err
	}
	if _, err := sandboxdb.GetHost(ctx, tx, h.to); err != nil {
		return err
	}
	for _, p := range h.spares {
		if ok, err := durabledb.TakeSpare(ctx, tx, p); !ok {
			return cmp.Or(err, h.Overtaken())
		}
	}
	for _, v := range now.Volumes {
		if _, err := MoveVolume(ctx, tx, v, h.to, h.epoch); err != nil {
			return err
		}
	}
	switch h.Kind {
	case sandbox.KindSandbox:
		err = svc.moveSandbox(ctx, tx, h)
	case sandbox.KindSnapshot:
		err = moveSnapshot(ctx, tx, now.Snapshot, h.to)
	}
	if err != nil {
		return err
	}
	for _, part := range h.Parts("") {
		if part.Kind == sandbox.KindSnapshot {
			continue
		}
		if err := durabledb.MarkBypassed(ctx, tx, part.ID); err != nil {
			return err
		}
	}
	return audit.Record(audit.For(ctx, h.Tenant), tx, audit.ActionStateMove, cmp.Or(h.Name, h.ID),
		"kind", string(h.Kind), "from", string(h.Holder), "to", string(h.to), "outdated", strconv.FormatBool(now.Stored.Outdated()))
}

func (svc *Service) moveSandbox(ctx context.Context, tx *store.Tx, h *handover) error {
	s := h.Sandbox
	if err := leaveBehind(ctx, tx, h.Object, s.HostID, int64(h.Generation())-1); err != nil {
		return err
	}
	if err := sandboxdb.SettleExpiry(ctx, tx, &s); err != nil {
		return err
	}
	s.Reinstalled()
	s.HostID = h.to
	s.Lifecycle.WithMemory = h.Stored.WithMemory && !h.opts.FilesOnly
	if _, err := sandboxdb.MoveSandbox(ctx, tx, s, sandbox.OnMoved); err != nil {
		return err
	}
	for _, part := range h.Parts("") { // Even an outdated copy is the latest state from now on.
		if err := durabledb.WaiveNewer(ctx, tx, part.ID); err != nil {
			return err
		}
		if err := durabledb.Stamp(ctx, tx, part.ID, s.ID, h.Generation()); err != nil {
			return err
		}
	}
	earlier, err := sandboxdb.ListDecisions(ctx, tx, s.ID)
	if err != nil {
		return err
	}
	h.choice.Attempt = 1
	if len(earlier) > 0 {
		h.choice.Attempt += earlier[len(earlier)-1].Attempt
	}
	if err := placement.RecordChoice(ctx, tx, h.choice); err != nil {
		return err
	}
	return svc.Routing.Enqueue(ctx, tx, s.ID)
}

// MoveVolume makes the host to the holder of a volume, whose data has the generation epoch there. If to is empty, the
// volume is left on no host.
func MoveVolume(ctx context.Context, tx *store.Tx, v sandbox.Volume, to host.ID, epoch int64) (sandbox.Volume, error) {
	if v.HostID != to {
		if err := leaveBehind(ctx, tx, v.Object(), v.HostID, epoch-1); err != nil {
			return v, err
		}
	}
	// During the install, the reconciler may have scheduled the volume's removal from this host. That must not happen
	// now.
	if err := durabledb.ForgetSpare(ctx, tx, string(v.ID), to); err != nil {
		return v, err
	}
	v.HostID = to
	return sandboxdb.MoveVolume(ctx, tx, v, sandbox.OnVolumeMoved)
}

func moveSnapshot(ctx context.Context, tx *store.Tx, n sandbox.Snapshot, to host.ID) error {
	if err := leaveBehind(ctx, tx, n.Object(), n.HostID, 0); err != nil {
		return err
	}
	if err := sandboxdb.SetSnapshotDamage(ctx, tx, n, ""); err != nil { // Any damage was on the former holder's disk.
		return err
	}
	return sandboxdb.SetSnapshotHost(ctx, tx, n, to)
}

// leaveBehind schedules the removal of an object's data, up to a generation, from its former holder.
func leaveBehind(ctx context.Context, tx *store.Tx, o sandbox.Object, on host.ID, generation int64) error {
	if on == "" {
		return nil
	}
	return durabledb.PutSpare(ctx, tx, sandbox.Spare{Kind: o.Kind, ID: o.ID, HostID: on, Generation: generation})
}

// CheckCopy returns why the object's copy may not replace its data.
func CheckCopy(sub copies.Subject, opts Consent) error {
	switch {
	case sub.Stored.Current:
		return nil
	case sub.Holder != "" || sub.Kind != sandbox.KindSandbox:
		return sub.Overtaken()
	case !opts.AllowOutdated:
		return sub.OutdatedError()
	}
	return nil
}
