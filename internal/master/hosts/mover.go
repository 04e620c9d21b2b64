package hosts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	movesPerHost = 4 // how many run at once, if the master has room for the transfers
	// After roundLength a round starts no more moves, so that the next one can include new drains.
	roundLength = time.Minute
	// maxMoveBackoff caps the delay after a move that failed halfway, and may have paused a sandbox in vain.
	maxMoveBackoff = 30 * time.Minute
	// resumePatience is how long a drain retries a resume before it leaves the sandbox paused.
	resumePatience = 2 * time.Minute
	// idleScanInterval is the time between two searches for marked sandboxes while no host drains. Those searches find
	// what another master has left of a canceled drain.
	idleScanInterval = time.Minute
)

// Mover empties the hosts whose drain moves their contents. A drain is recorded in the host's row, and the duty to
// resume a sandbox in that sandbox's row, so any master can continue the work.
type Mover struct {
	DB       *masterdb.DB
	Log      *slog.Logger
	Interval time.Duration // the time between two rounds
	Wake     wake.Signal   // It starts a round at once.

	HostStaleAfter time.Duration

	Copies *copies.Service
	State  interface {
		CheckMove(context.Context, client.HostItem) error
		Move(context.Context, client.HostItem) (host.ID, error)
	}
	Lifecycle interface {
		PauseForMove(context.Context, sandbox.ID) (sandbox.Sandbox, error)
		ResumeAfterMove(context.Context, sandbox.ID) error
		ReleaseReservation(id sandbox.ID)
		KeepPaused(context.Context, sandbox.ID) (sandbox.Sandbox, error)
	}

	moves    map[moveKey]*move // the moves of the last round
	nextScan time.Time
}

type moveKey struct {
	id    string
	from  host.ID
	drain int64 // the time of the request, so that a new drain retries everything; 0 if canceled
}

func drainKey(f host.Record) int64 {
	if !f.Settings.Drain.Move {
		return 0
	}
	return f.Settings.Drain.RequestedAt.UnixMicro()
}

// move is one item of a drain, with the outcome of the attempts so far.
type move struct {
	moveKey
	item client.HostItem
	// family is the ID of the item, or of a snapshot's source. Its moves run one after another, so that each can share
	// the pages of the one before.
	family string

	err      error // the result of the last attempt
	failures int   // the number of consecutive failures
	aborts   int   // the failures that followed a successful check
	retryAt  time.Time
	reserved bool // Its new host may have capacity reserved for its resume.
}

// Run moves until ctx ends.
func (mv *Mover) Run(ctx context.Context) {
	ctx = audit.AsComponent(ctx, "drain")
	for {
		if err := mv.round(ctx); err != nil && ctx.Err() == nil {
			mv.Log.WarnContext(ctx, "failed to continue a drain", slog.String("error", err.Error()))
		}
		select {
		case <-ctx.Done():
			return
		case <-mv.Wake:
		case <-time.After(mv.Interval):
		}
	}
}

func (mv *Mover) round(ctx context.Context) error {
	moves, err := store.Read(ctx, mv.DB, func(tx *store.Tx) ([]*move, error) { return mv.plan(ctx, tx) })
	if err != nil {
		return err
	}
	mv.moves = map[moveKey]*move{}
	byHost := map[host.ID][]*move{}
	for _, m := range moves {
		mv.moves[m.moveKey] = m
		byHost[m.from] = append(byHost[m.from], m)
	}
	if len(moves) == 0 {
		return nil
	}
	mv.nextScan = time.Time{}
	families := inTurns(moves)
	_, err = mv.DB.WithLock(ctx, "paddock_master_moves", 0, func(ctx context.Context) error {
		errs, began := make([]error, len(families)), time.Now()
		hostconn.Each(families, min(movesPerHost*len(byHost), mv.Copies.Transfers()), func(i int, f *family) {
			for _, m := range f.moves {
				if time.Since(began) < roundLength {
					errs[i] = errors.Join(errs[i], mv.advance(ctx, m))
				}
			}
		})
		err := errors.Join(errs...)
		for _, ofHost := range byHost {
			err = errors.Join(err, mv.reportBlocked(ctx, ofHost))
		}
		return err
	})
	return err
}

// family is the moves of one family from one host.
type family struct {
	moves []*move
	turn  int // its position among the families of its host
}

