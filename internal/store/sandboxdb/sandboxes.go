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
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const sandboxColumns = `id, template_id, host_id, state, version, milli_cpu, mem_bytes, disk_bytes, ip, metadata, request, reason, expires_us, created_us, changed_us, generation, timeout_us, on_timeout, auto_resume, driver, snapshot_id, with_memory, kept_bytes, network, revision, access_token, traffic_token, wish, tenant, running_since_us`

// AddSandbox stores a new sandbox in its initial state.
func AddSandbox(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (sandbox.Sandbox, error) {
	s, err := insertSandbox(ctx, tx, s)
	if err != nil {
		return s, err
	}
	return s, eventdb.Add(ctx, tx, sandboxEvent(s, string(s.State), "", reasonRequest))
}

func insertSandbox(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (sandbox.Sandbox, error) {
	s.State, s.Version, s.CreatedAt, s.ChangedAt = sandbox.Machine.Initial(), 1, tx.Now, tx.Now
	metadata, err := json.Marshal(s.Metadata)
	if err != nil {
		return s, err
	}
	s.Request = store.NotNull(s.Request)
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
		`INSERT INTO sandbox (`+sandboxColumns+`) VALUES (`+store.Placeholders(30)+`)`,
		string(s.ID), string(s.TemplateID), []byte(s.HostID), string(s.State), s.Version, s.Resources.MilliCPU, s.Resources.MemBytes, s.Resources.DiskBytes, []byte(s.IP), metadata, s.Request, []byte(s.Reason),
		micros(s.ExpiresAt), s.CreatedAt.UnixMicro(), s.ChangedAt.UnixMicro(),
		int64(s.Lifecycle.Generation), s.Lifecycle.Timeout.Microseconds(), string(s.Lifecycle.OnTimeout), s.Lifecycle.AutoResume, s.Lifecycle.Driver, string(s.Lifecycle.Snapshot), s.Lifecycle.WithMemory, s.Lifecycle.SavedBytes, s.Lifecycle.Network, s.Lifecycle.Revision, []byte(s.Lifecycle.AccessToken), []byte(s.Lifecycle.TrafficToken), pending, []byte(s.Tenant), 0)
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
	var metadata, pending []byte
	var expires, created, changedAt, timeout, running int64
	l := &s.Lifecycle
	err = r.Scan(&s.ID, &s.TemplateID, &s.HostID, &s.State, &s.Version, &s.Resources.MilliCPU, &s.Resources.MemBytes, &s.Resources.DiskBytes, &s.IP, &metadata, &s.Request, &s.Reason, &expires, &created, &changedAt,
		&l.Generation, &timeout, &l.OnTimeout, &l.AutoResume, &l.Driver, &l.Snapshot, &l.WithMemory, &l.SavedBytes, &l.Network, &l.Revision, &l.AccessToken, &l.TrafficToken, &pending, &s.Tenant, &running)
	if err != nil {
		return s, err
	}
	l.Timeout = time.Duration(timeout) * time.Microsecond
	s.Resources.Slots, s.CreatedAt, s.ChangedAt = 1, time.UnixMicro(created), time.UnixMicro(changedAt)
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
	return s, json.Unmarshal(metadata, &s.Metadata)
}

// GetSandbox returns a sandbox, or fault.SandboxNotFound.
func GetSandbox(ctx context.Context, tx *store.Tx, id sandbox.ID) (sandbox.Sandbox, error) {
	s, ok, err := store.First(ctx, tx, scanSandbox, `SELECT `+sandboxColumns+` FROM sandbox WHERE id = ?`, string(id))
	if err == nil && (!ok || s.ID != id || !visible(ctx, s.Tenant)) { // MySQL ignores trailing spaces
		return sandbox.Sandbox{}, fault.New(fault.SandboxNotFound, "sandbox %.128q", id)
	}
	return s, err
}

// TouchSandbox updates the change time of an allocating or starting sandbox, to show that its create is in
// progress. It leaves the version unchanged, so it does not conflict with a transition.
func TouchSandbox(ctx context.Context, tx *store.Tx, id sandbox.ID) error {
	_, err := tx.Exec(ctx, `UPDATE sandbox`+tx.ByKey()+` SET changed_us = ? WHERE id = ? AND state IN (?, ?)`,
		tx.Now.UnixMicro(), string(id), string(sandbox.Allocating), string(sandbox.Starting))
	return err
}

// maxReason is the size of the reason column.
const maxReason = 512

// Filter narrows ListSandboxes. Zero fields are ignored.
type Filter struct {
	Owners        Owners
	States        []sandbox.State
	HostID        host.ID
	TemplateID    template.ID
	ChangedBefore time.Time
	ExpiredBy     time.Time // excludes sandboxes without an expiry
	Limit         int       // default 1000
	OldestFirst   bool
	Labels        map[string]string // all must match
	// After is the last row of the previous page. Concurrent inserts and deletes do not affect paging.
	After        Cursor
	CreatedSince time.Time
	Search       string // part of the ID, the host, a label, or the template's ID or alias
	Ascending    bool   // in the order of creation; After then excludes earlier rows

	IdleAsRunning bool  // for States, an idle sandbox counts as running
	idle          *bool // whether to match only idle sandboxes, or none of them
}

// Cursor is a position in creation order.
type Cursor struct {
	At time.Time
	ID sandbox.ID
}

// where returns the conditions of f, except for its position.
func (f Filter) where(ctx context.Context, tx *store.Tx) (store.Where, error) {
	w := f.Owners.where(ctx, "tenant")
	f.requireStates(&w)
	w.AndIf(f.HostID != "", "host_id = ?", []byte(f.HostID))
	w.AndIf(f.TemplateID != "", "template_id = ?", string(f.TemplateID))
	w.AndIf(!f.ChangedBefore.IsZero(), "changed_us < ?", f.ChangedBefore.UnixMicro())
	w.AndIf(!f.ExpiredBy.IsZero(), "expires_us > 0 AND expires_us <= ?", f.ExpiredBy.UnixMicro())
	if f.Search != "" {
		found, args := search(ctx, tx, f.Search)
		w.And(found, args...)
	}
	err := requireLabels(&w, f.Labels)
	w.AndIf(!f.CreatedSince.IsZero(), "created_us >= ?", f.CreatedSince.UnixMicro())
	return w, err
}

// ListSandboxes returns the sandboxes that match f, by default newest first.
func ListSandboxes(ctx context.Context, tx *store.Tx, f Filter) ([]sandbox.Sandbox, error) {
	w, err := f.where(ctx, tx)
	if err != nil {
		return nil, err
	}
	owner := f.Owners.where(ctx, "tenant")
	// The first comparison of after lets the database seek in an index.
	order, after := "created_us DESC, id DESC", "created_us <= ? AND (created_us < ? OR id < ?)"
	if f.Ascending {
		order, after = "created_us, id", "created_us >= ? AND (created_us > ? OR id > ?)"
	}
	index := ""
	switch {
	case len(f.States) != 1 || f.HostID != "" || f.TemplateID != "":
	case !owner.Empty():
		index = tx.ByIndex("sandbox_tenant")
	case f.After.ID != "":
		index = tx.ByIndex("sandbox_created")
	}
	at := f.After.At.UnixMicro()
	w.AndIf(f.After.ID != "", after, at, at, string(f.After.ID))
	if f.OldestFirst {
		order = "changed_us, id"
	}
	if f.Limit <= 0 {
		f.Limit = 1000
	}
	return store.Collect(ctx, tx, scanSandbox, `SELECT `+sandboxColumns+` FROM sandbox`+index+w.SQL()+` ORDER BY `+order+` LIMIT ?`, append(w.Args, f.Limit)...)
}

// requireLabels adds the condition that a sandbox has all of these labels.
func requireLabels(w *store.Where, labels map[string]string) error {
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		// Match the pair's JSON encoding. Quotes inside strings are escaped, so nothing else in the column
		// can match.
		one, err := json.Marshal(map[string]string{k: labels[k]})
		if err != nil {
			return err
		}
		w.And("INSTR(metadata, ?) > 0", one[1:len(one)-1])
	}
	return nil
}

