package master_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

func TestPrivateNetworksNeedAGrant(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	r, _ := sharedRig(t, sqlite(t))
	u := r.tenantUser("a", client.TenantQuota{})
	allow := func(entries ...string) *client.NetworkConfig { return &client.NetworkConfig{AllowOut: entries} }
	denied := func(call string, err error) {
		t.Helper()
		if fault.Of(err) != fault.PermissionDenied || !strings.Contains(err.Error(), `"private_networks"`) {
			t.Errorf("%s: got %v", call, err)
		}
	}
	update := func(id string, policy *client.NetworkConfig) error {
		return errOf(u.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: id, Network: policy}))
	}
	set := func(given bool) {
		t.Helper()
		must(t, errOf(r.api.UpdateTenant(ctx, client.TenantUpdateRequest{Name: "a", Grants: map[string]bool{"private_networks": given}})))
	}

	// A wider network does not open the private ones in it.
	id := u.sandbox(client.SandboxCreateRequest{TemplateID: "app", AutoResume: true, Network: allow("0.0.0.0/0", "10.0.0.0/7", "example.com")})
	for _, entry := range []string{"10.1.2.3", "192.168.0.0/16", "100.64.0.0/16", "::ffff:172.16.0.1"} {
		denied("create with "+entry, errOf(u.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "app", Network: allow(entry)})))
		denied("update with "+entry, update(id, allow(entry)))
	}
	denied("build", errOf(u.CreateTemplateFromImage(ctx, client.FromImageRequest{SourceImageRef: "example.com/app:1", LegacyNetwork: allow("10.1.2.3")})))

	// The operator has approved the networks of a shared template, and no more.
	mirror := r.shareTemplate(func(q *client.FromImageRequest) { q.Network = allow("10.9.0.0/24") })
	approved := u.sandbox(client.SandboxCreateRequest{TemplateID: mirror})
	must(t, errOf(u.CloneSandbox(ctx, client.CloneRequest{SandboxID: approved})))
	must(t, update(approved, allow("10.9.0.5")))
	denied("update beyond the template", update(approved, allow("10.9.0.0/16")))

	set(true)
	must(t, update(id, allow("10.1.2.3")))
	set(false)
	denied("clone", errOf(u.CloneSandbox(ctx, client.CloneRequest{SandboxID: id})))
	must(t, errOf(u.PauseSandbox(ctx, client.PauseRequest{SandboxID: id})))
	denied("resume", errOf(u.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: id})))
	denied("wake", errOf(roleapi.NewHostClient(r.front.URL, hostToken).Wake(ctx, id)))
	must(t, update(id, allow("example.com")))
	must(t, errOf(u.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: id})))

	// This is how the E2B API and the controller call with an operator key.
	own := r.api.With(client.WithTenant(client.OwnTenant))
	must(t, errOf(own.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "app", Network: allow("10.1.2.3")})))
}

func TestSnapshotsCountAsDisk(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		ctx := t.Context()
		r, h := sharedRig(t, dsn)
		// The sandbox has 64 MiB. A snapshot of its files reserves as much, and then has 1 MiB.
		u := r.tenantUser("a", client.TenantQuota{DiskBytes: 129 << 20})
		id := u.sandbox(client.SandboxCreateRequest{TemplateID: "app"})
		files := client.SnapshotRequest{SandboxID: id, Memory: new(false)}
		wantDisk := func(mib int64) {
			t.Helper()
			u.wantHoldings(client.TenantHoldings{Sandboxes: 1, CPUMillis: 1000, MemoryBytes: 512 << 20, DiskBytes: mib << 20})
		}
		during := func(hook func(call, id string) error) {
			h.Lock()
			defer h.Unlock()
			h.before = hook
		}
		wantOverQuota(t, errOf(u.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: id})), `"disk"`, "576")

		reserved := make(chan int64, 1)
		during(func(call, _ string) error {
			if call != "snapshot" {
				return nil
			}
			if report, err := u.GetTenantUsage(ctx, client.TenantUsageQuery{}); err == nil && len(reserved) == 0 {
				reserved <- report.Data[0].Current.DiskBytes
			}
			return fault.New(fault.DiskFull, "no room")
		})
		refused(t, errOf(u.CreateSnapshot(ctx, files)), fault.DiskFull)
		if len(reserved) != 1 || <-reserved != 128<<20 {
			t.Error("a snapshot in progress did not reserve the sandbox's disk")
		}
		during(nil)
		wantDisk(64)

		first, err := u.CreateSnapshot(ctx, files)
		must(t, err)
		last := files
		last.RequestID = "last"
		must(t, errOf(u.CreateSnapshot(ctx, last)))
		must(t, errOf(u.CreateSnapshot(ctx, last)))
		wantDisk(66)
		wantOverQuota(t, errOf(u.CreateSnapshot(ctx, files)), `"disk"`)
		wantOverQuota(t, errOf(r.api.CreateSnapshot(ctx, files)), "tenant a", `"disk"`)
		wantOverQuota(t, errOf(u.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "app"})), `"disk"`)
		must(t, u.DeleteSnapshot(ctx, first.SnapshotID))
		wantDisk(65)
	})
}

func TestOpenGuestsAreOnlyTheOperators(t *testing.T) {
	t.Parallel()
	r, _ := ready(t, sqlite(t), 1, plenty, func(c *config.Config) { c.Auth.OpenGuests = "true" })
	must(t, errOf(r.api.ShareTemplate(t.Context(), "base", true)))
	made, err := r.tenantUser("a", client.TenantQuota{}).CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "base"})
	if err != nil || made.Sandbox.AccessToken == "" {
		t.Errorf("a tenant's sandbox has no token, so a read-only key that lists its ID is root in it: %v", err)
	}
}

func TestMetricsNameNoTenantsObjects(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	r, _ := sharedRig(t, sqlite(t))
	u := r.tenantUser("secret-tenant", client.TenantQuota{Sandboxes: 1})
	must(t, errOf(u.CreateVolume(ctx, client.VolumeCreateRequest{Name: "secret-volume", SizeBytes: 16 << 20})))
	made, err := u.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "app", Namespace: "secret-namespace", Labels: map[string]string{"secret-label": "secret-value"}})
	must(t, err)
	n, err := u.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: made.SandboxID, Name: "secret-snapshot"})
	must(t, err)
	wantOverQuota(t, errOf(u.CreateSandbox(ctx, client.SandboxCreateRequest{SnapshotID: n.SnapshotID})))
	refused(t, errOf(u.ShareTemplate(ctx, "secret-template", true)), fault.PermissionDenied)

	w := httptest.NewRecorder()
	r.m.Handler().ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, roleapi.PathMetrics, nil))
	if !strings.Contains(w.Body.String(), roleapi.PathSandbox) {
		t.Fatalf("the metrics do not count the requests: %d %.200s", w.Code, w.Body)
	}
	for _, name := range []string{"secret-", made.SandboxID, made.Sandbox.TemplateID, n.SnapshotID} {
		if strings.Contains(w.Body.String(), name) {
			t.Errorf("the metrics contain %q", name)
		}
	}
}
