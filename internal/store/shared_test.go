package store_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// sharedFixture creates and reads numbered sandboxes.
type sharedFixture struct {
	*testing.T
	ctx context.Context
	s   *store.Store
}

func (r sharedFixture) id(n int) sandbox.ID { return sandbox.ID(fmt.Sprintf("sb-%d", n)) }

func (r sharedFixture) add(n int) func(*store.Tx) error {
	return func(tx *store.Tx) error {
		_, err := sandboxdb.AddSandbox(r.ctx, tx, sandbox.Sandbox{ID: r.id(n), TemplateID: "tpl-a", Metadata: map[string]string{"n": fmt.Sprint(n)}})
		return err
	}
}

func (r sharedFixture) get(n int) (s sandbox.Sandbox, err error) {
	err = r.s.View(r.ctx, func(tx *store.Tx) (err error) {
		s, err = sandboxdb.GetSandbox(r.ctx, tx, r.id(n))
		return err
	})
	return s, err
}

// group runs fns in one transaction and checks whether it commits.
func (r sharedFixture) group(commits bool, fns ...func(*store.Tx) error) {
	r.Helper()
	for try := 1; ; try++ { // on a busy machine, a group can reach its time limit
		alone, err := store.RunGroup(r.ctx, r.s, fns...)
		if err == nil && alone != commits {
			return
		}
		if err != nil || !commits || try == 10 {
			r.Fatalf("alone: %v, error: %v", alone, err)
		}
	}
}

func TestUpdateShared(t *testing.T) {
	for _, db := range databases {
		t.Run(db.name, func(t *testing.T) {
			t.Parallel()
			s := open(t, db.migrated(t))
			for name, test := range map[string]func(sharedFixture){
				"merged rows keep their own values":     mergedRowsKeepTheirValues,
				"a row can change twice":                rowsCanChangeTwice,
				"a failed group writes nothing":         failedGroupsWriteNothing,
				"a rejection does not fail its group":   rejectionsLeaveTheGroup,
				"reads see earlier calls":               readsSeeEarlierCalls,
				"each call gets its own outcome":        callsGetTheirOwnOutcome,
				"a blocked call does not block another": blockedCallsDoNotBlockOthers,
			} {
				t.Run(name, func(t *testing.T) { test(sharedFixture{t, auth.WithPrincipal(t.Context(), auth.Operator()), s}) })
			}
		})
	}
}

func mergedRowsKeepTheirValues(r sharedFixture) {
	const count = 40 // more rows than fit in one statement
	var adds, moves []func(*store.Tx) error
	for n := range count {
		adds = append(adds, r.add(n))
	}
	r.group(true, adds...)
	want := make([]sandbox.Sandbox, count)
	for n := range count {
		s, err := r.get(n)
		if err != nil || s.Metadata["n"] != fmt.Sprint(n) {
			r.Fatalf("%+v, %v", s, err)
		}
		s.HostID, s.Lifecycle.WithMemory, s.Lifecycle.SavedBytes = host.ID(fmt.Sprintf("h'?\\\xff%d", n)), n%2 == 0, int64(n)<<40
		if n%3 == 0 {
			s.Reason, s.Lifecycle.Driver = "é?", "runsc"
		}
		moves = append(moves, func(tx *store.Tx) (err error) {
			want[n], err = sandboxdb.MoveSandbox(r.ctx, tx, s, sandbox.OnPlaced)
			return err
		})
	}
	r.group(true, moves...)
	for n := range count {
		if got, err := r.get(n); err != nil || !reflect.DeepEqual(got, want[n]) {
			r.Errorf("got %+v (%v), want %+v", got, err, want[n])
		}
	}
}

func rowsCanChangeTwice(r sharedFixture) {
	r.group(true, r.add(50))
	r.group(true, r.add(51), func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(r.ctx, tx, r.id(50))
		for _, on := range []sandbox.Event{sandbox.OnTerminateRequested, sandbox.OnGone} {
			if err == nil {
				s, err = sandboxdb.MoveSandbox(r.ctx, tx, s, on)
			}
		}
		return err
	})
	if s, err := r.get(50); err != nil || s.State != sandbox.Terminated {
		r.Errorf("state %s, error %v", s.State, err)
	}
}

