package master_test

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/testkit"
)

// overviewRig has two tenants. Acme has a running, a paused and a failed sandbox, and the other a running one.
type overviewRig struct {
	*rig
	acme, other            tenantUser
	red, paused, othersBox string
}

func TestOverviewAndSearch(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, _ := sharedRig(t, dsn)
		r.host(1, plenty)
		o := overviewRig{rig: r, acme: r.tenantUser("acme", client.TenantQuota{Sandboxes: 7}), other: r.tenantUser("other", client.TenantQuota{})}
		o.red = o.acme.sandbox(client.SandboxCreateRequest{TemplateID: "app", Labels: map[string]string{"Team": "Red & 50%"}})
		o.paused = o.acme.sandbox(client.SandboxCreateRequest{TemplateID: "app"})
		o.othersBox = o.other.sandbox(client.SandboxCreateRequest{TemplateID: "app", Labels: map[string]string{"team": "red"}})
		_, err := o.acme.PauseSandbox(t.Context(), client.PauseRequest{SandboxID: o.paused})
		must(t, err)
		_, err = o.acme.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "app", Containers: []client.Container{{Resources: &client.ResourceSpec{CPU: "200", Mem: "1Gi"}}}})
		if err == nil {
			t.Fatal("a sandbox larger than every host was created")
		}
		testkit.Eventually(t, "the failed sandbox ends", func() bool {
			list, err := o.acme.ListSandboxes(t.Context(), client.SandboxQuery{})
			return err == nil && len(list) == 2
		})
		t.Run("stats", o.stats)
		t.Run("sandboxes", o.searchSandboxes)
		t.Run("templates", o.searchTemplates)
		t.Run("hosts", o.searchHosts)
		t.Run("audit", o.searchAudit)
		t.Run("lookup", o.lookup)
	})
}

func (o overviewRig) stats(t *testing.T) {
	ctx := t.Context()
	s, err := o.acme.GetStats(ctx, 0)
	must(t, err)
	if want := (client.Amounts{Sandboxes: 2, MilliCPU: 1000, MemBytes: 512 << 20, DiskBytes: 128 << 20}); s.Used != want || s.Quota.Sandboxes != 7 || s.Fleet != nil ||
		s.Sandboxes["RUNNING"] != 1 || s.Sandboxes["PAUSED"] != 1 || s.Creates.Created != 3 || s.Creates.Failed != 1 || s.Creates.P50MS < 1 ||
		len(s.Failures) != 1 || s.Failures[0].Reason == "" || len(s.Series) != 60 || s.StepSeconds != 60 {
		t.Errorf("acme's statistics: %+v", s)
	}
	if s, err = o.other.GetStats(ctx, 0); err != nil || s.Creates.Created != 1 || s.Used.Sandboxes != 1 || len(s.Failures) != 0 {
		t.Errorf("the other tenant's statistics: %+v, %v", s, err)
	}

	must(t, o.db.Update(ctx, func(tx *store.Tx) error { // known durations, and one create two hours earlier
		for id, us := range map[string]int{o.red: 10_000, o.paused: 19_001, o.othersBox: 900_000} {
			if _, err := tx.Exec(ctx, `UPDATE sandbox SET create_took_us = ? WHERE id = ?`, us, id); err != nil {
				return err
			}
		}
		_, err := tx.Exec(ctx, `UPDATE sandbox SET created_us = created_us - 7200000000 WHERE id = ?`, o.othersBox)
		return err
	}))
	for window, want := range map[time.Duration]client.CreateStats{time.Hour: {Created: 3, Failed: 1, P50MS: 10, P95MS: 20}, 24 * time.Hour: {Created: 4, Failed: 1, P50MS: 20, P95MS: 900}} {
		s, err = o.api.GetStats(ctx, window)
		must(t, err)
		var inSeries int64
		for _, step := range s.Series {
			inSeries += step.Created
		}
		if s.Creates != want || inSeries != want.Created || s.Fleet.HealthyHosts != 2 || s.Fleet.Allocatable.MilliCPU != 2*plenty.MilliCPU {
			t.Errorf("the operator's statistics of %s: %+v, %d in the series, fleet %+v", window, s.Creates, inSeries, s.Fleet)
		}
	}
	for _, window := range []time.Duration{-time.Minute, time.Second, 25 * time.Hour} {
		refused(t, errOf(o.api.GetStats(ctx, window)), fault.InvalidInput)
	}
}

