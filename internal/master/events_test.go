package master_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/test/testkit"
)

func eventsRig(t *testing.T, dsn string) (*rig, tenantUser) {
	r := keyRig(t, dsn)
	r.cfg.Controller.AllowedAddresses = []string{"127.0.0.1"}
	r.startWithKeys("old", "")
	r.volumeHost(0)
	r.shareTemplate(alias("app"))
	return r, r.tenantUser("acme", client.TenantQuota{})
}

// pauseAndDelete takes a new sandbox through a pause, a resume and a delete.
func (u tenantUser) pauseAndDelete() string {
	ctx, id := u.t.Context(), u.sandbox(client.SandboxCreateRequest{TemplateID: "app", Labels: map[string]string{"user": "ann"}})
	must(u.t, errOf(u.PauseSandbox(ctx, client.PauseRequest{SandboxID: id})))
	must(u.t, errOf(u.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: id})))
	must(u.t, u.DeleteSandbox(ctx, id))
	return id
}

// followUntil returns the events after a cursor, up to the first of a type.
func followUntil(ctx context.Context, api *client.Client, cursor, last string) (list []client.Event, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	err := api.FollowEvents(ctx, client.EventQuery{After: cursor, Limit: 2, Wait: time.Second}, func(e client.Event) error {
		if list = append(list, e); e.Type == last {
			return io.EOF
		}
		return nil
	})
	return list, ignore.Error(err, io.EOF)
}

func TestEventsAreFollowedAcrossMasters(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, acme := eventsRig(t, dsn)
		ctx, other := t.Context(), r.tenantUser("other", client.TenantQuota{})
		list, cursor, err := acme.ListEvents(ctx, client.EventQuery{})
		if err != nil || len(list) > 0 {
			t.Fatalf("a new tenant sees %v, %v", list, err)
		}
		followed := make(chan error, 1)
		go func() {
			var err error
			list, err = followUntil(ctx, acme.Client, cursor, "sandbox.terminated")
			followed <- err
		}()
		other.pauseAndDelete()
		r.crash()
		r.start()
		r.process()
		id := acme.pauseAndDelete()
		must(t, <-followed)
		var got []string
		for _, e := range list {
			if got = append(got, strings.TrimPrefix(e.Type, "sandbox.")); e.Subject != id || e.Tenant != "acme" || e.Reason != "request" {
				t.Errorf("%+v", e)
			}
		}
		if strings.Join(got, " ") != "allocating starting running pausing paused resuming running terminating terminated" {
			t.Fatal(got)
		}

		id = acme.sandbox(client.SandboxCreateRequest{TemplateID: "app", Timeout: new(int64(1)), OnTimeout: "pause"})
		list, err = followUntil(ctx, acme.Client, list[len(list)-1].Cursor, "sandbox.paused")
		must(t, err)
		if e := list[len(list)-1]; e.Subject != id || e.Reason != "timeout" || e.From != "pausing" {
			t.Errorf("%+v", e)
		}
		for _, name := range []string{"host", "template.ready", "job.ready", "sandbox.paused"} {
			if list, _, err := r.api.ListEvents(ctx, client.EventQuery{Types: []string{name}}); len(list) == 0 || !strings.HasPrefix(list[0].Type, name) {
				t.Errorf("the operator's events of %s: %v, %v", name, list, err)
			}
		}
		for _, q := range []client.EventQuery{{After: "7"}, {Types: []string{"sandbox.dead"}}, {Types: []string{""}}, {Wait: time.Second}, {After: cursor, Offset: 1}} {
			_, _, err := acme.ListEvents(ctx, q)
			refused(t, err, fault.InvalidInput)
		}
	})
}

func TestFollowersNoticeARewoundDatabase(t *testing.T) {
	t.Parallel()
	r, acme := eventsRig(t, sqlite(t))
	acme.pauseAndDelete()
	list, err := followUntil(t.Context(), acme.Client, "0", "sandbox.terminated")
	must(t, err)
	last := list[len(list)-1]
	must(t, r.db.Update(t.Context(), func(tx *store.Tx) error {
		return tx.ExecVersioned(t.Context(), `DELETE FROM event_log WHERE seq >= ?`, last.Sequence)
	}))
	acme.pauseAndDelete()
	refused(t, errOf(followUntil(t.Context(), acme.Client, last.Cursor, "sandbox.terminated")), fault.EventCursorExpired)
}

func TestCurrentFollowersDoNotReadTheDatabase(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	r.start()
	ctx, q := t.Context(), client.EventQuery{After: "0", Wait: time.Second}
	execute := func(statement string) {
		must(t, r.db.Update(ctx, func(tx *store.Tx) error { return errOf(tx.Exec(ctx, statement)) }))
	}
	testkit.Eventually(t, "a follower is served without the log", func() bool {
		execute(`ALTER TABLE event_log RENAME TO hidden`)
		defer execute(`ALTER TABLE hidden RENAME TO event_log`)
		_, _, err := r.api.ListEvents(ctx, q)
		return err == nil
	})
}

// addEvents writes n events sandbox.terminated of the operator's tenant, with a label of a size.
func (r *rig) addEvents(n, size int) {
	e := eventdb.Event{Owner: tenant.OperatorOwner, Type: "sandbox.terminated", Subject: "added", Labels: map[string]string{"k": strings.Repeat("v", size)}}
	must(r.t, r.db.Update(r.t.Context(), func(tx *store.Tx) (err error) {
		for i := 0; err == nil && i < n; i++ {
			err = eventdb.Add(r.t.Context(), tx, e)
		}
		return err
	}))
}

