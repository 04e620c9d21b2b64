package master_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/testkit"
)

// secretsRig has the shared template "app", a host with the egress proxy, and a tenant.
func secretsRig(t *testing.T, dsn string) (*rig, *fakeHost, tenantUser) {
	r := newRig(t, dsn, func(c *config.Config) {
		c.Master.CreateTimeout, c.Master.DistributeTimeout, c.Master.DomainFilter = 5*time.Minute, 5*time.Minute, client.DomainFilterNames
		c.WorkspaceAPI.EncryptionKey = "the key of the masters"
	})
	r.start()
	h := r.hostWith(0, func(h *fakeHost) { h.egressProxy = true })
	r.shareTemplate(alias("app"))
	return r, h, r.tenantUser("acme", client.TenantQuota{})
}

func (u tenantUser) setSecret(name, value string, domains ...string) error {
	return errOf(u.SetSecret(u.t.Context(), client.SecretSetRequest{Name: name, Value: value, Domains: domains}))
}

// injecting returns a create with one rule for each value.
func injecting(domain string, values ...string) client.SandboxCreateRequest {
	policy := &client.NetworkConfig{AllowOut: []string{domain}}
	for i, v := range values {
		policy.Inject = append(policy.Inject, client.InjectRule{Domain: domain, Header: []string{"Authorization", "X-Api-Key", "Origin"}[i], Value: v})
	}
	return client.SandboxCreateRequest{TemplateID: "app", Network: policy}
}

func (h *fakeHost) headerValues(id string) string {
	return strings.Join(slices.Sorted(maps.Values(h.secretsOf(id).GetValues())), "|")
}

func (h *fakeHost) expectValues(id, want string) {
	h.t.Helper()
	if got := h.headerValues(id); got != want {
		h.t.Fatalf("the host has %q, want %q", got, want)
	}
}

func TestSecretsFollowTheirSandboxes(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, h, u := secretsRig(t, dsn)
		ctx := t.Context()
		var first errgroup.Group // they race for the key's record, the authority and the name
		for range 3 {
			first.Go(func() error { return u.setSecret("Key", "hunter-1", "a.example") })
		}
		must(t, first.Wait())
		must(t, u.setSecret("unused", strings.Repeat("hunter-0", 8<<10)))
		q := injecting("a.example", "Bearer ${secrets.key}", "hunter-literal")
		q.RequestID = "once"
		id, plain := u.sandbox(q), u.sandbox(injecting("a.example"))
		if again := u.sandbox(q); again != id || h.secretsOf(plain) != nil {
			t.Errorf("a repeat made %s, not %s; a sandbox without rules got %v", again, id, h.secretsOf(plain))
		}
		h.expectValues(id, "Bearer hunter-1|hunter-literal")

		h.Lock()
		created := h.created[len(h.created)-2]
		h.Unlock()
		held := h.secretsOf(id)
		policy, err := netpolicy.FromProto(created.GetEgress())
		must(t, err)
		if !policy.CheckNames || held.GetValues()[policy.Inject[1].Key()] != "hunter-literal" {
			t.Errorf("the host cannot match its values to %+v", policy)
		}
		ca, err := tls.X509KeyPair(held.GetCaCert(), held.GetCaKey())
		must(t, err)
		if c := ca.Leaf; !c.IsCA || !c.BasicConstraintsValid || c.KeyUsage&x509.KeyUsageCertSign == 0 || len(c.SubjectKeyId) == 0 || time.Since(c.NotBefore) < 24*time.Hour {
			t.Errorf("the authority: %+v", c)
		}

		clones, err := u.CloneSandbox(ctx, client.CloneRequest{SandboxID: id, Count: 2})
		must(t, err)
		clone := clones.Data[1].SandboxID
		h.expectValues(clone, "Bearer hunter-1|hunter-literal")
		must(t, u.setSecret("key", "hunter-2", "*.example"))
		h.expectValues(id, "Bearer hunter-2|hunter-literal")
		if now := h.secretsOf(clone); now.GetVersion() <= held.GetVersion() || !slices.Equal(now.GetCaCert(), held.GetCaCert()) {
			t.Errorf("the clone has version %d after %d, or another authority", now.GetVersion(), held.GetVersion())
		}
		must(t, errOf(u.PauseSandbox(ctx, client.PauseRequest{SandboxID: id})))
		h.secrets.Clear()
		shown, err := u.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: id})
		must(t, err)
		h.expectValues(id, "Bearer hunter-2|hunter-literal")

		// A policy can be read, extended and sent back, also by the operator.
		shown.Network.Inject = append(shown.Network.Inject, client.InjectRule{Domain: "a.example", Header: "More", Value: "hunter-more"})
		shown, err = r.api.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: plain, Network: shown.Network})
		must(t, err)
		h.expectValues(plain, "Bearer hunter-2|hunter-literal|hunter-more")

		list, err := u.ListSecrets(ctx)
		must(t, err)
		entries, _, err := u.ListAuditPage(ctx, client.AuditQuery{})
		must(t, err)
		preview, err := u.PreviewSandbox(ctx, q)
		must(t, err)
		seen := fmt.Sprint(list, entries, *shown.Network, string(preview.CubeletRequest), created.GetEgress(), string(created.GetRecord()), r.said)
		for _, column := range []string{"sealed FROM tenant_secret", "sealed_key FROM tenant_authority", "request FROM sandbox", "network FROM sandbox", "request FROM snapshot"} {
			r.view(func(ctx context.Context, tx *store.Tx) error {
				rows, err := store.Collect(ctx, tx, store.ScanValue[string], "SELECT "+column)
				seen += fmt.Sprint(rows)
				return err
			})
		}
		if strings.Contains(seen, "hunter-") || strings.Contains(seen, "PRIVATE KEY") || !strings.Contains(fmt.Sprint(entries), "secret.set") || list[0].Version != 4 {
			t.Errorf("a value is readable, or a change is not on record: %.9000q", seen)
		}

		must(t, u.setSecret("key", "hunter-3", "b.example")) // existing rules do not get around a new binding
		h.expectValues(id, "hunter-literal")
		must(t, errOf(u.SetSecret(ctx, client.SecretSetRequest{Name: "key", Value: "hunter-3", Domains: []string{"a.example"}, Headers: []string{"private-token"}})))
		h.expectValues(id, "hunter-literal")
		refused(t, u.setSecret("key", "hunter-4", "a.example"), fault.SecretBound)
		must(t, errOf(u.SetSecret(ctx, client.SecretSetRequest{Name: "key", Value: "hunter-4", Domains: []string{"a.example"}, Headers: []string{"x-api-key", "authorization"}})))
		must(t, u.setSecret("key", "hunter-4", "a.example"))
		h.expectValues(id, "Bearer hunter-4|hunter-literal")
		must(t, u.DeleteSecret(ctx, list[0].SecretID))
		h.expectValues(id, "hunter-literal")
		shown.Network.AllowOut = nil // its rule for the deleted secret does not prevent that
		must(t, errOf(u.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: plain, Network: shown.Network})))

		log, err := u.SandboxEgress(ctx, id)
		must(t, err)
		if e := log.Entries; e[0].AllowOut != "a.example" || e[1].AllowOut+e[2].AllowOut != "" {
			t.Errorf("suggested: %+v", e)
		}

		gone := r.tenantUser("gone", client.TenantQuota{})
		must(t, gone.setSecret("key", "v"))
		must(t, r.api.DeleteTenant(ctx, "gone"))
		r.view(func(ctx context.Context, tx *store.Tx) error {
			owners, err := store.Collect(ctx, tx, store.ScanValue[string], `SELECT tenant_id FROM tenant_secret UNION SELECT tenant_id FROM tenant_authority`)
			if len(owners) != 1 {
				t.Errorf("tenants with secrets: %q", owners)
			}
			return err
		})
	})
}