// CountByHost returns how many sandboxes of a tenant with all of these labels each
// host has, or is about to have.
func CountByHost(ctx context.Context, tx *store.Tx, tenant string, labels map[string]string) (map[host.ID]int, error) {
	var w store.Where
	w.AndIn("state", store.Strings(statesOnHost))
	if err := requireLabels(&w, labels); err != nil {
		return nil, err
	}
	w.And("tenant = ?", []byte(tenant))
	type counted struct {
		id host.ID
		n  int
	}
	list, err := store.Collect(ctx, tx, func(r store.Scanner) (c counted, err error) {
		var id []byte
		err = r.Scan(&id, &c.n)
		c.id = host.ID(id)
		return c, err
	}, `SELECT host_id, COUNT(*) FROM sandbox`+w.SQL()+` GROUP BY host_id`, w.Args...)
	byHost := map[host.ID]int{}
	for _, c := range list {
		if c.id != "" {
			byHost[c.id] = c.n
		}
	}
	return byHost, err
}

// statesOnHost are the states in which a sandbox uses resources on its host.
var statesOnHost = []sandbox.State{sandbox.Starting, sandbox.Running, sandbox.Pausing, sandbox.Paused, sandbox.Resuming, sandbox.RollingBack}

// Placed is a sandbox and its host.
type Placed struct {
	ID     sandbox.ID
	HostID host.ID
	IP     string
}