// inTurns groups moves by family, and lets the hosts take turns.
func inTurns(moves []*move) (families []*family) {
	found, turns := map[[2]string]*family{}, map[host.ID]int{}
	for _, m := range moves {
		key := [2]string{string(m.from), m.family}
		if found[key] == nil {
			found[key] = &family{turn: turns[m.from]}
			families = append(families, found[key])
			turns[m.from]++
		}
		found[key].moves = append(found[key].moves, m)
	}
	slices.SortStableFunc(families, func(a, b *family) int { return a.turn - b.turn })
	return families
}

// plan lists the work of a round. Sandboxes that are waiting to be resumed come first.
func (mv *Mover) plan(ctx context.Context, tx *store.Tx) (moves []*move, _ error) {
	hosts, err := sandboxdb.ListHostsWithSettings(ctx, tx)
	hosts = slices.DeleteFunc(hosts, func(f host.Record) bool { return !f.Settings.Drain.Move })
	if err != nil || len(hosts) == 0 && time.Now().Before(mv.nextScan) {
		return nil, err
	}
	marked, err := sandboxdb.ListMoving(ctx, tx)
	if err != nil {
		return nil, err
	}
	mv.nextScan = time.Now().Add(idleScanInterval)
	drains, skip := map[host.ID]int64{}, map[string]bool{}
	for _, f := range hosts {
		drains[f.ID] = drainKey(f)
	}
	sources := map[string]string{} // It maps each snapshot to its sandbox.
	add := func(from host.ID, item client.HostItem) {
		key := moveKey{item.ID, from, drains[from]}
		m := mv.moves[key]
		if m == nil {
			m = &move{moveKey: key, item: item, family: cmp.Or(sources[item.ID], item.ID)}
		}
		moves = append(moves, m)
		skip[item.ID] = true
	}
	for _, s := range marked {
		add(s.MovingFrom(), sandboxItem(s))
	}
	for _, f := range hosts {
		items, err := contents(ctx, tx, f.ID)
		if err != nil {
			return nil, err
		}
		held, err := volumeHolders(ctx, tx, f.ID)
		if err != nil {
			return nil, err
		}
		snapshots, err := sandboxdb.ListSnapshots(ctx, tx, sandboxdb.SnapshotFilter{
			HostID: f.ID, States: heldSnapshotStates, Limit: sandboxdb.NoLimit,
		})
		if err != nil {
			return nil, err
		}
		for _, n := range snapshots {
			sources[string(n.ID)] = string(n.SandboxID)
		}
		if i := slices.IndexFunc(items, func(item client.HostItem) bool { return item.Kind == client.HostItemSnapshot }); i >= 0 {
			slices.Reverse(items[i:]) // The newest snapshot moves first, because it shares the most with its sandbox.
		}
		for _, item := range items {
			if !skip[item.ID] && held[item.ID] == "" { // A volume moves with the sandbox that holds it.
				add(f.ID, item)
			}
		}
	}
	return moves, nil
}

// advance moves an item unless its drain was canceled. It then resumes a sandbox that a drain has
// paused, on whichever host has it.
func (mv *Mover) advance(ctx context.Context, m *move) error {
	var silent bool
	f, err := store.Read(ctx, mv.DB, func(tx *store.Tx) (host.Record, error) {
		f, err := sandboxdb.GetHost(ctx, tx, m.from)
		silent = host.HealthOf(f, tx.Now, mv.HostStaleAfter) == host.Unknown
		return f, err
	})
	if ignore.Error(err, fault.HostUnknown) != nil {
		return err
	}
	if f.Settings.Drain.Move && !time.Now().Before(m.retryAt) {
		m.err = mv.attempt(ctx, m, silent)
		if m.err == nil {
			m.failures = 0
		} else {
			m.failures++
		}
	}
	if m.item.Kind != client.HostItemSandbox {
		return nil
	}
	if m.reserved { // The reservation is left over if the sandbox's user has paused or deleted it before the resume.
		m.reserved = false
		defer mv.Lifecycle.ReleaseReservation(sandbox.ID(m.id))
	}
	return mv.resume(ctx, m)
}

