package master_test

import (
	"context"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/testkit"
)

func (r *rig) gpuHost(i int, cards int64) *fakeHost {
	r.t.Helper()
	return r.hostWith(i, func(h *fakeHost) {
		h.Capacity.GPUs, h.gpu = cards, host.GPU{Model: "NVIDIA H200", Driver: "580.1"}
		h.abilities = map[string]host.DriverCapabilities{host.DriverRunsc: {SavesFiles: true, SavesMemory: true, GPUs: true}}
	})
}

func withGPUs(template string, count int64) client.SandboxCreateRequest {
	return client.SandboxCreateRequest{TemplateID: template, Containers: []client.Container{{Resources: &client.ResourceSpec{GPU: &client.GPUSpec{Count: count}}}}}
}

func gpuTemplate(q *client.FromImageRequest) {
	q.Overrides = &client.ContainerOverride{Resources: &client.ResourceSpec{GPU: &client.GPUSpec{Count: 1, Types: []string{"H200"}}}}
}

func TestGPUsNeedAGrantAndCountInTheQuota(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		ctx := t.Context()
		r, _ := sharedRig(t, dsn)
		h := r.gpuHost(1, 4)
		r.shareTemplate(alias("cuda"), gpuTemplate)
		u := r.tenantUser("team", client.TenantQuota{GPUs: 2})
		refused(t, errOf(u.CreateSandbox(ctx, withGPUs("app", 1))), fault.PermissionDenied)
		refused(t, errOf(u.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "cuda"})), fault.PermissionDenied)
		refused(t, errOf(u.CreateTemplateFromImage(ctx, image(gpuTemplate))), fault.PermissionDenied)
		must(t, errOf(u.CreateSandbox(ctx, withGPUs("cuda", 0))))

		must(t, errOf(r.api.UpdateTenant(ctx, client.TenantUpdateRequest{Name: "team", Grants: map[string]bool{"gpus": true}})))
		first, err := u.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "cuda"})
		must(t, err)
		if got := h.box(first.SandboxID).GetResources().GetGpus(); got != 1 {
			t.Errorf("the host with cards was asked for %d, want the template's 1", got)
		}
		wantOverQuota(t, errOf(u.CreateSandbox(ctx, withGPUs("cuda", 2))), `"gpus"`)
		must(t, r.pause(first.SandboxID))
		must(t, errOf(u.CreateSandbox(ctx, withGPUs("cuda", 2))))
		wantOverQuota(t, errOf(u.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: first.SandboxID})), `"gpus"`)
		if got := u.usage(client.TenantUsageQuery{}).Current.GPUs; got != 2 {
			t.Errorf("the tenant holds %d cards, want 2", got)
		}
	})
}

func TestACreateWaitsForACard(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	r, _ := sharedRig(t, sqlite(t))
	refused(t, errOf(r.api.CreateSandbox(ctx, withGPUs("app", 1))), fault.NoHost)
	r.gpuHost(1, 1)
	r.template(alias("cuda"), gpuTemplate)
	q := client.SandboxCreateRequest{TemplateID: "cuda"}
	holder, err := r.api.CreateSandbox(ctx, q)
	must(t, err)
	refused(t, errOf(r.api.CreateSandbox(ctx, q)), fault.NoCapacity)

	q.Wait = client.MaxWait
	created := make(chan error, 1)
	go func() { created <- errOf(r.api.CreateSandbox(ctx, q)) }()
	testkit.Eventually(t, "the create waits", func() bool {
		queue, err := r.api.ListWaitingCreates(ctx)
		return err == nil && len(queue) == 1 && queue[0].Resources.GPUs == 1
	})
	must(t, r.api.DeleteSandbox(ctx, holder.SandboxID))
	must(t, testkit.Receive(t, "the create's end", created))
}

func TestUsesOfGPUsThatAreRefused(t *testing.T) {
	t.Parallel()
	r, _ := sharedRig(t, sqlite(t))
	r.gpuHost(1, 1)
	vm, docker := withGPUs("app", 1), withGPUs("app", 1)
	vm.Driver = host.DriverMicroVM
	docker.Containers[0].Security = &client.SecurityContext{Capabilities: &client.Capabilities{Add: []string{"sys_admin"}}}
	refused(t, errOf(r.api.CreateSandbox(t.Context(), vm)), fault.Unsupported)
	refused(t, errOf(r.api.CreateSandbox(t.Context(), docker)), fault.Unsupported)
	refused(t, errOf(r.api.CreateSandbox(t.Context(), withGPUs("app", -1))), fault.InvalidInput)
	inVM := func(q *client.FromImageRequest) { q.Driver = host.DriverMicroVM }
	refused(t, errOf(r.api.CreateTemplateFromImage(t.Context(), image(gpuTemplate, inVM))), fault.Unsupported)
}

func TestGPUsWaitForTheEndOfAnUpgrade(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	r, _ := sharedRig(t, sqlite(t))
	r.gpuHost(1, 1)
	r.update(func(ctx context.Context, tx *store.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE installation SET finalized_step = 48`)
		return err
	})
	refused(t, errOf(r.api.CreateSandbox(ctx, withGPUs("app", 1))), fault.UpgradeNotFinalized)
	refused(t, errOf(r.api.CreateTemplateFromImage(ctx, image(gpuTemplate))), fault.UpgradeNotFinalized)
	refused(t, errOf(r.api.CreateTenant(ctx, client.TenantCreateRequest{Name: "team", Quota: client.TenantQuota{GPUs: 1}})), fault.UpgradeNotFinalized)
	must(t, errOf(r.api.CreateSandbox(ctx, withGPUs("app", 0))))
}