// ListPlaced returns all sandboxes in the given states, without a limit.
func ListPlaced(ctx context.Context, tx *store.Tx, states []sandbox.State) ([]Placed, error) {
	w := Owners{}.where(ctx, "tenant")
	w.And("state IN ("+store.Placeholders(len(states))+")", store.Strings(states)...)
	return store.Collect(ctx, tx, func(r store.Scanner) (p Placed, err error) {
		return p, r.Scan(&p.ID, &p.HostID, &p.IP)
	}, `SELECT id, host_id, ip FROM sandbox`+w.SQL()+` ORDER BY id`, w.Args...)
}

// Change identifies an update of a sandbox's row.
type Change struct {
	ID      sandbox.ID
	Version int64
	At      time.Time
}

// Known returns those of the IDs that have a row.
func Known(ctx context.Context, tx *store.Tx, ids []string) ([]string, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	in, args := store.In(store.Strings(ids))
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT id FROM sandbox WHERE id`+in, args...)
}

// ChangedSince returns up to limit rows that changed at or after since, oldest change first.
func ChangedSince(ctx context.Context, tx *store.Tx, since time.Time, limit int) ([]Change, error) {
	return store.Collect(ctx, tx, func(r store.Scanner) (c Change, err error) {
		var at int64
		err = r.Scan(&c.ID, &c.Version, &at)
		c.At = time.UnixMicro(at)
		return c, err
	}, `SELECT id, version, changed_us FROM sandbox WHERE changed_us >= ? ORDER BY changed_us, id LIMIT ?`, since.UnixMicro(), limit)
}

// MoveSandbox applies an event to a sandbox's state. It also writes the host, address, reason, expiry,
// generation, driver, snapshot, saved state and pending transition of s, and records running time.
func MoveSandbox(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, on sandbox.Event) (sandbox.Sandbox, error) {
	return FinishTransition(ctx, tx, s, on, s)
}

// FinishTransition is MoveSandbox for a sandbox whose marks have changed. was is its row before that.
func FinishTransition(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, on sandbox.Event, was sandbox.Sandbox) (sandbox.Sandbox, error) {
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
	since := runningSinceAfter(tx, s, to)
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
	if err != nil {
		return s, fmt.Errorf("sandbox %s: %s: %w", s.ID, on, err)
	}
	tx.LogTransition("sandbox", string(s.ID), string(on), string(s.State), string(to))
	s.State, s.Version, s.ChangedAt, s.RunningSince = to, s.Version+1, tx.Now, since
	return s, nil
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
	a, b := was.Lifecycle, s.Lifecycle
	if err != nil || maps.Equal(was.Metadata, s.Metadata) && slices.Equal(a.Network, b.Network) && a.AccessToken == b.AccessToken && a.TrafficToken == b.TrafficToken {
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
	return updateWithEvent(ctx, tx, s, e, `expires_us = ?, timeout_us = ?, on_timeout = ?, auto_resume = ?`, micros(s.ExpiresAt), s.Lifecycle.Timeout.Microseconds(), string(s.Lifecycle.OnTimeout), s.Lifecycle.AutoResume)
}

// updateSandbox sets columns if the row still has the state and version of s.
func updateSandbox(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, set string, args ...any) (sandbox.Sandbox, error) {
	err := tx.ExecVersioned(ctx, `UPDATE sandbox`+tx.ByKey()+` SET version = version + 1, changed_us = ?, `+set+` WHERE id = ? AND state = ? AND version = ?`, slices.Concat([]any{tx.Now.UnixMicro()}, args, []any{string(s.ID), string(s.State), s.Version})...)
	if err != nil {
		return s, fmt.Errorf("sandbox %s: %w", s.ID, err)
	}
	s.Version, s.ChangedAt = s.Version+1, tx.Now
	return s, nil
}

// TakeExpired clears the expiry of a sandbox in the given state if it has passed, and reports whether it
// had; recent activity may have extended it. The caller must act in the same transaction. The version is
// unchanged.
func TakeExpired(ctx context.Context, tx *store.Tx, id sandbox.ID, state sandbox.State) (bool, error) {
	n, err := tx.Exec(ctx, `UPDATE sandbox`+tx.ByKey()+` SET expires_us = 0 WHERE id = ? AND state = ? AND expires_us > 0 AND expires_us <= ?`, string(id), string(state), tx.Now.UnixMicro())
	return n > 0, err
}

// ExtendExpiry restarts a running or idle sandbox's timeout from the time of its last use. It never shortens
// the expiry or moves an E2B sandbox's deadline. It leaves the version unchanged, so it does not conflict
// with a transition.
func ExtendExpiry(ctx context.Context, tx *store.Tx, id sandbox.ID, used time.Time) error {
	_, err := tx.Exec(ctx, `UPDATE sandbox`+tx.ByKey()+` SET expires_us = ? + timeout_us WHERE id = ? AND (state = ? OR `+isIdle+`) AND timeout_us > 0 AND expires_us > 0 AND expires_us < ? + timeout_us AND NOT `+hasDeadline,
		used.UnixMicro(), string(id), string(sandbox.Running), used.UnixMicro(), e2bOptions, cubeOption)
	return err
}

// PruneSandboxes deletes up to limit sandboxes that terminated before the given time, with their decisions
// and request links.
func PruneSandboxes(ctx context.Context, tx *store.Tx, before time.Time, limit int) (int, error) {
	old, err := ListSandboxes(ctx, tx, Filter{States: []sandbox.State{sandbox.Terminated}, ChangedBefore: before, Limit: limit, OldestFirst: true})
	if err != nil {
		return 0, err
	}
	for _, s := range old {
		if _, err := tx.Exec(ctx, `DELETE FROM sandbox WHERE id = ? AND state = ?`, string(s.ID), string(sandbox.Terminated)); err != nil {
			return 0, err
		}
		// The copies of its volumes stay current without its row.
		if _, err := tx.Exec(ctx, `UPDATE durable_copy SET generation = ? WHERE writer = ? AND generation = ?`, int64(sandbox.AnyGeneration), string(s.ID), int64(s.Lifecycle.Generation)); err != nil {
			return 0, err
		}
		if err := forgetReader(ctx, tx, string(s.ID), s.Request); err != nil {
			return 0, err
		}
		if _, err := tx.Exec(ctx, `DELETE FROM sandbox_request WHERE sandbox_id = ?`, string(s.ID)); err != nil {
			return 0, err
		}
		if _, err := tx.Exec(ctx, `DELETE FROM decision WHERE sandbox_id = ?`, string(s.ID)); err != nil {
			return 0, err
		}
	}
	return len(old), nil
}

// hasDeadline matches the stored request of a sandbox whose timeout is a fixed deadline. No text
// of a user can match it: quotes in strings are escaped, and the values of maps are strings.
const hasDeadline = `(INSTR(request, ?) > 0 AND INSTR(request, ?) = 0)`

// The arguments of hasDeadline.
var e2bOptions, cubeOption = []byte(`"e2b":{`), []byte(`"cube_sandbox":true`)

// ListExpired returns up to limit sandboxes whose timeout has passed, or with deadlinesOnly the running or idle
// E2B sandboxes among them. It skips those that run on a host with no heartbeat since staleBefore.
func ListExpired(ctx context.Context, tx *store.Tx, staleBefore time.Time, deadlinesOnly bool, limit int) ([]sandbox.Sandbox, error) {
	states := []sandbox.State{sandbox.Running, sandbox.Paused}
	if !deadlinesOnly {
		states = append(states, sandbox.Allocating, sandbox.Starting)
	}
	var w store.Where
	w.AndIn("state", store.Strings(states))
	w.And("expires_us > 0 AND expires_us <= ?", tx.Now.UnixMicro())
	w.AndIf(deadlinesOnly, hasDeadline, e2bOptions, cubeOption)
	w.And("(state <> ? OR "+isIdle+")", string(sandbox.Paused))
	w.And("(state NOT IN (?, ?) OR host_id NOT IN (SELECT id FROM host WHERE heard_us < ?))", string(sandbox.Running), string(sandbox.Paused), staleBefore.UnixMicro())
	return store.Collect(ctx, tx, scanSandbox, `SELECT `+sandboxColumns+` FROM sandbox`+w.SQL()+` ORDER BY changed_us, id LIMIT ?`, append(w.Args, limit)...)
}

// RestartIdleTimers calls ExtendExpiry for all sandboxes of a host, unless it has sent a heartbeat since
// staleBefore.
func RestartIdleTimers(ctx context.Context, tx *store.Tx, id host.ID, staleBefore time.Time) error {
	var heartbeat int64
	if found, err := tx.Row(ctx, `SELECT heard_us FROM host WHERE id = ?`, []any{[]byte(id)}, &heartbeat); !found || heartbeat >= staleBefore.UnixMicro() {
		return err
	}
	ids, err := store.Collect(ctx, tx, store.ScanValue[sandbox.ID], `SELECT id FROM sandbox WHERE host_id = ? AND (state = ? OR `+isIdle+`) AND expires_us > 0 ORDER BY id`, []byte(id), string(sandbox.Running))
	for i := 0; err == nil && i < len(ids); i++ {
		err = ExtendExpiry(ctx, tx, ids[i], tx.Now)
	}
	return err
}
