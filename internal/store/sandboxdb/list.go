package sandboxdb

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// NoLimit is the limit of a filter that must return all rows.
const NoLimit = math.MaxInt32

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
	IDEnd         string            // see sandbox.IsIDEnd
	// After is the last row of the previous page. Concurrent inserts and deletes do not affect paging.
	After        Cursor
	CreatedSince time.Time
	Search       string // part of the ID, the name, the host, a label, or the template's ID or alias
	Ascending    bool   // in the order of creation; After then excludes earlier rows

	IdleAsRunning bool  // for States, an idle sandbox counts as running
	idle          *bool // whether to match only idle sandboxes, or none of them
	byState       bool  // the index of the state serves it better than those of its template and its labels
}

// Cursor is a position in creation order.
type Cursor struct {
	At time.Time
	ID sandbox.ID
}

// query is how to find the rows of a Filter, whatever its position.
type query struct {
	store.Where
	from  string
	label string // the digest whose entries it reads, if any
}

func (f Filter) query(ctx context.Context, tx *store.Tx) (q query, err error) {
	q.Where = f.Owners.where(ctx, "tenant")
	owned := !q.Empty()
	f.requireStates(&q.Where)
	q.AndIf(f.HostID != "", "host_id = ?", []byte(f.HostID))
	q.AndIf(f.TemplateID != "", "template_id = ?", string(f.TemplateID))
	q.AndIf(!f.ChangedBefore.IsZero(), "changed_us < ?", f.ChangedBefore.UnixMicro())
	q.AndIf(!f.ExpiredBy.IsZero(), "expires_us > 0 AND expires_us <= ?", f.ExpiredBy.UnixMicro())
	q.AndIf(!f.CreatedSince.IsZero(), "created_us >= ?", f.CreatedSince.UnixMicro())
	if f.Search != "" {
		found, args := search(ctx, tx, f.Search)
		q.And(found, args...)
	}
	digests := requireLabels(&q.Where, f.Labels)
	if f.IDEnd != "" {
		q.And("id LIKE ?", "%"+f.IDEnd)
		digests = append(digests, idEndDigest(f.IDEnd))
	}
	q.label, err = f.bestLabel(ctx, tx, digests)
	if q.label != "" {
		q.from = byLabel(tx)
		q.And("entry > ? AND entry < ?", entryAt(q.label, Cursor{At: f.CreatedSince}), afterEntries(q.label))
		return q, err
	}
	q.from = "sandbox"
	switch {
	case f.HostID != "":
		q.from += tx.ByIndex("sandbox_host_state")
	case f.TemplateID != "" && !f.byState:
		q.from += tx.ByIndex("sandbox_template")
	case len(f.States) == 0:
	case f.OldestFirst:
		q.from += tx.ByIndex("sandbox_changed")
	case owned:
		q.from += tx.ByIndex("sandbox_tenant")
	default:
		q.from += tx.ByIndex("sandbox_created")
	}
	return q, err
}

// maxProbe bounds the index entries that are counted to choose an index.
const maxProbe = 1000

func probe(ctx context.Context, tx *store.Tx, limit int64, from string, args ...any) (n int64, err error) {
	_, err = tx.Row(ctx, `SELECT COUNT(*) FROM (SELECT 1 AS one FROM `+from+` LIMIT ?) probed`, append(args, limit), &n)
	return n, err
}

// bestLabel returns the rarest of the digests of f's labels, or "" if the index of labels would not help.
func (f Filter) bestLabel(ctx context.Context, tx *store.Tx, digests []string) (best string, _ error) {
	if len(digests) == 0 || f.byState || len(f.States) == 0 || slices.Contains(f.States, sandbox.Terminated) {
		return "", nil
	}
	least, err := f.counted(ctx, tx)
	if err != nil {
		return "", err
	}
	if len(digests) == 1 && least >= maxProbe {
		return digests[0], nil
	}
	for _, d := range digests {
		n, err := probe(ctx, tx, min(least+1, maxProbe), `sandbox_label WHERE entry > ? AND entry < ?`, d, afterEntries(d))
		if err != nil {
			return "", err
		}
		if n <= least {
			best = d
			least = n
		}
	}
	return best, nil
}

// counted returns how many sandboxes have the owner and the states of f.
func (f Filter) counted(ctx context.Context, tx *store.Tx) (n int64, err error) {
	counts, err := countersOf(ctx, tx, f.Owners)
	for _, part := range f.split() {
		for c, a := range counts {
			state, suffix := parseCounter(c.Name)
			if state == part.States[0] && (part.idle == nil || *part.idle == (suffix == idleSuffix)) {
				n += a.Objects
			}
		}
	}
	return n, err
}

