package workspacedb

import (
	"context"
	"iter"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/workspace"
)

// errAlone ends a unit that needs a transaction of its own: it would have to wait,
// or make the others wait.
var errAlone = fault.New(fault.StoreUnavailable, "the call cannot share a transaction")

// memberBytes is the most that a unit may write beside others.
const memberBytes = 1 << 20

// memberRounds is the most fetches that others wait for. A call takes about five,
// and two more for each further Workspace of a Project that is being deleted.
const memberRounds = 16

// member is a unit's part in Together.
type member struct {
	yield   func(*step) bool
	holders map[key]*member // shared by all: the database cannot tell their locks apart
	rounds  int
}

// step is what a unit waits for: lookups, and then work that touches nothing but
// that unit, which is therefore done on all cores.
type step struct {
	lookups []*lookup
	work    func() error
	err     error
}

// Together runs work for n units of one transaction, as coroutines. Each runs
// until it reads by id or locks; what all of them wait for is then fetched at
// once, so n units take the round trips of one.
//
// Units are as isolated as transactions: each has its own copy of a record, and
// a lock is given to one of them. None waits for a lock: it fails if another unit
// or transaction has it, or if there is no such row. A coded error ends only its
// own unit, which has written nothing. Any other may mean that the transaction is
// gone: it ends all, and is returned.
func Together(ctx context.Context, tx *store.Tx, n int, work func(i int, u *Unit) error) error {
	var broken error
	holders, resumes := map[key]*member{}, make([]func() (*step, bool), n)
	for i := range resumes {
		resume, stop := iter.Pull(func(yield func(*step) bool) {
			u := NewUnit(tx)
			u.member = &member{yield: yield, holders: holders}
			if err := work(i, u); err != nil && fault.Of(err) == fault.Bug {
				broken = err
			}
		})
		defer stop()
		resumes[i] = resume
	}
	for { // memberRounds bounds it
		var steps []*step
		var wanted []*lookup
		for _, resume := range resumes {
			if s, waits := resume(); waits {
				steps, wanted = append(steps, s), append(wanted, s.lookups...)
			}
			if broken != nil {
				return broken
			}
		}
		if len(steps) == 0 {
			return nil
		}
		if err := serve(ctx, tx, wanted); err != nil {
			return err
		}
		compute(slices.DeleteFunc(steps, func(s *step) bool { return s.work == nil }))
	}
}

// stepsPerWorker is how many are worth a goroutine.
const stepsPerWorker = 8

func compute(steps []*step) {
	var taken atomic.Int64
	worker := func() {
		for i := taken.Add(1); i <= int64(len(steps)); i = taken.Add(1) {
			steps[i-1].run()
		}
	}
	var others sync.WaitGroup
	for range min(runtime.GOMAXPROCS(0), len(steps)/stepsPerWorker) - 1 {
		others.Go(worker)
	}
	worker()
	others.Wait()
}

func (s *step) run() {
	defer func() {
		if recover() != nil { // it will panic again where its own caller handles that
			s.err = errAlone
		}
	}()
	s.err = s.work()
}

func serve(ctx context.Context, tx *store.Tx, wanted []*lookup) error {
	var reads []*lookup
	locks := map[source][]*lookup{}
	for _, l := range wanted {
		if l.lock {
			locks[l.source] = append(locks[l.source], l)
		} else {
			reads = append(reads, l)
		}
	}
	for _, some := range locks {
		if err := fetch(ctx, tx, some, tx.SkipLocked()); err != nil {
			return err
		}
	}
	return fetch(ctx, tx, reads, "")
}

// Compute runs work, at the same time as that of the other units if u is one of
// several. So it must touch nothing that they share, the transaction least of all.
func (u *Unit) Compute(work func() error) error {
	if u.member == nil {
		return work()
	}
	return u.member.await(work)
}

// await returns when the lookups are answered and work, which may be nil, is done.
func (m *member) await(work func() error, lookups ...*lookup) error {
	s := &step{lookups: lookups, work: work}
	if len(lookups) > 0 {
		m.rounds++
	}
	if m.rounds > memberRounds || !m.yield(s) {
		return errAlone
	}
	return s.err
}

func (t Table[I, T]) lockInGroup(u *Unit, id I) (record *T, err error) {
	m, k := u.member, key{t.name, string(id)}
	if holder := m.holders[k]; holder != nil && holder != m {
		return nil, errAlone
	}
	m.holders[k] = m
	l := &lookup{source: source{t.name, "body"}, id: bounded(id), lock: true}
	err = m.await(func() (err error) {
		if !l.found() {
			return errAlone
		}
		record, err = t.decode(u, l.rev, l.value)
		return err
	}, l)
	return record, err
}

func (t Table[I, T]) lockWorkspaceInGroup(u *Unit, id I) (*workspace.Workspace, error) {
	l := &lookup{source: source{t.name, "workspace_id"}, id: bounded(id)}
	if u.member.await(nil, l) != nil || !l.found() {
		return nil, errAlone
	}
	return Workspaces.lockInGroup(u, workspace.ID(l.value))
}
