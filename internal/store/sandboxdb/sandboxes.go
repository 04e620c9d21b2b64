// Package sandboxdb stores hosts, sandboxes, snapshots and volumes.
//
// Every function runs in the caller's transaction. Only MoveSandbox and RecoverSandbox set a sandbox's
// state. Callers decide on the side effects of a change.
//
// Reads of sandboxes, snapshots and volumes are scoped to the principal in the
// context: another tenant's row looks like a missing one.
package sandboxdb

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
)

const sandboxColumns = `id, template_id, host_id, state, version, milli_cpu, mem_bytes, disk_bytes, ip, metadata, request,
	reason, expires_us, created_us, changed_us, generation, timeout_us, on_timeout, auto_resume, driver, snapshot_id,
	with_memory, kept_bytes, network, revision, access_token, traffic_token, wish, tenant, running_since_us, ended_paused,
	unconfirmed, given_name, gpus`

// maxIDs bounds the IDs in one statement.
const maxIDs = 512

// AddSandbox stores a new sandbox in its initial state. It returns a NameTakenError if another has its name.
func AddSandbox(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (sandbox.Sandbox, error) {
	if err := claimName(ctx, tx, s); err != nil {
		return s, err
	}
	s, err := insertSandbox(ctx, tx, s)
	if err != nil {
		return s, err
	}
	count(tx, s, 1)
	if err := reindex(ctx, tx, sandbox.Sandbox{}, s); err != nil {
		return s, err
	}
	return s, eventdb.Add(ctx, tx, sandboxEvent(s, string(s.State), "", reasonRequest))
}

func insertSandbox(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (sandbox.Sandbox, error) {
	s.State = sandbox.Machine.Initial()
	s.Version = 1
	s.CreatedAt = tx.Now
	s.ChangedAt = tx.Now
	s.Stored = sandbox.Stored{}
	metadata, err := json.Marshal(s.Metadata)
	if err != nil {
		return s, err
	}
	s.SetRequest(store.NotNull(s.Request))
	s.Lifecycle.Network = store.NotNull(s.Lifecycle.Network)
	s.Lifecycle.OnTimeout = cmp.Or(s.Lifecycle.OnTimeout, sandbox.Kill)
	pending, err := marshalPending(s)
	if err != nil {
		return s, err
	}
	if err := addReader(ctx, tx, string(s.ID), s.Request); err != nil {
		return s, err
	}
	return s, tx.InsertRow(ctx, fault.New(fault.AlreadyExists, "sandbox %s", s.ID),
		`INSERT INTO sandbox (`+sandboxColumns+`) VALUES (`+store.Placeholders(34)+`)`,
		string(s.ID), string(s.TemplateID), []byte(s.HostID), string(s.State), s.Version, s.Resources.MilliCPU,
		s.Resources.MemBytes, s.Resources.DiskBytes, []byte(s.IP), metadata, s.Request, []byte(s.Reason),
		micros(s.ExpiresAt), s.CreatedAt.UnixMicro(), s.ChangedAt.UnixMicro(),
		int64(s.Lifecycle.Generation), s.Lifecycle.Timeout.Microseconds(), string(s.Lifecycle.OnTimeout),
		s.Lifecycle.AutoResume, s.Lifecycle.Driver, string(s.Lifecycle.Snapshot), s.Lifecycle.WithMemory, s.Lifecycle.SavedBytes,
		s.Lifecycle.Network, s.Lifecycle.Revision, []byte(s.Lifecycle.AccessToken),
		[]byte(s.Lifecycle.TrafficToken), pending, []byte(s.Tenant), 0, 0, 0, s.Name, s.Resources.GPUs)
}

// marshalPending encodes the pending transition of s. The result is empty if there is none.
func marshalPending(s sandbox.Sandbox) ([]byte, error) {
	if s.Lifecycle.Pending == (sandbox.Transition{}) {
		return []byte{}, nil
	}
	return json.Marshal(s.Lifecycle.Pending)
}

// micros returns t in Unix microseconds, or 0 for the zero time.
func micros(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

func scanSandbox(r store.Scanner) (s sandbox.Sandbox, err error) {
	var metadata, request, pending []byte
	var expires, created, changedAt, timeout, running int64
	l := &s.Lifecycle
	err = r.Scan(&s.ID, &s.TemplateID, &s.HostID, &s.State, &s.Version, &s.Resources.MilliCPU, &s.Resources.MemBytes,
		&s.Resources.DiskBytes, &s.IP, &metadata, &request, &s.Reason, &expires, &created, &changedAt,
		&l.Generation, &timeout, &l.OnTimeout, &l.AutoResume, &l.Driver, &l.Snapshot, &l.WithMemory,
		&l.SavedBytes, &l.Network, &l.Revision, &l.AccessToken, &l.TrafficToken, &pending, &s.Tenant, &running,
		&s.Stored.EndedPaused, &s.Stored.Unconfirmed, &s.Name, &s.Resources.GPUs)
	if err != nil {
		return s, err
	}
	s.SetRequest(request)
	l.Timeout = time.Duration(timeout) * time.Microsecond
	s.Resources.Slots = 1
	s.CreatedAt = time.UnixMicro(created)
	s.ChangedAt = time.UnixMicro(changedAt)
	if expires > 0 {
		s.ExpiresAt = time.UnixMicro(expires)
	}
	if running > 0 {
		s.RunningSince = time.UnixMicro(running)
	}
	if len(pending) > 0 {
		if err := json.Unmarshal(pending, &l.Pending); err != nil {
			return s, err
		}
	}
	s.Stored = storedOf(s)
	return s, json.Unmarshal(metadata, &s.Metadata)
}

// GetSandbox returns a sandbox, or fault.SandboxNotFound.
func GetSandbox(ctx context.Context, tx *store.Tx, id sandbox.ID) (sandbox.Sandbox, error) {
	return getSandbox(ctx, tx, id, "")
}

// LockSandbox is GetSandbox, and makes changes of the row wait until tx ends. A transition that keeps the expiry needs
// that, because ExtendExpiry leaves the version unchanged. A shared call that has named the sandbox to store.WillRead
// must use it for its first read.
func LockSandbox(ctx context.Context, tx *store.Tx, id sandbox.ID) (sandbox.Sandbox, error) {
	return getSandbox(ctx, tx, id, tx.ForUpdate())
}

func getSandbox(ctx context.Context, tx *store.Tx, id sandbox.ID, lock string) (sandbox.Sandbox, error) {
	read := func(ids []sandbox.ID) (map[sandbox.ID]sandbox.Sandbox, error) {
		return readSandboxes(ctx, tx, ids, lock)
	}
	var s sandbox.Sandbox
	var found bool
	var err error
	if lock == tx.ForUpdate() {
		s, found, err = store.Prefetch(tx, "sandbox", id, read)
	} else {
		var rows map[sandbox.ID]sandbox.Sandbox
		rows, err = read([]sandbox.ID{id})
		s, found = rows[id]
	}
	if err == nil && (!found || !visible(ctx, s.Tenant)) {
		return sandbox.Sandbox{}, fault.New(fault.SandboxNotFound, "sandbox %.128q", id)
	}
	return s, err
}

// GetSandboxes returns the listed sandboxes that exist, of any tenant.
func GetSandboxes(ctx context.Context, tx *store.Tx, ids []sandbox.ID) (map[sandbox.ID]sandbox.Sandbox, error) {
	return readSandboxes(ctx, tx, ids, "")
}

func readSandboxes(ctx context.Context, tx *store.Tx, ids []sandbox.ID, lock string) (map[sandbox.ID]sandbox.Sandbox, error) {
	rows := make(map[sandbox.ID]sandbox.Sandbox, len(ids))
	for batch := range slices.Chunk(ids, maxIDs) {
		in, args := store.In(store.Strings(batch))
		list, err := store.Collect(ctx, tx, scanSandbox,
			`SELECT `+sandboxColumns+` FROM sandbox`+tx.ByKey("sandbox")+` WHERE id`+in+lock, args...)
		if err != nil {
			return nil, err
		}
		for _, s := range list {
			rows[s.ID] = s
		}
	}
	return rows, nil
}

// TouchSandboxes updates the change time of allocating or starting sandboxes, to show that their creates are in
// progress. It leaves the versions unchanged, so it does not conflict with a transition. It skips rows that are being
// changed, because a wait for one could deadlock with a shared transaction.
func TouchSandboxes(ctx context.Context, tx *store.Tx, ids ...sandbox.ID) error {
	for batch := range slices.Chunk(ids, maxIDs) {
		in, args := store.In(store.Strings(batch))
		free, err := store.Collect(ctx, tx, store.ScanValue[string],
			`SELECT id FROM sandbox`+tx.ByKey("sandbox")+` WHERE state IN (?, ?) AND id`+in+tx.SkipLocked(),
			append([]any{string(sandbox.Allocating), string(sandbox.Starting)}, args...)...)
		if err == nil && len(free) > 0 {
			in, args = store.In(store.Strings(free))
			_, err = tx.Exec(ctx, `UPDATE sandbox`+tx.ByKey("sandbox")+` SET changed_us = ? WHERE id`+in,
				append([]any{tx.Now.UnixMicro()}, args...)...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// maxReason is the size of the reason column.
const maxReason = 512

// Known returns those of the IDs that have a row.
func Known(ctx context.Context, tx *store.Tx, ids []string) ([]string, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	in, args := store.In(store.Strings(ids))
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT id FROM sandbox WHERE id`+in, args...)
}

// MoveSandbox applies an event to a sandbox's state. It also writes the host, address, reason, expiry,
// generation, driver, snapshot, saved state and pending transition of s, and records running time.
func MoveSandbox(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, on sandbox.Event) (sandbox.Sandbox, error) {
	return FinishTransition(ctx, tx, s, on, s)
}

// FinishTransition applies the event on to a sandbox whose marks have changed, and stores it. was is its row before
// that change.
func FinishTransition(
	ctx context.Context, tx *store.Tx, s sandbox.Sandbox, on sandbox.Event, was sandbox.Sandbox,
) (sandbox.Sandbox, error) {
	to, err := sandbox.Machine.Step(s.State, on, fsm.None{})
	if err != nil {
		return s, fmt.Errorf("sandbox %s: %w", s.ID, err)
	}
	before := s
	if s.Idle() && on == sandbox.OnPaused {
		s.Lifecycle.Pending.UsageUS = tx.Now.UnixMicro()
	}
	pending, err := marshalPending(s)
	if err != nil {
		return s, err
	}
	since, next := runningSinceAfter(tx, s, to), s
	next.State = to
	next.Version = s.Version + 1
	next.ChangedAt = tx.Now
	next.RunningSince = since
	next.Stored = storedOf(next)
	u := store.RowUpdate{
		Table: "sandbox", ID: string(s.ID),
		Set: []store.Column{
			{Name: "state", Value: string(to)},
			{Name: "version", Value: s.Version + 1},
			{Name: "host_id", Value: []byte(s.HostID)},
			{Name: "ip", Value: []byte(s.IP)},
			{Name: "reason", Value: []byte(fault.Clip(s.Reason, maxReason))},
			{Name: "changed_us", Value: tx.Now.UnixMicro()},
			{Name: "expires_us", Value: micros(s.ExpiresAt)},
			{Name: "generation", Value: int64(s.Lifecycle.Generation)},
			{Name: "driver", Value: s.Lifecycle.Driver},
			{Name: "snapshot_id", Value: string(s.Lifecycle.Snapshot)},
			{Name: "with_memory", Value: s.Lifecycle.WithMemory},
			{Name: "kept_bytes", Value: s.Lifecycle.SavedBytes},
			{Name: "wish", Value: pending},
			{Name: "running_since_us", Value: micros(since)},
		},
		Where: []store.Column{{Name: "state", Value: string(s.State)}, {Name: "version", Value: s.Version}},
	}
	if s.State == sandbox.Paused && to == sandbox.Terminating {
		u.Set = append(u.Set, store.Column{Name: "ended_paused", Value: true})
		next.Stored.EndedPaused = true
	}
	if on == sandbox.OnMoved || on == sandbox.OnEvicted { // Another host's last return does not apply to it.
		u.Set = append(u.Set, store.Column{Name: "timeout_set_us", Value: tx.Now.UnixMicro()})
	}
	if took := createDuration(tx, s, on); took != 0 {
		u.Set = append(u.Set, store.Column{Name: "create_took_us", Value: took})
	}
	matched, err := tx.UpdateRow(ctx, u)
	if err == nil && !matched {
		err = fault.VersionConflict
	}
	if err == nil {
		err = addMoveEvent(ctx, tx, before, on, to, was)
	}
	if err == nil {
		err = closeInterval(ctx, tx, before, to)
	}
	if err == nil {
		err = recordChange(ctx, tx, before, next)
	}
	if err != nil {
		return s, fmt.Errorf("sandbox %s: %s: %w", s.ID, on, err)
	}
	tx.LogTransition("sandbox", string(s.ID), string(on), string(s.State), string(to))
	return next, nil
}

// createDuration returns how many microseconds the create of s took if the event completes it, and
// otherwise 0.
func createDuration(tx *store.Tx, s sandbox.Sandbox, on sandbox.Event) int64 {
	if on != sandbox.OnStarted {
		return 0
	}
	return max(1, tx.Now.Sub(s.CreatedAt).Microseconds())
}

// ChangeSandbox writes a sandbox's labels, network settings and tokens. It returns fault.VersionConflict if
// s is stale. There is no event if they are unchanged.
func ChangeSandbox(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (sandbox.Sandbox, error) {
	metadata, err := json.Marshal(s.Metadata)
	if err != nil {
		return s, err
	}
	was, err := GetSandbox(ctx, tx, s.ID)
	if err != nil {
		return s, err
	}
	s, err = updateSandbox(ctx, tx, s, `metadata = ?, network = ?, revision = ?, access_token = ?, traffic_token = ?`,
		metadata, s.Lifecycle.Network, s.Lifecycle.Revision, []byte(s.Lifecycle.AccessToken), []byte(s.Lifecycle.TrafficToken))
	if err == nil {
		err = reindex(ctx, tx, was, s)
	}
	a, b := was.Lifecycle, s.Lifecycle
	if err != nil || maps.Equal(was.Metadata, s.Metadata) && slices.Equal(a.Network, b.Network) &&
		a.AccessToken == b.AccessToken && a.TrafficToken == b.TrafficToken {
		return s, err
	}
	return s, eventdb.Add(ctx, tx, updatedEvent(s, "settings changed"))
}

// SetTimeout writes a sandbox's idle timeout, timeout action, auto-resume flag and expiry. It returns
// fault.VersionConflict if s is stale.
func SetTimeout(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (sandbox.Sandbox, error) {
	e := updatedEvent(s, reasonTimeoutSet)
	if !s.ExpiresAt.IsZero() {
		e.Detail["expires_at"] = s.ExpiresAt.UTC().Format(time.RFC3339Nano)
	}
	return updateWithEvent(ctx, tx, s, e, `timeout_set_us = ?, expires_us = ?, timeout_us = ?, on_timeout = ?, auto_resume = ?`,
		tx.Now.UnixMicro(), micros(s.ExpiresAt), s.Lifecycle.Timeout.Microseconds(), string(s.Lifecycle.OnTimeout), s.Lifecycle.AutoResume)
}

// EndRetention removes paused_retention from a sandbox's stored request.
func EndRetention(ctx context.Context, tx *store.Tx, s *sandbox.Sandbox) error {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(s.Request, &fields); err != nil {
		return err
	}
	delete(fields, "paused_retention")
	request, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	s.SetRequest(request)
	*s, err = updateSandbox(ctx, tx, *s, `request = ?`, request)
	return err
}

// updateSandbox sets columns if the row still has the state and version of s.
func updateSandbox(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, set string, args ...any) (sandbox.Sandbox, error) {
	err := tx.ExecVersioned(ctx, `UPDATE sandbox`+tx.ByKey("sandbox")+` SET version = version + 1, changed_us = ?, `+set+` WHERE id = ?
		AND state = ? AND version = ?`, slices.Concat([]any{tx.Now.UnixMicro()}, args, []any{string(s.ID), string(s.State), s.Version})...)
	if err != nil {
		return s, fmt.Errorf("sandbox %s: %w", s.ID, err)
	}
	s.Version++
	s.ChangedAt = tx.Now
	return s, nil
}