// ListSandboxes returns the sandboxes that match f, by default newest first.
func ListSandboxes(ctx context.Context, tx *store.Tx, f Filter) ([]sandbox.Sandbox, error) {
	q, err := f.query(ctx, tx)
	if err != nil {
		return nil, err
	}
	return f.list(ctx, tx, q)
}

func (f Filter) list(ctx context.Context, tx *store.Tx, q query) ([]sandbox.Sandbox, error) {
	// The first comparison of after lets the database seek in an index.
	at := f.After.At.UnixMicro()
	order := "created_us DESC, id DESC"
	after := "created_us <= ? AND (created_us < ? OR id < ?)"
	args := []any{at, at, string(f.After.ID)}
	switch {
	case q.label != "" && f.Ascending:
		order = "entry"
		after = "entry > ?"
		args = []any{entryAt(q.label, f.After)}
	case q.label != "":
		order = "entry DESC"
		after = "entry < ?"
		args = []any{entryAt(q.label, f.After)}
	case f.Ascending:
		order = "created_us, id"
		after = "created_us >= ? AND (created_us > ? OR id > ?)"
	}
	q.AndIf(f.After.ID != "", after, args...)
	if f.OldestFirst {
		order = "changed_us, id"
	}
	if f.Limit <= 0 {
		f.Limit = 1000
	}
	return store.Collect(ctx, tx, scanSandbox,
		`SELECT `+sandboxColumns+` FROM `+q.from+q.SQL()+` ORDER BY `+order+` LIMIT ?`, append(q.Args, f.Limit)...)
}

// PageSandboxes returns the sandboxes that match f, in the order of creation. It reads each state from an index with
// that order and merges the results, so its cost grows only with the rows that other conditions reject.
func PageSandboxes(ctx context.Context, tx *store.Tx, f Filter) (page []sandbox.Sandbox, _ error) {
	if f.TemplateID != "" {
		n, err := probe(ctx, tx, maxProbe, `sandbox`+tx.ByIndex("sandbox_template")+` WHERE template_id = ?`, string(f.TemplateID))
		if err != nil {
			return nil, err
		}
		if n < maxProbe {
			return ListSandboxes(ctx, tx, f)
		}
	}
	live := f
	live.States = slices.DeleteFunc(slices.Clone(f.states()), func(s sandbox.State) bool { return s == sandbox.Terminated })
	q, err := live.query(ctx, tx)
	if q.label != "" {
		page, err = live.list(ctx, tx, q)
	}
	if err != nil {
		return nil, err
	}
	for _, part := range f.split() {
		if q.label != "" && part.States[0] != sandbox.Terminated {
			continue
		}
		list, err := part.listState(ctx, tx)
		if err != nil {
			return nil, err
		}
		page = append(page, list...)
	}
	slices.SortFunc(page, func(a, b sandbox.Sandbox) int {
		return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.ID, b.ID))
	})
	if !f.Ascending {
		slices.Reverse(page)
	}
	return page[:min(len(page), f.Limit)], nil
}

// listState lists a result of split. No index tells idle sandboxes from paused ones, so it stops when it has all
// that the counters know.
func (f Filter) listState(ctx context.Context, tx *store.Tx) ([]sandbox.Sandbox, error) {
	f.byState = true
	if f.idle != nil && f.States[0] == sandbox.Paused {
		n, err := f.counted(ctx, tx)
		if err != nil || n <= 0 {
			return nil, err
		}
		f.Limit = min(f.Limit, int(n))
	}
	return ListSandboxes(ctx, tx, f)
}

func (f Filter) states() []sandbox.State {
	if len(f.States) == 0 {
		return sandbox.Machine.States()
	}
	return f.States
}

func (f Filter) requireStates(w *store.Where) {
	if f.IdleAsRunning && len(f.States) > 0 {
		var stored []sandbox.State // Naming the stored states lets the database use an index.
		for _, part := range f.split() {
			stored = append(stored, part.States[0])
		}
		w.AndIn("state", store.Strings(stored))
		w.AndIn("CASE WHEN "+isIdle+" THEN 'running' ELSE state END", store.Strings(f.States))
		return
	}
	w.AndIn("state", store.Strings(f.States))
	if f.idle != nil {
		w.And(isIdle+" = ?", *f.idle)
	}
}

