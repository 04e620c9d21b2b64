package master_test

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestFinalizeRefusesWhileAnEarlierReleaseRuns(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		ctx := t.Context()
		r := newRig(t, dsn)
		sql := func(statement string) {
			r.update(func(ctx context.Context, tx *store.Tx) error {
				_, err := tx.Exec(ctx, statement)
				return err
			})
		}
		sql(`UPDATE installation SET finalized_step = 46`)
		r.start()
		// refusedFor repeats sign, the sign of life of an outdated process, during the call.
		refusedFor := func(words string, sign func()) {
			t.Helper()
			defer periodic.Start(ctx, loopInterval, func(context.Context) { sign() })()
			testkit.Eventually(t, "it is listed as outdated", func() bool {
				own, err := r.api.Installation(ctx)
				return err == nil && slices.ContainsFunc(own.Processes, func(p client.RoleProcess) bool { return p.Outdated && strings.HasPrefix(words, p.Role) })
			})
			_, err := r.api.FinalizeUpgrade(ctx)
			if refused(t, err, fault.OlderVersionRunning); !strings.Contains(err.Error(), words) {
				t.Errorf("%q is missing from: %v", words, err)
			}
		}
		report := func(header, secret string, p roleapi.ProcessReport) error {
			return roleapi.ProcessReporter(r.front.URL, header, secret, nil)(ctx, p)
		}

		proxy := roleapi.ProcessReport{ID: "proc-1", Role: "proxy", Machine: "edge", Version: "0.9.0"}
		refusedFor("proxy edge runs 0.9.0", func() {
			_ = report(roleapi.HeaderAPIKey, apiKey, roleapi.ProcessReport{ID: "proc-2", Role: "controller", Version: "0.10.0-0.20270101000000"})
			_ = report(roleapi.HeaderHostToken, hostToken, proxy)
		})
		proxy.Stopped = true
		must(t, report(roleapi.HeaderHostToken, hostToken, proxy))
		refused(t, report(roleapi.HeaderHostToken, "wrong", proxy), fault.TokenRejected)

		old := roleapi.NewHostClient(r.front.URL, hostToken)
		registration := roleapi.HostRegisterRequest{NodeID: "old", HostIP: "127.0.0.1", GRPCPort: 1, InstanceType: "cubebox", Version: "0.6.0"}
		must(t, old.Register(ctx, registration))
		refusedFor("cubelet old runs 0.6.0", func() { _ = old.Register(ctx, registration) })
		if own, err := r.api.Installation(ctx); err != nil || own.Finalized {
			t.Fatalf("after the refusals: %+v, %v", own, err)
		}

		// A host that is switched off does not hold up the upgrade.
		sql(`UPDATE host SET heard_us = 1`)
		r.crash()
		r.cfg.Master.HostStaleAfter = time.Second
		r.start()
		if own, err := r.api.FinalizeUpgrade(ctx); err != nil || !own.Finalized || own.Format != own.LatestFormat {
			t.Errorf("%+v, %v", own, err)
		}
	})
}

