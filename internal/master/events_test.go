package master_test

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/store"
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
	eventually(t, "a follower is served without the log", func() bool {
		execute(`ALTER TABLE event_log RENAME TO hidden`)
		defer execute(`ALTER TABLE hidden RENAME TO event_log`)
		_, _, err := r.api.ListEvents(ctx, q)
		return err == nil
	})
}