func (r *rig) eventsOf(id string, types ...string) []client.Event {
	r.t.Helper()
	list, _, err := r.api.ListEvents(r.t.Context(), client.EventQuery{Subject: id, Types: types})
	must(r.t, err)
	return list
}

func TestPagesOfLargeEventsAreBounded(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		const total = 120
		r, ctx := newRig(t, dsn), t.Context()
		r.start()
		r.addEvents(total, 147_000)
		testkit.Eventually(t, "the events are published", func() bool {
			list, _, err := r.api.ListEvents(ctx, client.EventQuery{Limit: 1})
			return err == nil && len(list) == 1 && list[0].Sequence == total
		})
		r.view(func(ctx context.Context, tx *store.Tx) error {
			list, next, err := eventdb.List(ctx, tx, eventdb.Filter{}, eventdb.Page{Limit: 1000})
			if len(list) != 8 || next.Seq != 8 {
				t.Errorf("read %d events, up to %d", len(list), next.Seq)
			}
			return err
		})
		for q, seen := (client.EventQuery{After: "0", Limit: 1000, Wait: time.Minute}), int64(0); seen < total; {
			list, next, err := r.api.ListEvents(ctx, q)
			if len(list) == 0 || list[0].Sequence != seen+1 {
				t.Fatalf("a gap after %d: %v", seen, err)
			}
			q.After, seen = next, seen+int64(len(list))
		}
		if n := len(r.eventsOf("")); n != 100 {
			t.Errorf("the default page has %d events", n)
		}
		_, _, err := r.api.ListEvents(ctx, client.EventQuery{Limit: 1000})
		refused(t, err, fault.InvalidInput)
	})
}

func TestTimeoutEventsOmitLargeLabels(t *testing.T) {
	t.Parallel()
	r, acme := eventsRig(t, sqlite(t))
	for value, omitted := range map[string]bool{"ann": false, strings.Repeat("<", 256): true} {
		id := acme.sandbox(client.SandboxCreateRequest{TemplateID: "app", Labels: map[string]string{"user": value}})
		must(t, errOf(acme.SetSandboxTimeout(t.Context(), client.TimeoutRequest{SandboxID: id, Timeout: 3600})))
		if e := r.eventsOf(id, "sandbox.updated")[0]; (e.Labels == nil) != omitted || (e.Detail["labels_omitted"] == "true") != omitted {
			t.Errorf("%+v", e)
		}
	}
}

func TestEventOfAnIdleSandboxThatLosesItsHost(t *testing.T) {
	t.Parallel()
	r, _ := lively(t, sqlite(t))
	ctx := t.Context()
	var state *holders.Service
	r.crash()
	r.start(func(p *running) { state = p.Holders() })
	for idle, want := range map[bool]string{false: "", true: "sandbox.lifecycle.paused"} {
		id := r.live()
		must(t, errOf(r.api.PauseSandbox(ctx, client.PauseRequest{SandboxID: id})))
		must(t, r.db.Update(ctx, func(tx *store.Tx) error {
			s, err := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(id))
			s.Lifecycle.Pending.Idle = idle
			c := sandbox.Copy{Object: s.Object(), Manifest: id, Writer: s.ID, Generation: s.Lifecycle.Generation}
			return errors.Join(err, durabledb.Put(ctx, tx, c), errOf(state.ReleaseSandbox(ctx, tx, s)))
		}))
		if list := r.eventsOf(id, "sandbox.updated"); len(list) != 1 || list[0].E2BType != want {
			t.Errorf("idle %t: %+v", idle, list)
		}
	}
}

// The reason is the same as in the event of a running sandbox's pause.
func TestEventOfAnIdleSandboxThatStaysPaused(t *testing.T) {
	t.Parallel()
	r, _ := lively(t, sqlite(t))
	ctx := t.Context()
	for _, cause := range []sandbox.Cause{sandbox.CauseTimeout, sandbox.CauseRequest} {
		id := r.live()
		must(t, errOf(r.api.PauseSandbox(ctx, client.PauseRequest{SandboxID: id})))
		must(t, r.db.Update(ctx, func(tx *store.Tx) error {
			s, err := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(id))
			s.Lifecycle.Pending.Idle = true
			return errors.Join(err, errOf(sandboxdb.StayPaused(ctx, tx, s, cause)))
		}))
		if list := r.eventsOf(id, "sandbox.updated"); len(list) != 1 || list[0].Reason != string(cause) {
			t.Errorf("%s: %+v", cause, list)
		}
	}
}

func TestEventsOfAPauseByTheHost(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	id := r.live()
	h.set(func(h *fakeHost) { h.Sandboxes[id].State = boxPaused })
	r.stands(id, "PAUSED")
	must(t, errOf(r.api.ResumeSandbox(t.Context(), client.ResumeRequest{SandboxID: id})))
	for name, want := range map[string]string{"sandbox.pausing": "host", "sandbox.paused": "host", "sandbox.resuming": "request"} {
		if e := r.eventsOf(id, name)[0]; e.Reason != want {
			t.Errorf("%+v", e)
		}
	}
}
