package master_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestAnyMasterContinuesTheRouteFeed(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, h := lively(t, dsn)
		other := newFace(t)
		other.show(watched(t, r.process()))
		masters := []*roleapi.HostClient{h.tell, roleapi.NewHostClient(other.URL, hostToken)}
		at, err := h.tell.RouteEvents(t.Context(), "", 0, 0)
		must(t, err)
		poll := func() []string {
			t.Helper()
			slices.Reverse(masters)
			at, err = masters[0].RouteEvents(t.Context(), at.Feed, at.Next, 0)
			if must(t, err); at.Reset {
				t.Fatal("the feed was reset")
			}
			return at.SandboxIDs
		}
		settle := func() {
			t.Helper()
			testkit.Eventually(t, "the feed is quiet at both masters", func() bool { return len(poll())+len(poll()) == 0 })
		}
		settle()
		id := r.live()
		if !slices.Contains(poll(), id) {
			t.Error("the create is not in the feed")
		}
		settle()
		// A change can commit after a poll although its timestamp is earlier.
		r.update(func(ctx context.Context, tx *store.Tx) error {
			_, err := tx.Exec(ctx, `UPDATE sandbox SET version = version + 1, changed_us = ?`, tx.Now.Add(-time.Second).UnixMicro())
			return err
		})
		if !slices.Contains(poll(), id) {
			t.Error("the late change is not in the feed")
		}
	})
}

func TestACreateWaitsForAHostThatIsAboutToReport(t *testing.T) {
	t.Parallel()
	for name, outage := range map[string]func(*rig, *fakeHost) (end func()){
		"the host has only registered": func(r *rig, h *fakeHost) func() {
			h.hush()
			must(r.t, h.register(r.t.Context()))
			return h.speak
		},
		"the master has just started": func(r *rig, h *fakeHost) func() {
			r.silence(h)
			r.crash()
			r.start(func(p *running) { p.HostWait(time.Minute) })
			return h.speak
		},
		"the cubelet restarts": func(r *rig, h *fakeHost) func() {
			h.away()
			return func() {
				h.back()
				must(r.t, h.register(r.t.Context()))
			}
		},
	} {
		for _, batch := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				r := newRig(t, sqlite(t), patient, func(c *config.Config) { c.Master.HostStaleAfter = 2 * time.Minute })
				r.start(func(p *running) { p.HostWait(time.Minute) })
				h := r.host(0, plenty)
				r.template(alias("base"))
				end, done := outage(r, h), make(chan error, 1)
				go func() {
					var err error
					if q := (client.SandboxCreateRequest{TemplateID: "base"}); batch {
						_, err = r.api.CreateSandboxes(t.Context(), client.SandboxBatchRequest{SandboxCreateRequest: q, Count: 1})
					} else {
						_, err = r.api.CreateSandbox(t.Context(), q)
					}
					done <- err
				}()
				if batch { // one that finds no host stores no row
					<-time.After(loopInterval)
				} else {
					testkit.Eventually(t, "the first attempt fails", func() bool {
						return slices.ContainsFunc(r.sandboxes(), func(s sandbox.Sandbox) bool { return strings.Contains(s.Reason, fault.NoHost.Name) })
					})
				}
				end()
				must(t, <-done)
				testkit.Eventually(t, "one sandbox is left", func() bool { return len(h.live()) == 1 })
			})
		}
	}
}

func TestARepeatedCreateTakesOverFromAStoppedMaster(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, hosts := ready(t, dsn, 1, plenty, patient)
		r.crash()
		crash, reached := crashAt("master.create.after_host")
		r.start(crash)
		q := client.SandboxCreateRequest{TemplateID: "base", RequestID: "again"}
		_, _ = r.api.CreateSandbox(t.Context(), q)
		testkit.Receive(t, "the crash", reached)
		r.crash()
		r.execSQL(`UPDATE sandbox SET changed_us = changed_us - 5000000`)
		r.start(func(p *running) { p.LoseCreatesAfter(time.Hour) }) // so the sweep does not help
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		created, err := r.api.CreateSandbox(ctx, q)
		must(t, err)
		testkit.Eventually(t, "only the new sandbox is left", func() bool { return total(hosts) == 1 && hosts[0].stateOf(created.SandboxID) != 0 })
	})
}

func TestARepeatedCreateTakesOverTheVolumes(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t), patient)
	r.start()
	h := r.volumeHost(0)
	r.template(alias("base"))
	r.addVolume("data")
	must(t, r.api.DeleteSandbox(t.Context(), r.mountOn(h, "data")))
	r.crash()
	crash, reached := crashAt("master.create.after_host")
	r.start(crash)
	q := mounting("data")
	q.RequestID = "again"
	_ = r.createError(q)
	testkit.Receive(t, "the crash", reached)
	r.crash()
	r.execSQL(`UPDATE sandbox SET changed_us = changed_us - 5000000`)
	r.start(func(p *running) { p.LoseCreatesAfter(time.Hour) })
	must(t, r.createError(q))
}

func TestADistributionWaitsOutARestartOfItsSource(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	r.start(func(p *running) { p.OutageWait(time.Minute) })
	var downloads atomic.Int64
	r.hostWith(0, func(h *fakeHost) {
		h.ensure = func(context.Context) error {
			if downloads.Add(1) <= 2 {
				return fault.New(fault.PeerUnavailable, "template center")
			}
			return nil
		}
	})
	if j := r.template(); j.ReadyNodeCount != 1 {
		t.Errorf("job: %+v", j)
	}
}
