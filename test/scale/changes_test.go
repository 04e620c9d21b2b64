package scale_test

import (
	"fmt"
	"net/http/httptest"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/test/scale"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

var medium = scale.Size{Hosts: 4, Running: 200, Sleeping: 2500, Templates: 20, Cached: 12, History: 1200}

func sqlite(t *testing.T) string { return storetest.MigratedSQLite(t, service.SQLiteFile(t)) }

func onBoth(t *testing.T, test func(*testing.T, *rig)) {
	t.Run("sqlite", func(t *testing.T) { test(t, newRig(t, sqlite(t), medium)) })
	t.Run("mariadb", func(t *testing.T) { test(t, newRig(t, service.MariaDB(t), medium)) })
}

func (r *rig) exec(query string, args ...any) {
	r.t.Helper()
	must(r.t, r.Exec(r.t.Context(), query, args...))
}

func TestChangesAreNoticedBetweenFullPasses(t *testing.T) {
	r := newRig(t, sqlite(t), scale.Size{Hosts: 16, Running: 16_000, Templates: 20, Cached: 12, History: 100})
	r.run()
	h := r.Fleet.Hosts[r.History%r.Hosts]
	_, lists := h.Asked()
	testkit.Eventually(t, "the host has had its turn", func() bool { _, now := h.Asked(); return now > lists })
	r.awaitSweeps(2)
	_, lists = h.Asked()

	lost, unknown := scale.ID("i", r.History), scale.ID("i", r.History+r.Hosts)
	h.Lose(lost)
	r.exec(`DELETE FROM sandbox WHERE id = ?`, unknown) // leaves no trace of a change
	testkit.Eventually(t, "the lost sandbox has ended", func() bool { return r.count(`SELECT state <> 'running' FROM sandbox WHERE id = ?`, lost) == 1 })
	if _, now := h.Asked(); now != lists {
		t.Error("only a full pass noticed the loss")
	}
	operator := client.New(r.url, scale.OperatorKey)
	testkit.Eventually(t, "a full pass finds the other", func() bool {
		f, err := operator.GetHost(t.Context(), string(h.ID))
		return err == nil && f.Quarantined == 1
	})
}

// The rows were filled without counters and labels, so the first count has made both.
func TestRecountsCorrectTheCounters(t *testing.T) {
	onBoth(t, func(t *testing.T, r *rig) {
		answers := func() (all []any) {
			usage, err := r.tenant.GetTenantUsage(t.Context(), client.TenantUsageQuery{})
			must(t, err)
			all = append(all, usage.Data[0].Current)
			for _, q := range []client.SandboxQuery{
				{},
				{All: true},
				{States: []string{"RUNNING"}, IdleAsRunning: true},
				{States: []string{"PAUSED"}, IdleAsRunning: true},
				{Labels: map[string]string{"app": "agent"}, OldestFirst: true},
				{Labels: map[string]string{"app": "agent"}, All: true},
				{Labels: map[string]string{"app": "agent", "session": fmt.Sprint(own(r.History))}},
				{Labels: map[string]string{"session": fmt.Sprint(own(0))}, All: true},
			} {
				for q.Limit, q.Count = 1000, true; ; {
					page, err := r.tenant.ListSandboxesPage(t.Context(), q)
					must(t, err)
					all = append(all, *page.Total)
					for _, s := range page.Data {
						all = append(all, s.SandboxID)
					}
					if q.Cursor = page.Next; q.Cursor == "" {
						break
					}
				}
			}
			return all
		}
		want := answers()
		if held := want[0].(client.TenantHoldings); held.Sandboxes < int64(r.Sleeping/2) {
			t.Fatalf("the tenant holds %+v", held)
		}
		r.start()
		recounted := func() bool { return r.count(`SELECT counted_us FROM installation`) > 1 }

		r.exec(`UPDATE counter SET objects = objects + 7`)
		if reflect.DeepEqual(answers(), want) {
			t.Error("nothing reads the counters")
		}
		r.exec(`UPDATE installation SET counted_us = 1`)
		testkit.Eventually(t, "the next recount", recounted)
		if !reflect.DeepEqual(answers(), want) {
			t.Error("the recount has not restored the answers")
		}
	})
}

func TestAnOutageExpiresNothing(t *testing.T) {
	onBoth(t, func(t *testing.T, r *rig) {
		overdue := func() int64 {
			return r.count(`SELECT COUNT(*) FROM sandbox WHERE state <> 'terminated' AND expires_us = 1`)
		}
		outage := func() {
			r.exec(`UPDATE sandbox SET expires_us = 1 WHERE state <> 'terminated'`)
			r.exec(`UPDATE host SET heard_us = 1`)
			must(t, r.Fleet.Report(t.Context()))
		}
		if outage(); overdue() != int64(r.Running+r.Sleeping) {
			t.Error("the heartbeats wrote the sandboxes")
		}
		r.run()
		testkit.Eventually(t, "the timeouts have restarted", func() bool { return overdue() == 0 })
		if n := r.count(`SELECT COUNT(*) FROM sandbox WHERE state IN ('running', 'paused') AND expires_us > ?`, time.Now().Add(23*time.Hour).UnixMicro()); n != int64(r.Running+r.Sleeping) {
			t.Errorf("only %d sandboxes have their whole timeout again", n)
		}
	})
}

func TestARestartedTimerIsKept(t *testing.T) {
	r := newRig(t, sqlite(t), medium)
	id := scale.ID("i", own(r.History))
	r.exec(`UPDATE sandbox SET expires_us = ? WHERE id = ?`, time.Now().Add(time.Minute).UnixMicro(), id)
	r.exec(`UPDATE host SET heard_us = 1`)
	must(t, r.Fleet.Report(t.Context()))
	_, err := r.tenant.RefreshSandbox(t.Context(), client.RefreshRequest{SandboxID: id, Duration: 120})
	if must(t, err); r.count(`SELECT expires_us FROM sandbox WHERE id = ?`, id) < time.Now().Add(23*time.Hour).UnixMicro() {
		t.Error("a refresh has brought the expiry forward")
	}
}

func TestTransitionsLeaveNoMessage(t *testing.T) {
	onBoth(t, func(t *testing.T, r *rig) {
		id := scale.ID("i", own(r.History))
		_, err := r.tenant.ResumeSandbox(t.Context(), client.ResumeRequest{SandboxID: id})
		must(t, err)
		_, err = r.tenant.PauseSandbox(t.Context(), client.PauseRequest{SandboxID: id})
		must(t, err)
		must(t, r.tenant.DeleteSandbox(t.Context(), id))
		if n := r.count(`SELECT COUNT(*) FROM outbox`); n != 0 {
			t.Errorf("%d messages are left", n)
		}
	})
}

func TestOneRoundPrunesAnyBacklog(t *testing.T) {
	onBoth(t, func(t *testing.T, r *rig) {
		tables := map[string]string{"audit": "at_us", "usage_interval": "ended_us", "submission": "created_us", "event_log": "at_us", "job_log": "at_us"}
		for table, column := range tables {
			r.exec(`UPDATE `+table+` SET `+column+` = `+column+` - ?`, (500 * 24 * time.Hour).Microseconds())
		}
		r.exec(`UPDATE sandbox SET changed_us = 1 WHERE state = 'terminated'`)
		r.config.Master.SweepInterval = time.Hour
		r.start()
		for table := range tables { // each job keeps its last line
			testkit.Eventually(t, table+" is pruned", func() bool { return r.count(`SELECT COUNT(*) FROM `+table) <= int64(r.Templates) })
		}
		for _, table := range []string{"sandbox", "decision", "sandbox_request"} {
			testkit.Eventually(t, table+" is pruned", func() bool { return r.count(`SELECT COUNT(*) FROM `+table) == int64(r.Running+r.Sleeping) })
		}
	})
}

func TestAHostBeyondTheLimitsStaysInService(t *testing.T) {
	r := newRig(t, sqlite(t), scale.Size{Hosts: 1, Running: 40_000, Templates: 20, Cached: 12, History: 100}) // its list exceeds gRPC's default limit
	h, operator := r.Fleet.Hosts[0], client.New(r.url, scale.OperatorKey)
	h.Lose(scale.ID("i", r.History))
	stop := r.run()
	testkit.Eventually(t, "a full pass finds the lost sandbox", func() bool {
		return r.count(`SELECT COUNT(*) FROM sandbox WHERE state = 'running'`) == int64(r.Running-1)
	})
	stop()

	q := roleapi.HostStatusRequest{Ready: true, Revision: 1 << 40, HostOrigin: roleapi.HostOrigin{Machine: host.Machine(h.ID + "/boot")}}
	for i := range host.MaxArtifacts + 1 {
		q.Artifacts = append(q.Artifacts, scale.ID("rfs-", i))
	}
	master := roleapi.NewHostClient(r.url, scale.HostToken)
	resp, err := master.Exchange(t.Context(), h.ID, q)
	must(t, err)
	if q = q.Abridged(resp.ArtifactsDigest); len(q.Artifacts) != 0 {
		t.Error("the next heartbeat repeats the list")
	}
	_, err = master.Exchange(t.Context(), h.ID, q)
	must(t, err)
	f, err := operator.GetHost(t.Context(), string(h.ID))
	if must(t, err); f.Health != "healthy" || f.Quarantined != 0 || len(f.Artifacts) != host.MaxArtifacts {
		t.Errorf("the host is %s, with %d items in quarantine and %d artifacts", f.Health, f.Quarantined, len(f.Artifacts))
	}
}

func TestManyChangesDoNotResetTheRouteFeed(t *testing.T) {
	r := newRig(t, sqlite(t), medium)
	first := httptest.NewServer(*r.handler.Load())
	defer first.Close()
	r.newMaster()
	masters := []*roleapi.HostClient{roleapi.NewHostClient(first.URL, scale.HostToken), roleapi.NewHostClient(r.url, scale.HostToken)}
	var at roleapi.RouteEvents
	poll := func() (err error) {
		at, err = masters[0].RouteEvents(t.Context(), at.Feed, at.Next, 0)
		return err
	}
	for range 6 {
		slices.Reverse(masters)
		must(t, poll())
		before := at.Feed
		testkit.Eventually(t, "the master has read the rows again", func() bool { must(t, poll()); return at.Feed != before })
	}
	r.exec(`UPDATE sandbox SET version = version + 1, changed_us = ? WHERE state = 'paused'`, time.Now().UnixMicro())
	seen := map[string]bool{}
	testkit.Eventually(t, "the feed has named every sandbox", func() bool {
		if must(t, poll()); at.Reset {
			t.Fatal("the feed was reset")
		}
		if len(seen)+len(at.SandboxIDs) > 0 { // from the middle on, the masters alternate
			slices.Reverse(masters)
		}
		for _, id := range at.SandboxIDs {
			seen[id] = true
		}
		return len(seen) >= r.Sleeping
	})
}
