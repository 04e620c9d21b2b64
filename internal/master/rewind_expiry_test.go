package master_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/test/testkit"
)

func (r *rig) suspension() (s installdb.Suspension) {
	r.update(func(ctx context.Context, tx *store.Tx) (err error) {
		s, err = installdb.GetSuspension(ctx, tx)
		return err
	})
	return s
}

// timeOut sets the shortest timeout that the sandbox can have.
func (r *rig) timeOut(id string) {
	q := client.TimeoutRequest{SandboxID: id}
	if r.info(id).OnTimeout != client.OnTimeoutPause {
		q.Timeout = 1
	}
	must(r.t, errOf(r.api.SetSandboxTimeout(r.t.Context(), q)))
}

func TestSandboxesFromAfterARewindExpire(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, h := withMachine(t, dsn, "a/1")
		r.template(alias("base"))
		e2b := func(q *client.SandboxCreateRequest) { q.E2B = &client.E2BOptions{} }
		old := []string{r.live(), r.live(e2b)}
		pausing := r.live(func(q *client.SandboxCreateRequest) { q.OnTimeout = client.OnTimeoutPause })
		r.rewindHost(h.id)
		testkit.Eventually(t, "the detection", func() bool { return r.suspension().Rewound })
		expires := func(ids ...string) {
			t.Helper()
			for _, id := range ids {
				r.timeOut(id)
				r.stands(id, "TERMINATED")
			}
		}
		waits := func(ids ...string) {
			t.Helper()
			for _, id := range ids {
				r.timeOut(id)
			}
			h.awaitSweeps()
			for _, id := range ids {
				if r.stands(id, "RUNNING"); !slices.Contains(h.live(), id) {
					t.Fatalf("%s was deleted", id)
				}
			}
		}
		waits(old...)
		expires(r.live(), r.live(e2b))
		r.timeOut(pausing)
		r.stands(pausing, "PAUSED")

		// Version 0.4.0 records no time when it detects a rewind.
		between := r.live()
		r.execSQL(`UPDATE installation SET rewound_us = 0`)
		waits(between)
		testkit.Eventually(t, "a new time", func() bool { return !r.suspension().ExemptAfter.IsZero() })

		// The recovery restarts only the timeouts that the rewind may have changed.
		late := r.live(e2b)
		r.execSQL(`UPDATE sandbox SET timeout_us = 1 WHERE id IN ('` + old[0] + `', '` + between + `')`)
		r.execSQL(`UPDATE sandbox SET timeout_us = 3600000000 WHERE id = '` + old[1] + `'`)
		r.endSuspension()
		r.execSQL(`UPDATE sandbox SET expires_us = 1 WHERE id = '` + late + `'`)
		for _, id := range []string{old[0], between, late} {
			r.stands(id, "TERMINATED")
		}
		r.stands(old[1], "RUNNING")
	})
}

func TestTheTimeOfARewind(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r := newRig(t, dsn)
		compare := func(name string, seen installdb.Mark, lastUS int64) (next installdb.Mark) {
			r.update(func(ctx context.Context, tx *store.Tx) (err error) {
				next, _, err = installdb.CompareAfter(ctx, tx, installdb.Host(name), seen, true, lastUS)
				return err
			})
			return next
		}
		var last time.Time
		expect := func(moved bool, when string) {
			t.Helper()
			at := r.suspension().ExemptAfter
			if at.After(last) != moved {
				t.Fatalf("%s, the time went from %s to %s", when, last, at)
			}
			last = at
		}
		a, b := compare("a", installdb.Mark{}, 0), compare("b", installdb.Mark{}, 0)
		r.rewindHost("a")
		r.rewindHost("b")
		compare("a", a, 0)
		expect(true, "at the detection")
		compare("a", a, last.UnixMicro()-1)
		compare("b", b, 0)
		expect(false, "when another host shows the same rewind")
		c := compare("c", installdb.Mark{}, 0)
		r.rewindHost("c")
		compare("c", c, 0)
		expect(true, "when a later mark is lost")
		ahead := time.Now().Add(time.Hour).UnixMicro()
		compare("a", a, ahead)
		if expect(true, "when a later comparison is lost"); last.UnixMicro() != ahead {
			t.Errorf("rows from a server with a faster clock count as new after %s", last)
		}
	})
}

func TestARepeatedCreateTakesOverAfterARewind(t *testing.T) {
	t.Parallel()
	crash, reached := crashAt("master.create.after_host")
	r, h := withMachine(t, sqlite(t), "a/1", crash)
	r.rewindHost(h.id)
	testkit.Eventually(t, "the detection", func() bool { return r.suspension().Rewound })
	q := client.SandboxCreateRequest{TemplateID: "box", RequestID: "again"}
	_, _ = r.api.CreateSandbox(t.Context(), q)
	testkit.Receive(t, "the crash", reached)
	r.crash()
	r.execSQL(`UPDATE sandbox SET changed_us = changed_us - 5000000`)
	r.start()
	created, err := r.api.CreateSandbox(t.Context(), q)
	must(t, err)
	testkit.Eventually(t, "only the new sandbox is left", func() bool { return slices.Equal(h.live(), []string{created.SandboxID}) })
}