// A host of the previous release lets an allowed entry win.
func TestADenialWithinAnAllowedEntryWaitsForTheFinalize(t *testing.T) {
	t.Parallel()
	r, _, id := one(t, sqlite(t))
	r.update(func(ctx context.Context, tx *store.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE installation SET finalized_step = 46`)
		return err
	})
	policy := &client.NetworkConfig{AllowOut: []string{"*.example.com"}, DenyOut: []string{"secret.example.com"}}
	_, err := r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "base", Network: policy})
	refused(t, err, fault.Unsupported)
	_, err = r.api.UpdateSandbox(t.Context(), client.SandboxUpdateRequest{SandboxID: id, Network: policy})
	refused(t, err, fault.Unsupported)
	policy.DenyOut = []string{"example.org"}
	_, err = r.api.UpdateSandbox(t.Context(), client.SandboxUpdateRequest{SandboxID: id, Network: policy})
	must(t, err)
}

// A master of the previous release ignores a create's security context if the template has one.
func TestContextsAreMergedOnlyAfterTheFinalize(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, _, _ := one(t, dsn)
		r.template(alias("with-user"), func(q *client.FromImageRequest) {
			q.Overrides = &client.ContainerOverride{Security: &client.SecurityContext{RunAsUsername: "app"}}
		})
		create := func(name string) error {
			_, err := r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{
				TemplateID: "with-user", Name: name, Reuse: true, Containers: []client.Container{{Security: &client.SecurityContext{ReadonlyRootfs: true}}},
			})
			return err
		}
		must(t, create("earlier")) // Its row is the same as one of the previous release.
		r.update(func(ctx context.Context, tx *store.Tx) error {
			_, err := tx.Exec(ctx, `UPDATE installation SET finalized_step = 46`)
			return err
		})
		refused(t, create("later"), fault.Unsupported)
		_, err := r.api.FinalizeUpgrade(t.Context())
		must(t, err)
		must(t, create("later"))
		_, err = r.api.FinalizeUpgrade(t.Context())
		must(t, cmp.Or(err, create("later")))
		refused(t, create("earlier"), fault.StateConflict)
	})
}

func TestUnknownSecurityFieldsAreRefused(t *testing.T) {
	t.Parallel()
	r, h, id := one(t, sqlite(t))
	padding := ""
	for _, c := range "abcdefghijklmnopqrst" { // more than the unknown fields that a response lists
		padding += `"` + string(c) + `": 1, `
	}
	create, update, build := `{"template_id": "base", `, `{"sandbox_id": "`+id+`", `, `{"source_image_ref": "registry.local/base:1", `
	for _, c := range []struct{ path, body, field string }{
		{roleapi.PathSandbox, create + padding + `"cube_network_config": {"allowIPv6": false}}`, "cube_network_config.allowIPv6"},
		{roleapi.PathSandbox, create + `"cubevs_context": {"denyPorts": [25]}}`, "cubevs_context.denyPorts"},
		{roleapi.PathSandbox, create + `"containers": [{"security_context": {"seccomp": "strict"}}]}`, "security_context.seccomp"},
		{roleapi.PathSandbox, create + `"named_volumes": [{"name": "v", "path": "/v", "no_exec": true}]}`, "no_exec"},
		{roleapi.PathSandbox, create + `"containers": [{"volume_mounts": [{"propagation": 0, "read_only": true}]}]}`, "volume_mounts[0].read_only"},
		{roleapi.PathSandboxBatch, create + `"count": 2, "cube_network_config": {"later": 1}}`, "later"},
		{roleapi.PathSandboxPreview, create + `"containers": [{"security_context": {"capabilities": {"bounding": []}}}]}`, "capabilities.bounding"},
		{roleapi.PathSandboxUpdate, update + `"cube_network_config": {"inject": [{"domain": "a.example", "header": "A", "value": "v", "ports": [443]}]}}`, "inject[0].ports"},
		{roleapi.PathFromImage, build + `"cube_network_config": {"later": 1}}`, "later"},
		{roleapi.PathFromImage, build + `"container_overrides": {"security_context": {"later": 1}}}`, "later"},
		{roleapi.PathJoinTokens, `{"networks": ["10.0.0.0/8"]}`, "networks"},
	} {
		var e client.Envelope
		if r.post(c.path, c.body, &e); e.Error == nil || e.Error.Code != fault.InvalidInput.Name || !strings.Contains(e.Error.Message, c.field) {
			t.Errorf("%s %s: %+v", c.path, c.body, e.Error)
		}
	}
	if live := h.live(); len(live) != 1 {
		t.Errorf("the host has %v", live)
	}

	// CubeSandbox's clients send fields of their own beside these objects.
	var created client.SandboxResponse
	r.post(roleapi.PathSandbox, create+`"cube_network_config": {"allowOut": []}, "containers": [{"security_context": {}, "host_aliases": []}]}`, &created)
	if created.SandboxID == "" || len(created.Warnings) != 0 {
		t.Errorf("%+v", created.Envelope)
	}
}

// A host of the previous release would drop them from a paused sandbox that moves to it.
func TestTmpfsAndProcessLimitsWaitForTheEndOfAnUpgrade(t *testing.T) {
	t.Parallel()
	r, _ := sharedRig(t, sqlite(t))
	create := func(c client.Container) error {
		return errOf(r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "app", Containers: []client.Container{c}}))
	}
	tmpfs, limit := client.Container{Tmpfs: map[string]string{"/scratch": ""}}, client.Container{MaxProcesses: 50}
	must(t, create(tmpfs))
	must(t, create(limit))
	r.update(func(ctx context.Context, tx *store.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE installation SET finalized_step = 48`)
		return err
	})
	refused(t, create(tmpfs), fault.UpgradeNotFinalized)
	refused(t, create(limit), fault.UpgradeNotFinalized)
	must(t, create(client.Container{Hostname: "box"}))
}
