package storetest

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/platform/fsm/fsmtest"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// eventsAfter publishes the queue, and returns the events after a cursor, which it advances.
func eventsAfter(t *testing.T, s *store.Store, after *eventdb.Cursor) (list []eventdb.Event) {
	t.Helper()
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		_, err := eventdb.Publish(ctx, tx, "operator", 1000)
		return err
	})
	view(t, s, func(ctx context.Context, tx *store.Tx) (err error) {
		if err = eventdb.Check(ctx, tx, *after); err == nil {
			list, *after, err = eventdb.List(ctx, tx, eventdb.Filter{}, eventdb.Page{After: after.Seq, Limit: 1000})
		}
		return err
	})
	return list
}

func expectEvents(t *testing.T, s *store.Store, after *eventdb.Cursor, want ...string) {
	t.Helper()
	var got []string
	for _, e := range eventsAfter(t, s, after) {
		got = append(got, e.Type)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the events %v, want %v", got, want)
	}
}

func addEvents(types ...string) func(context.Context, *store.Tx) error {
	return func(ctx context.Context, tx *store.Tx) (err error) {
		for _, name := range types {
			err = errors.Join(err, eventdb.Add(ctx, tx, eventdb.Event{Type: name}))
		}
		return err
	}
}

func everyTransitionWritesAnEvent(t *testing.T, fresh Fresh) {
	s, after := open(t, fresh(t)), new(eventdb.Cursor)
	walkEvents(t, s, after, "sandbox.", sandboxes)
	walkEvents(t, s, after, "template.", definitions)
	walkEvents(t, s, after, "job.", jobs)

	box, h := testSandbox(1000), host.Record{Registration: host.Registration{ID: "h1"}, Cordoned: true}
	box.State, box.HostID = sandbox.Paused, h.ID
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		beat := func() error { return recordHeartbeat(ctx, tx, h.ID, host.Status{Ready: true}) }
		sweep := func() error { return sandboxdb.AnnounceSilentHosts(ctx, tx, tx.Now.Add(time.Second)) }
		return errors.Join(sandboxdb.RecoverSandbox(ctx, tx, box), sandboxdb.PutHost(ctx, tx, h.Registration), beat(), beat(), sweep(), sweep(), beat(),
			sandboxdb.PutHostSettings(ctx, tx, h), sandboxdb.MarkNotReady(ctx, tx, h, "revoked"), sandboxdb.DeleteHost(ctx, tx, h.ID))
	})
	expectEvents(t, s, after, "sandbox.paused", "host.registered", "host.ready", "host.unknown", "host.ready", "host.cordoned", "host.not_ready", "host.removed")
}

func walkEvents[T any, S, E ~string](t *testing.T, s *store.Store, after *eventdb.Cursor, prefix string, k kind[T, S, E]) {
	n := 0
	fsmtest.Walk(k.machine, fsm.None{}, func(from S, on E, to S, ok bool) {
		if n++; !ok || from == to {
			return
		}
		want := []string{prefix + string(k.machine.Initial())}
		update(t, s, func(ctx context.Context, tx *store.Tx) error {
			row, err := k.add(ctx, tx, n)
			for steps := append(path(k.machine, from), on); err == nil && len(steps) > 0; steps = steps[1:] {
				row, err = k.move(ctx, tx, row, steps[0])
				state, _ := k.stateOf(row)
				want = append(want, prefix+string(state))
			}
			return err
		})
		expectEvents(t, s, after, want...)
	})
}

func cursorsHaveNoGap(t *testing.T, fresh Fresh) {
	s, after := open(t, fresh(t)), new(eventdb.Cursor)
	if s.Dialect() == "mysql" { // the lower ID commits last, and blocks neither writers nor Publish
		update(t, s, func(ctx context.Context, tx *store.Tx) error {
			err := addEvents("slow")(ctx, tx)
			for _, n := range []int{1, 3, 100} {
				fast := slices.Repeat([]string{"fast"}, n)
				update(t, s, addEvents(fast...))
				expectEvents(t, s, after, fast...)
			}
			return err
		})
		expectEvents(t, s, after, "slow")
	}
	if tryUpdate(t, s, func(ctx context.Context, tx *store.Tx) error {
		return cmp.Or[error](addEvents("undone")(ctx, tx), fault.Internal)
	}) == nil {
		t.Fatal("the transaction was committed")
	}
	want := strings.Split("abcdefghijklmnopqrstuvwxyz", "")
	update(t, s, addEvents(want...))
	if err := errors.Join(concurrently(6, func(int) error {
		return tryUpdate(t, s, func(ctx context.Context, tx *store.Tx) error {
			_, err := eventdb.Publish(ctx, tx, "operator", 4)
			return err
		})
	})...); err != nil {
		t.Fatal(err)
	}
	expectEvents(t, s, after, want...)
}

func staleCursorsAreRejected(t *testing.T, fresh Fresh) {
	s, after := open(t, fresh(t)), new(eventdb.Cursor)
	expired := func(c eventdb.Cursor) {
		t.Helper()
		if err := tryUpdate(t, s, func(ctx context.Context, tx *store.Tx) error { return eventdb.Check(ctx, tx, c) }); !errors.Is(err, fault.EventCursorExpired) {
			t.Errorf("cursor %v: %v", c, err)
		}
	}
	update(t, s, addEvents("unpublished"))
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE event_queue SET at_us = 1`)
		return errors.Join(err, addEvents("a", "a", "a", "b", "a")(ctx, tx), eventdb.PruneUnpublished(ctx, tx, 10))
	})
	list := eventsAfter(t, s, after)
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		err := errors.Join(eventdb.AddWebhook(ctx, tx, eventdb.Webhook{ID: "w", Enabled: true, Sent: 2, Types: []string{"a"}}), eventdb.PlanRetry(ctx, tx, "w", 1, 1, tx.Now))
		early, errEarly := eventdb.Prune(ctx, tx, list[0].At, 10)
		late, errLate := eventdb.Prune(ctx, tx, tx.Now.Add(time.Hour), 10)
		h, _, errHook := eventdb.LockWebhook(ctx, tx, "w")
		if early != 0 || late != 4 || h.Dropped != 2 {
			t.Errorf("pruned %d and %d, and dropped %d", early, late, h.Dropped)
		}
		return errors.Join(err, errEarly, errLate, errHook)
	})
	expired(eventdb.Cursor{})
	expired(list[2].Cursor)

	backup := *after
	update(t, s, addEvents("lost"))
	expectEvents(t, s, after, "lost")
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		return tx.ExecVersioned(ctx, `DELETE FROM event_log WHERE seq > ?`, backup.Seq)
	})
	expired(*after)
	update(t, s, addEvents("c", "d"))
	expectEvents(t, s, &backup, "c", "d")
	expired(*after)
}