// attempt moves one item. It leaves one that is changing its state to a later round. A silent
// host cannot pause a sandbox, but what is durable can leave it.
func (mv *Mover) attempt(ctx context.Context, m *move, silent bool) error {
	stable, running, err := mv.inspect(ctx, m)
	if silent && (running || !stable) {
		return fault.New(fault.HostUnreachable, "host %s sends no heartbeats", m.from)
	}
	if err != nil || !stable {
		return err
	}
	if err := mv.State.CheckMove(ctx, m.item); err != nil {
		return err
	}
	if running || mv.isAsleep(ctx, m) {
		_, err = mv.Lifecycle.PauseForMove(ctx, sandbox.ID(m.id))
	}
	var to host.ID
	if err == nil {
		to, err = mv.State.Move(ctx, m.item)
		m.reserved = err == nil
	}
	log := mv.Log.With(slog.String("kind", m.item.Kind), slog.String("id", m.id), slog.String("host_id", string(m.from)))
	if err != nil {
		m.retryAt = time.Now().Add(backoff.Delay(mv.Interval, maxMoveBackoff, m.aborts))
		m.aborts++
		log.WarnContext(ctx, "failed to move an item off a draining host; will retry", slog.String("error", err.Error()))
		return err
	}
	log.InfoContext(ctx, "moved an item off a draining host", slog.String("to", string(to)))
	return nil
}

// inspect reports whether an item is still on the draining host, in a state that allows a move.
func (mv *Mover) inspect(ctx context.Context, m *move) (stable, running bool, _ error) {
	switch m.item.Kind {
	case client.HostItemSandbox:
		s, err := mv.DB.Sandbox(ctx, sandbox.ID(m.id))
		if err == nil && s.State == sandbox.Running {
			err = checkInterruptible(s)
		}
		return s.HostID == m.from && (s.State == sandbox.Running || s.State == sandbox.Paused), s.State == sandbox.Running, err
	case client.HostItemSnapshot:
		n, err := store.Read(ctx, mv.DB, func(tx *store.Tx) (sandbox.Snapshot, error) {
			return sandboxdb.GetSnapshot(ctx, tx, sandbox.SnapshotID(m.id))
		})
		return n.HostID == m.from && n.State == sandbox.SnapReady, false, err
	}
	v, err := store.Read(ctx, mv.DB, func(tx *store.Tx) (sandbox.Volume, error) {
		return sandboxdb.GetVolume(ctx, tx, m.item.Tenant, m.item.Name)
	})
	return v.HostID == m.from && v.Holder == "", false, err
}

func (mv *Mover) isAsleep(ctx context.Context, m *move) bool {
	if m.item.Kind != client.HostItemSandbox {
		return false
	}
	s, err := mv.DB.Sandbox(ctx, sandbox.ID(m.id))
	return err == nil && s.Asleep()
}

// checkInterruptible rejects the sandbox of a build, which a pause would fail.
func checkInterruptible(s sandbox.Sandbox) error {
	if s.Metadata[spec.LabelBuildRunning] == "" {
		return nil
	}
	return fault.New(fault.StateConflict, "the build of job %.100s is using it, and will delete it", s.Metadata[spec.LabelBuildJob])
}

// resume continues a sandbox that a drain has paused. If that fails, it leaves the sandbox to its user.
func (mv *Mover) resume(ctx context.Context, m *move) error {
	id, began := sandbox.ID(m.id), time.Now()
	var cause error
	for retry := backoff.New(mv.Interval/10, mv.Interval); ; {
		s, err := mv.DB.Sandbox(ctx, id)
		if err != nil || s.State != sandbox.Paused || !s.Moving() {
			return err
		}
		if s.Idle() { // An idle sandbox stays paused, because its next use wakes it.
			_, err = mv.Lifecycle.KeepPaused(ctx, id)
			return err
		}
		if !s.Lifecycle.WithMemory { // Its memory image was damaged, or its host has restarted with only an autosave.
			cause = errors.New("only its files were saved, so a resume restarts its programs")
			break
		}
		if cause != nil && time.Since(began) > resumePatience {
			break
		}
		if cause = mv.Lifecycle.ResumeAfterMove(ctx, id); cause == nil || retry.Wait(ctx) != nil {
			return cause
		}
	}
	// The report is written before the mark is removed. Otherwise the drain could look complete for a moment.
	err := mv.reportNotResumed(ctx, m, cause)
	if err == nil {
		_, err = mv.Lifecycle.KeepPaused(ctx, id)
	}
	return errors.Join(fmt.Errorf("sandbox %s stays paused: %w", id, cause), err)
}