func (o overviewRig) searchSandboxes(t *testing.T) {
	both := []string{o.paused, o.red}
	for text, want := range map[string][]string{
		"": both, "APP": both, "host-": both, strings.ToUpper(o.paused[4:20]): {o.paused}, o.othersBox: nil,
		" rED ": {o.red}, "team=red": {o.red}, "& 50%": {o.red}, "%": {o.red}, "r_d": nil, "null": nil, `"`: nil, "ü'": nil,
	} {
		var got []string
		for q := (client.SandboxQuery{Search: text, Count: true, Limit: 1}); ; {
			page, err := o.acme.ListSandboxesPage(t.Context(), q)
			must(t, err)
			for _, s := range page.Data {
				got = append(got, s.SandboxID)
			}
			if *page.Total != int64(len(want)) {
				t.Errorf("%q: total %d, want %d", text, *page.Total, len(want))
			}
			if q.Cursor = page.Next; q.Cursor == "" {
				break
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
	for _, text := range []string{"a\x00b", "\xff", strings.Repeat("a", 257)} {
		refused(t, errOf(o.acme.ListSandboxes(t.Context(), client.SandboxQuery{Search: text})), fault.InvalidInput)
	}
}

func (o overviewRig) searchTemplates(t *testing.T) {
	private := o.template(alias("private-app"), spec(2))
	for _, c := range []struct {
		api  *client.Client
		text string
		want int
	}{{o.api, "APP", 2}, {o.api, "VATE-", 1}, {o.api, private.TemplateID[3:], 1}, {o.api, "é", 0}, {o.acme.Client, "APP", 1}, {o.acme.Client, "vate-", 0}} {
		if page, _, err := c.api.ListTemplatesPage(t.Context(), client.TemplateQuery{Search: c.text}); err != nil || len(page) != c.want {
			t.Errorf("%q: %d templates, want %d: %v", c.text, len(page), c.want, err)
		}
	}
}

func (o overviewRig) searchHosts(t *testing.T) {
	_, err := o.api.CordonHost(t.Context(), "host-b")
	must(t, err)
	for q, want := range map[client.HostQuery]string{
		{}: "host-a host-b", {Search: "ST-A"}: "host-a", {Search: "none"}: "", {Health: "cordoned,unknown"}: "host-b",
		{Limit: 1}: "host-a next:host-a", {Limit: 1, Cursor: "host-a"}: "host-b",
	} {
		page, err := o.api.ListHostsPage(t.Context(), q)
		must(t, err)
		var got []string
		for _, h := range page.Data {
			got = append(got, h.NodeID)
		}
		if page.Next != "" {
			got = append(got, "next:"+page.Next)
		}
		if strings.Join(got, " ") != want || q.Limit > 0 && *page.Total != 2 {
			t.Errorf("%+v: got %v of %d, want %s", q, got, *page.Total, want)
		}
	}
	refused(t, errOf(o.api.ListHostsPage(t.Context(), client.HostQuery{Health: "fine"})), fault.InvalidInput)
}

func (o overviewRig) searchAudit(t *testing.T) {
	me, err := o.acme.WhoAmI(t.Context())
	must(t, err)
	entries, _, err := o.acme.ListAuditPage(t.Context(), client.AuditQuery{Action: "sandbox.pause", Actor: me.KeyID})
	if err != nil || len(entries) != 1 {
		t.Fatalf("the pause: %+v, %v", entries, err)
	}
	at, err := time.Parse(time.RFC3339Nano, entries[0].At)
	must(t, err)
	for q, want := range map[client.AuditQuery]int{
		{Search: strings.ToUpper(o.paused)}: 2, {Search: o.othersBox}: 0, {Action: "pause"}: 0, {Action: "é"}: 0, {Actor: "key-x"}: 0,
		{Subject: o.paused, Search: "secure=true"}: 1, {Subject: o.paused, Since: at}: 1, {Subject: o.paused, Until: at}: 1,
	} {
		if entries, _, err := o.acme.ListAuditPage(t.Context(), q); err != nil || len(entries) != want {
			t.Errorf("%+v: %d entries, want %d: %v", q, len(entries), want, err)
		}
	}
}

func (o overviewRig) lookup(t *testing.T) {
	ctx := t.Context()
	snapshot, err := o.acme.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: o.red})
	must(t, err)
	must(t, errOf(o.acme.CreateVolume(ctx, client.VolumeCreateRequest{Name: "data", SizeBytes: 16 << 20})))
	me, err := o.acme.WhoAmI(ctx)
	must(t, err)
	job := o.template(alias("hidden"), spec(3))
	for text, want := range map[string]string{ // the kinds that the operator, acme and the other tenant find
		o.red: "sandbox sandbox -", snapshot.SnapshotID: "snapshot snapshot -", "data": "- volume -", "app": "template template template",
		"hidden": "template - -", job.TemplateID: "template - -", job.JobID: "job - -", "host-a": "host - -", me.KeyID: "key - -",
		"acme": "tenant tenant -", me.TenantID: "tenant tenant -", "default": "tenant - -", "nothing": "- - -", "é:%": "- - -", "a:b": "- - -",
	} {
		var got []string
		for _, api := range []*client.Client{o.api, o.acme.Client, o.other.Client} {
			found, err := api.Lookup(ctx, text)
			must(t, err)
			var kinds string
			for _, m := range found {
				kinds += m.Kind
			}
			got = append(got, cmp.Or(kinds, "-"))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %v, want %s", text, got, want)
		}
	}
	refused(t, errOf(o.api.Lookup(ctx, " ")), fault.InvalidInput)
}