func TestSecretsStayWithinTheirBounds(t *testing.T) {
	t.Parallel()
	r, h, u := secretsRig(t, sqlite(t))
	ctx, operator := t.Context(), tenantUser{Client: r.api, t: t}
	must(t, u.setSecret("key", "acme's", "a.example"))
	must(t, operator.setSecret("key", "the operator's"))
	must(t, operator.setSecret("private", "v"))
	refused(t, u.setSecret("key", "unbound"), fault.SecretBound)
	for _, err := range []error{u.setSecret("a b", "v"), u.setSecret("sec_1", "v"), u.setSecret("a", ""), u.setSecret("a", "v\n"), u.setSecret("a", "v", "*"), u.setSecret("a", strings.Repeat("v", 64<<10+1))} {
		refused(t, err, fault.InvalidInput)
	}

	q := injecting("a.example", "literal", "${secrets.key}")
	made, err := u.CreateSandbox(ctx, q)
	must(t, err)
	id, sealed := made.SandboxID, made.Sandbox.Network.Inject[0].Value
	for value, code := range map[string]*fault.Code{"${secrets.key}": fault.SecretBound, "${secrets.private}": fault.SecretNotFound, "a\nb": fault.InvalidInput, sealed: fault.InvalidInput} {
		bad := injecting("b.example", value)
		refused(t, errOf(u.CreateSandbox(ctx, bad)), code)
		refused(t, errOf(u.CreateSandboxes(ctx, client.SandboxBatchRequest{Requests: []client.SandboxCreateRequest{q, bad}})), code)
		refused(t, errOf(u.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: id, Network: bad.Network})), code)
	}
	refused(t, errOf(u.CreateSandbox(ctx, injecting("a.example", "a", "b", "${secrets.key}"))), fault.SecretBound)
	refused(t, errOf(r.api.CreateSandbox(ctx, injecting("a.example", sealed))), fault.InvalidInput)
	refused(t, errOf(u.CreateTemplateFromImage(ctx, image(func(i *client.FromImageRequest) { i.Network = q.Network }))), fault.Unsupported)
	if rows := r.sandboxes(); len(rows) != 1 || rows[0].Lifecycle.Revision != 1 {
		t.Errorf("rejected requests left %+v", rows)
	}

	copies, err := r.api.CloneSandbox(ctx, client.CloneRequest{SandboxID: id})
	must(t, err)
	h.Lock()
	created := h.created[len(h.created)-1]
	h.Unlock()
	if created.GetSandboxId() != copies.Data[0].SandboxID || created.GetSecrets() != nil || len(created.GetEgress().GetInject()) > 0 {
		t.Errorf("another tenant's copy has rules: %v", created)
	}
	if slices.Equal(h.secretsOf(operator.sandbox(q)).GetCaKey(), h.secretsOf(id).GetCaKey()) {
		t.Error("two tenants share an authority")
	}

	// A master with another key serves what needs none, and stores nothing else.
	snapshot, err := u.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: id})
	must(t, err)
	r.crash()
	r.cfg.WorkspaceAPI.EncryptionKey = "another key"
	r.start()
	refused(t, operator.setSecret("new", "v"), fault.EncryptionKeyMismatch)
	refused(t, errOf(u.CreateSandbox(ctx, q)), fault.EncryptionKeyMismatch)
	refused(t, errOf(u.CreateSandbox(ctx, client.SandboxCreateRequest{SnapshotID: snapshot.SnapshotID})), fault.EncryptionKeyMismatch)
	refused(t, errOf(r.api.GetSecret(ctx, "new")), fault.SecretNotFound)
	if n := len(r.sandboxes()); n != 3 {
		t.Errorf("%d sandboxes", n)
	}
	plain := u.sandbox(injecting("a.example"))

	// A host without the proxy would ignore the checks.
	h.hush()
	h.egressProxy = false
	must(t, h.register(ctx))
	must(t, h.say(ctx))
	h.speak()
	if _, err := u.CreateSandbox(ctx, injecting("a.example")); err == nil || !strings.Contains(err.Error(), "no_egress_proxy") {
		t.Errorf("got %v", err)
	}
	refused(t, errOf(u.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: plain, Network: injecting("b.example").Network})), fault.Unsupported)
}

