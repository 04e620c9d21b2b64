package master_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/test/testkit"
)

// wantShown checks a sandbox in both its own view and the list.
func (u tenantUser) wantShown(id, status string, unreachable bool) {
	u.t.Helper()
	one, err := u.GetSandbox(u.t.Context(), id)
	must(u.t, err)
	all, err := u.ListSandboxes(u.t.Context(), client.SandboxQuery{All: true})
	must(u.t, err)
	for _, s := range append(all, *one) {
		if s.SandboxID == id && (s.Status != status || s.Unreachable != unreachable) {
			u.t.Errorf("sandbox %s is %s, unreachable %t; want %s, %t", id, s.Status, s.Unreachable, status, unreachable)
		}
	}
}

func (r *rig) wantMetrics(lines ...string) {
	r.t.Helper()
	resp, err := http.Get(r.front.URL + roleapi.PathMetrics)
	must(r.t, err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	must(r.t, err)
	for _, line := range lines {
		if !strings.Contains(string(page), "\n"+line+"\n") {
			r.t.Errorf("the metrics lack %s", line)
		}
	}
}

func TestADeadHostHoldsVolumesButNoQuota(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		ctx := t.Context()
		r, dead := sharedRig(t, dsn)
		u := r.tenantUser("a", client.TenantQuota{Sandboxes: 3})
		app := client.SandboxCreateRequest{TemplateID: "app"}
		with := func(volume string) client.SandboxCreateRequest {
			must(t, errOf(u.CreateVolume(ctx, client.VolumeCreateRequest{Name: volume, SizeBytes: 16 << 20})))
			return client.SandboxCreateRequest{TemplateID: "app", NamedVolumes: []client.NamedVolumeMount{{Name: volume, Path: "/mnt"}}}
		}
		must(t, u.DeleteSandbox(ctx, u.sandbox(with("free"))))
		mount := with("held")
		holder, paused := u.sandbox(mount), u.sandbox(app)
		u.sandbox(client.SandboxCreateRequest{TemplateID: "app", RequestID: "revoked"})
		snapshot, err := u.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: paused, Memory: new(false)})
		must(t, err)
		must(t, errOf(u.PauseSandbox(ctx, client.PauseRequest{SandboxID: paused})))
		u.wantShown(holder, client.SandboxRunning, false)
		r.wantMetrics(`paddock_hosts{health="healthy"} 1`, `paddock_hosts{health="unknown"} 0`, `paddock_sandboxes_unreachable 0`, `paddock_fleet_allocatable{resource="cpu"} 64`)

		r.silence(dead)
		dead.away()
		u.wantShown(holder, client.SandboxRunning, true)
		u.wantShown(paused, client.SandboxPaused, true)
		wantOverQuota(t, errOf(u.CreateSandbox(ctx, app)), "uses 3")
		r.wantMetrics(`paddock_hosts{health="healthy"} 0`, `paddock_hosts{health="unknown"} 1`, `paddock_sandboxes_unreachable 3`, `paddock_fleet_allocatable{resource="cpu"} 0`)

		for _, err := range []error{u.DeleteSandbox(ctx, holder), u.DeleteSandbox(ctx, holder), u.DeleteSandbox(ctx, paused), u.DeleteSandboxByRequestID(ctx, "revoked")} {
			if refused(t, err, fault.HostUnreachable); !strings.Contains(err.Error(), "was accepted") {
				t.Errorf("the error does not say that the delete continues: %v", err)
			}
		}
		must(t, u.DeleteSnapshot(ctx, snapshot.SnapshotID))
		refused(t, u.DeleteVolume(ctx, "free"), fault.HostUnreachable)
		u.wantHoldings(client.TenantHoldings{DiskBytes: 16 << 20})
		u.wantShown(holder, client.SandboxTerminating, true)
		refused(t, errOf(u.CreateSandbox(ctx, mount)), fault.VolumeInUse)
		refused(t, u.DeleteVolume(ctx, "held"), fault.VolumeInUse)

		dead.back()
		dead.speak()
		testkit.Eventually(t, "the host confirms", func() bool { return r.state(holder) == sandbox.Terminated && len(dead.live()) == 0 })
		u.wantShown(holder, client.SandboxTerminated, false)
		testkit.Eventually(t, "the volume can be mounted", func() bool { return errOf(u.CreateSandbox(ctx, mount)) == nil })
	})
}