func failedGroupsWriteNothing(r sharedFixture) {
	r.group(true, r.add(100))
	stale, err := r.get(100)
	if err != nil {
		r.Fatal(err)
	}
	stale.HostID, stale.Version = "h", stale.Version+1
	for name, bad := range map[string]func(*store.Tx) error{
		"error after a write": func(tx *store.Tx) error { return errors.Join(r.add(103)(tx), fault.InvalidInput) },
		"panic":               func(*store.Tx) error { panic("bug") },
		"duplicate key":       r.add(100),
		"stale version": func(tx *store.Tx) error {
			_, err := sandboxdb.MoveSandbox(r.ctx, tx, stale, sandbox.OnPlaced)
			return err
		},
		"statement after a failed read": func(tx *store.Tx) error {
			_, _ = store.Memoize(tx, "key", func() (int, error) { return 0, fault.StoreUnavailable })
			if _, err := sandboxdb.GetSandbox(r.ctx, tx, r.id(101)); err == nil {
				r.Error("a pending row was sent after a failed read")
			}
			return nil
		},
		"ignored failure": func(tx *store.Tx) error {
			err := r.add(100)(tx)
			_, _ = sandboxdb.GetSandbox(r.ctx, tx, r.id(100)) // sends the row
			return err
		},
	} {
		r.group(false, r.add(101), bad, r.add(102))
		for _, n := range []int{101, 102} {
			if _, err := r.get(n); !errors.Is(err, fault.SandboxNotFound) {
				r.Errorf("%s: sandbox %d: %v", name, n, err)
			}
		}
	}
}

func rejectionsLeaveTheGroup(r sharedFixture) {
	r.group(false, r.add(150), func(*store.Tx) error { return fault.InvalidInput }, r.add(151))
	for _, n := range []int{150, 151} {
		if _, err := r.get(n); err != nil {
			r.Errorf("sandbox %d: %v", n, err)
		}
	}
}

func readsSeeEarlierCalls(r sharedFixture) {
	readBy := map[*store.Tx]int{}
	read := func(tx *store.Tx) error {
		if _, err := store.Memoize(tx, "key", func() (int, error) { readBy[tx]++; return 0, nil }); err != nil {
			return err
		}
		_, err := sandboxdb.GetSandbox(r.ctx, tx, r.id(200))
		return err
	}
	r.group(true, r.add(200), read, read)
	for _, n := range readBy {
		if n != 1 {
			r.Errorf("a memoized read ran %d times", n)
		}
	}
}

// Every request is sent twice, and every fifth is rejected.
func callsGetTheirOwnOutcome(r sharedFixture) {
	var all sync.WaitGroup
	for i := range 60 {
		all.Go(func() {
			n := 300 + i/2
			var response []byte
			err := r.s.UpdateShared(r.ctx, func(tx *store.Tx) (err error) {
				response, err = tx.Once(r.ctx, store.Submission{Holder: "test", ID: fmt.Sprint(n)}, func() ([]byte, error) {
					if err := r.add(n)(tx); err != nil || n%5 != 0 {
						return []byte(r.id(n)), err
					}
					return nil, fault.QuotaExceeded
				})
				return err
			})
			_, missing := r.get(n)
			if n%5 == 0 && (!errors.Is(err, fault.QuotaExceeded) || missing == nil) || n%5 != 0 && (err != nil || missing != nil || string(response) != string(r.id(n))) {
				r.Errorf("request %d: response %q, error %v, stored: %v", n, response, err, missing == nil)
			}
		})
	}
	all.Wait()
}

func blockedCallsDoNotBlockOthers(r sharedFixture) {
	if r.s.Dialect() == "sqlite" {
		r.Skip("SQLite has one writer")
	}
	running, release, done := make(chan struct{}), make(chan struct{}), make(chan error)
	go func() {
		done <- r.s.UpdateShared(r.ctx, func(*store.Tx) error {
			close(running)
			<-release
			return nil
		})
	}()
	<-running
	canceled, cancel := context.WithCancel(r.ctx)
	cancel()
	if err := r.s.UpdateShared(canceled, r.add(400)); !errors.Is(err, context.Canceled) {
		r.Errorf("a canceled call: %v", err)
	}
	err := r.s.UpdateShared(r.ctx, r.add(400))
	close(release)
	if err := errors.Join(err, <-done); err != nil {
		r.Error(err)
	}
}