func TestHeartbeatsRepairSecrets(t *testing.T) {
	t.Parallel()
	r, h, u := secretsRig(t, sqlite(t))
	must(t, u.setSecret("key", "1"))
	id := u.sandbox(injecting("a.example", "${secrets.key}"))
	report := func(q *roleapi.HostStatusRequest) { q.Secrets = map[string]int64{id: h.secretsOf(id).GetVersion()} }
	other := r.hostWith(1, func(h *fakeHost) { h.egressProxy, h.report = true, report })
	failUpdates := func(err error) {
		h.Lock()
		defer h.Unlock()
		h.report, h.before = report, func(string, string) error { return err }
	}
	var warnings []string
	u.Client = u.With(client.WithWarningHandler(func(w []string) { warnings = w }))
	for _, step := range []struct {
		change func() error
		want   string
	}{
		{func() error { return u.setSecret("key", "2") }, "2"},
		{func() error { return u.DeleteSecret(t.Context(), "key") }, ""},
		{func() error { return u.setSecret("key", "3") }, "3"},
	} {
		failUpdates(fault.HostBusy)
		warnings = nil
		must(t, step.change())
		if len(warnings) != 1 || !strings.Contains(warnings[0], string(h.id)) {
			t.Errorf("warnings: %q", warnings)
		}
		failUpdates(nil)
		testkit.Eventually(t, "the host gets the change", func() bool { return h.headerValues(id) == step.want })
	}
	h.secrets.Clear()
	testkit.Eventually(t, "a restarted host gets its secrets", func() bool { return h.headerValues(id) == "3" })
	other.Lock()
	defer other.Unlock()
	if n := other.calls["update"]; n > 0 {
		t.Errorf("a host that only claims the sandbox got %d updates", n)
	}
}

func TestRecoveredOrphanGetsNoSecrets(t *testing.T) {
	t.Parallel()
	r, h, u := secretsRig(t, sqlite(t))
	must(t, u.setSecret("key", "acme's"))
	must(t, tenantUser{Client: r.api, t: t}.setSecret("key", "the operator's"))
	id, ctx := u.sandbox(injecting("a.example", "${secrets.key}")), t.Context()
	r.execSQL(`DELETE FROM sandbox`)
	must(t, r.api.DeleteTenant(ctx, u.name))
	testkit.Eventually(t, "the orphan is quarantined", func() bool { return h.stateOf(id) == boxPaused && r.hostNow(h).Quarantined == 1 })
	h.secrets.Clear()
	must(t, errOf(r.api.RecoverQuarantined(ctx, string(h.id), id)))
	must(t, errOf(r.api.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: id})))
	h.expectValues(id, "")
}