// split returns filters of one stored state each, which together match f. A filter tests for idleness only if it
// must leave one kind out.
func (f Filter) split() (parts []Filter) {
	for _, state := range sandbox.Machine.States() {
		wantOrdinary := slices.Contains(f.states(), state)
		wantIdle := wantOrdinary
		if f.IdleAsRunning && (state == sandbox.Pausing || state == sandbox.Paused || state == sandbox.Resuming) {
			wantIdle = slices.Contains(f.states(), sandbox.Running)
		}
		one := f
		one.States = []sandbox.State{state}
		one.IdleAsRunning = false
		if wantIdle != wantOrdinary {
			one.idle = &wantIdle
		}
		if wantIdle || wantOrdinary {
			parts = append(parts, one)
		}
	}
	return parts
}

// CountSandboxes returns how many sandboxes match f, whatever its position and limit.
func CountSandboxes(ctx context.Context, tx *store.Tx, f Filter) (n int64, _ error) {
	if f.HostID == "" && f.TemplateID == "" && f.Search == "" && f.IDEnd == "" && len(f.Labels) == 0 &&
		f.ChangedBefore.IsZero() && f.ExpiredBy.IsZero() && f.CreatedSince.IsZero() {
		return f.counted(ctx, tx)
	}
	q, err := f.query(ctx, tx)
	if err == nil {
		_, err = tx.Row(ctx, `SELECT COUNT(*) FROM `+q.from+q.SQL(), q.Args, &n)
	}
	return n, err
}

// search returns the condition of Filter.Search. It matches only aliases that the caller can see.
func search(ctx context.Context, tx *store.Tx, text string) (string, []any) {
	aliases, args := tx.Search(text).In("d.alias").Where()
	if p := auth.PrincipalOf(ctx); !p.IsOperator() {
		aliases = aliases + " AND (d.shared = 1 OR d.tenant = ?)"
		args = append(args, []byte(p.Tenant))
	}
	return tx.Search(text).In("id", "given_name", "template_id", "host_id").InMap("metadata").
		Or("template_id IN (SELECT d.id FROM definition d WHERE "+aliases+")", args...).Where()
}

// CountByHost returns how many sandboxes of a tenant with all of these labels each
// host has, or is about to have.
func CountByHost(ctx context.Context, tx *store.Tx, tenant string, labels map[string]string) (map[host.ID]int, error) {
	q, err := Filter{Owners: allOf(tenant), States: statesOnHost, Labels: labels}.query(ctx, tx)
	if err != nil {
		return nil, err
	}
	byHost := map[host.ID]int{}
	_, err = store.Collect(ctx, tx, func(r store.Scanner) (n int, err error) {
		var id host.ID
		err = r.Scan(&id, &n)
		if id != "" {
			byHost[id] = n
		}
		return n, err
	}, `SELECT host_id, COUNT(*) FROM `+q.from+q.SQL()+` GROUP BY host_id`, q.Args...)
	return byHost, err
}

// statesOnHost are the states in which a sandbox uses resources on its host.
var statesOnHost = []sandbox.State{
	sandbox.Starting, sandbox.Running, sandbox.Pausing, sandbox.Paused, sandbox.Resuming, sandbox.RollingBack,
}

// Placed is a sandbox and its host.
type Placed struct {
	ID     sandbox.ID
	HostID host.ID
	IP     string
}

// ListPlaced returns all sandboxes in the given states, without a limit.
func ListPlaced(ctx context.Context, tx *store.Tx, states []sandbox.State) ([]Placed, error) {
	q, err := Filter{States: states}.query(ctx, tx)
	if err != nil {
		return nil, err
	}
	return store.Collect(ctx, tx, func(r store.Scanner) (p Placed, err error) {
		return p, r.Scan(&p.ID, &p.HostID, &p.IP)
	}, `SELECT id, host_id, ip FROM `+q.from+q.SQL()+` ORDER BY id`, q.Args...)
}

// CommitDelay is how long after its timestamp a change may commit. Those who follow changes read that far back.
const CommitDelay = 5 * time.Second

// Change identifies an update of a sandbox's row.
type Change struct {
	ID      sandbox.ID
	HostID  host.ID
	Version int64
	At      time.Time
}

// ChangedSince returns up to limit rows that changed at or after since, oldest change first.
func ChangedSince(ctx context.Context, tx *store.Tx, since time.Time, limit int) ([]Change, error) {
	return store.Collect(ctx, tx, func(r store.Scanner) (c Change, err error) {
		var at int64
		err = r.Scan(&c.ID, &c.HostID, &c.Version, &at)
		c.At = time.UnixMicro(at)
		return c, err
	}, `SELECT id, host_id, version, changed_us FROM sandbox`+tx.ByIndex("sandbox_changed_at")+` WHERE changed_us >= ?
		ORDER BY changed_us, id LIMIT ?`, since.UnixMicro(), limit)
}
