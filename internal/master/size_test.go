package master_test

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/testkit"
)

func (r *rig) sizeOf(id string) string {
	s := r.info(id)
	return fmt.Sprintf("%dm %dMi", s.MilliCPU, s.MemBytes>>20)
}

func (r *rig) wantSize(id, want string) {
	r.t.Helper()
	if got := r.sizeOf(id); got != want {
		r.t.Fatalf("the size is %s, want %s", got, want)
	}
}

func resizeTo(t *testing.T, c *client.Client, id, cpu, mem string) error {
	return errOf(c.ResizeSandbox(t.Context(), client.SandboxResizeRequest{SandboxID: id, CPU: cpu, Mem: mem}))
}

func TestSizeFollowsTemplateAndSnapshot(t *testing.T) {
	t.Parallel()
	r, _ := lively(t, sqlite(t))
	r.template(alias("sized"), func(q *client.FromImageRequest) {
		q.Overrides = &client.ContainerOverride{Resources: &client.ResourceSpec{CPU: "2", Mem: "256Mi"}, MaxResources: &client.ResourceLimit{Mem: "1Gi"}}
	})
	ctx := t.Context()
	sized := func(cpu, mem string) []client.Container {
		return []client.Container{{Resources: &client.ResourceSpec{CPU: cpu, Mem: mem}}}
	}
	r.wantSize(r.mustCreate(client.SandboxCreateRequest{TemplateID: "sized"}), "2000m 256Mi")
	refused(t, r.createError(client.SandboxCreateRequest{TemplateID: "sized", Containers: sized("", "1025Mi")}), fault.InvalidInput)

	q := client.SandboxCreateRequest{TemplateID: "sized", Containers: sized("1", "384Mi")}
	refused(t, r.createError(q), fault.InvalidInput)
	refused(t, errOf(r.api.CreateSandboxes(ctx, client.SandboxBatchRequest{SandboxCreateRequest: q, Count: 2})), fault.InvalidInput)
	q.Containers[0].Resources.DefaultCPU = true
	id := r.mustCreate(q)
	r.wantSize(id, "2000m 384Mi")

	refused(t, resizeTo(t, r.api, id, "", "2Gi"), fault.InvalidInput)
	must(t, resizeTo(t, r.api, id, "3", "768Mi"))
	snapshot := r.snapshot(id).SnapshotID
	r.wantSize(r.mustCreate(client.SandboxCreateRequest{SnapshotID: snapshot}), "3000m 768Mi")
	refused(t, r.createError(client.SandboxCreateRequest{SnapshotID: snapshot, Containers: sized("1", "1Gi")}), fault.InvalidInput)
	r.wantSize(r.mustCreate(client.SandboxCreateRequest{SnapshotID: snapshot, Containers: sized("", "1Gi")}), "3000m 1024Mi")

	build := func(maximum string) error {
		return errOf(r.api.CreateTemplateFromImage(ctx, client.FromImageRequest{
			SourceImageRef: "127.0.0.1:1/app", Overrides: &client.ContainerOverride{MaxResources: &client.ResourceLimit{Mem: maximum}},
		}))
	}
	refused(t, build("much"), fault.InvalidInput)
	refused(t, build("128Mi"), fault.InvalidInput) // below the default
}

func TestResizeRejectionsKeepTheSize(t *testing.T) {
	t.Parallel()
	r, _ := lively(t, sqlite(t))
	id := r.live()
	for _, c := range []struct {
		cpu, mem string
		want     *fault.Code
	}{
		{"", "", fault.InvalidInput},
		{"0", "1Gi", fault.InvalidInput},
		{"", "much", fault.InvalidInput},
		{"", "2Pi", fault.InvalidInput},
		{"2", "256Mi", fault.Unsupported},
		{"65", "1Gi", fault.NoCapacity},
	} {
		refused(t, resizeTo(t, r.api, id, c.cpu, c.mem), c.want)
		r.wantSize(id, "1000m 512Mi")
	}
	must(t, r.pause(id))
	refused(t, resizeTo(t, r.api, id, "2", ""), fault.SandboxNotReady)
	r.wantSize(id, "1000m 512Mi")

	must(t, r.resume(id))
	must(t, resizeTo(t, r.api, id, "3", ""))
	must(t, r.pause(id))
	r.view(func(ctx context.Context, tx *store.Tx) error {
		var rejected, grown int
		_, err := tx.Row(ctx, `SELECT SUM(milli_cpu NOT IN (1000, 3000)), SUM(milli_cpu = 3000) FROM usage_interval WHERE sandbox_id = ?`, []any{id}, &rejected, &grown)
		if rejected != 0 || grown > 1 {
			t.Errorf("the usage has %d intervals with a rejected size, and %d with the new one", rejected, grown)
		}
		return err
	})
}

func TestResizesShareAQuotaOnTwoMasters(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, _ := smallRig(t, dsn, 16)
		u, masters := r.tenantUser("team", client.TenantQuota{CPUMillis: 6000}), r.masters(2)
		ids, errs := make([]string, 4), make([]error, 4)
		for i := range ids {
			ids[i] = u.sandbox(client.SandboxCreateRequest{TemplateID: "app"})
		}
		var all sync.WaitGroup
		for i, id := range ids {
			all.Go(func() { errs[i] = resizeTo(t, masters[i%2], id, "2", "") })
		}
		all.Wait()
		grown := 0
		for i, err := range errs {
			if err != nil {
				refused(t, err, fault.QuotaExceeded)
				r.wantSize(ids[i], "1000m 512Mi")
				continue
			}
			grown++
			must(t, resizeTo(t, u.Client, ids[i], "2", "")) // a repeat takes no quota
			r.wantSize(ids[i], "2000m 512Mi")
		}
		if grown != 2 {
			t.Errorf("%d sandboxes grew, want 2", grown)
		}
	})
}

func TestResizeOutlivesItsMaster(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	id := r.live()
	interrupt := func(cpu string) {
		r.m.stop()
		crash, reached := crashAt("master.update.after_commit")
		r.start(crash)
		_ = resizeTo(t, r.api, id, cpu, "") // its response is lost
		testkit.Receive(t, "the master ends", reached)
		r.crash()
		r.start()
	}
	agree := func() (same bool) {
		h.locked(func(h *fakeHost) { same = h.Sandboxes[id].GetResources().GetMilliCpu() == 2000 })
		return same && r.sizeOf(id) == "2000m 512Mi"
	}
	interrupt("2")
	testkit.Eventually(t, "the host follows", agree)
	interrupt("65")
	testkit.Eventually(t, "the row returns to the host's size", agree)
	r.execSQL(`UPDATE sandbox SET milli_cpu = 1000`)
	testkit.Eventually(t, "a restored row follows the host", agree)
}
