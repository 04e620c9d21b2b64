package master_test

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/testkit"
)

// issueKey creates a key and returns it with a client that uses it.
func (r *rig) issueKey(q client.KeyCreateRequest) (*client.Key, *client.Client) {
	r.t.Helper()
	k, err := r.api.CreateKey(r.t.Context(), q)
	must(r.t, err)
	return k, client.New(r.front.URL, k.Secret)
}

func TestKeysEndOnEveryMaster(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, ctx := newRig(t, dsn), t.Context()
		r.start()
		second := newFace(t)
		second.show(watched(t, r.process()))
		_, err := r.api.CreateTenant(ctx, client.TenantCreateRequest{Name: "acme"})
		must(t, err)
		expect := func(k *client.Key, accepted bool) {
			t.Helper()
			for _, url := range []string{second.URL, r.front.URL} {
				if _, err := client.New(url, k.Secret).ListVolumes(ctx); accepted {
					must(t, err)
				} else {
					refused(t, err, fault.Unauthenticated)
				}
			}
		}
		revoked, _ := r.issueKey(client.KeyCreateRequest{Tenant: "acme", Name: "ci"})
		expired, _ := r.issueKey(client.KeyCreateRequest{Tenant: "acme", ExpiresIn: 3600})
		kept, member := r.issueKey(client.KeyCreateRequest{Tenant: "acme", ExpiresIn: 7200})
		expect(revoked, true)
		expect(expired, true)
		for range 2 {
			_, err = r.api.RevokeKey(ctx, revoked.ID)
			must(t, err)
			expect(revoked, false)
		}
		must(t, r.db.Update(ctx, func(tx *store.Tx) error { // an hour passes
			_, err := tx.Exec(ctx, `UPDATE api_key SET expires_us = expires_us - 3600000000 WHERE expires_us <> 0`)
			return err
		}))
		expect(expired, false)
		expect(kept, true)
		expect(&client.Key{Secret: auth.NewKey()}, false)

		keys, err := r.api.ListKeys(ctx, "acme")
		must(t, err)
		want := map[string]string{revoked.ID: client.KeyRevoked, expired.ID: client.KeyExpired, kept.ID: client.KeyActive}
		for _, k := range keys {
			if k.Status != want[k.ID] || k.Secret != "" || k.Tenant != "acme" || len(keys) != 3 {
				t.Errorf("listed among %d: %+v", len(keys), k)
			}
		}

		_, err = member.CreateVolume(ctx, client.VolumeCreateRequest{Name: "data", SizeBytes: 16 << 20})
		must(t, err)
		_, log := call(t, r, "GET "+roleapi.PathAudit, http.Header{roleapi.HeaderAPIKey: {apiKey}})
		if strings.Count(log, `"key.create"`) != 3 || strings.Count(log, `"key.revoke"`) != 1 || !strings.Contains(log, `"actor":"`+kept.ID+"@") {
			t.Errorf("audit log: %s", log)
		}
		if strings.Contains(log+r.said.String(), kept.Secret) {
			t.Error("a key's secret was logged")
		}

		refused(t, r.api.DeleteTenant(ctx, "acme"), fault.TenantInUse)
		must(t, member.DeleteVolume(ctx, "data"))
		must(t, r.api.DeleteTenant(ctx, "acme"))
		expect(kept, false)
		_, err = r.api.CreateTenant(ctx, client.TenantCreateRequest{Name: "acme"})
		refused(t, err, fault.AlreadyExists)
		_, err = r.api.CreateKey(ctx, client.KeyCreateRequest{Tenant: "acme"})
		refused(t, err, fault.TenantNotFound)
	})
}

func TestRevocationEndsAForward(t *testing.T) {
	t.Parallel()
	r, h, id := one(t, sqlite(t))
	impatient := newFace(t)
	impatient.show(watched(t, r.process(func(m *running) { m.RecheckKeysEvery(10 * time.Millisecond) })))
	k, _ := r.issueKey(client.KeyCreateRequest{Tenant: "default"})
	conn, err := client.New(impatient.URL, k.Secret).DialPort(t.Context(), id, 8080)
	must(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, "hello")
	must(t, err)
	_, err = io.ReadFull(conn, make([]byte, 5))
	must(t, err)

	_, err = r.api.RevokeKey(t.Context(), k.ID)
	must(t, err)
	testkit.Eventually(t, "the forward ends on the host", func() bool { return h.called("forward_ended") > 0 })
	if rest, err := io.ReadAll(conn); err == nil {
		t.Errorf("the connection looks closed in order: %q", rest)
	}
}

func TestTenantSettings(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, ctx := newRig(t, dsn), t.Context()
		r.start()
		for _, name := range []string{"acme", "zeta"} {
			_, err := r.api.CreateTenant(ctx, client.TenantCreateRequest{Name: name, Grants: &client.TenantGrants{Hosts: true}, Quota: client.TenantQuota{Sandboxes: 3}})
			must(t, err)
		}
		_, member := r.issueKey(client.KeyCreateRequest{Tenant: "acme"})
		_, operator := r.issueKey(client.KeyCreateRequest{Role: client.RoleOperator})
		_, err := member.ListVolumes(ctx)
		refused(t, err, fault.PermissionDenied)
		for range 2 { // the second changes no row
			_, err = operator.UpdateTenant(ctx, client.TenantUpdateRequest{Name: "acme", Grants: map[string]bool{"sandboxes": true}, Quota: map[string]int64{"cpu_millis": 500}})
			must(t, err)
		}
		_, err = member.ListVolumes(ctx)
		must(t, err)
		own, err := member.GetTenant(ctx, "")
		must(t, err)
		if own.Name != "acme" || own.Grants != (client.TenantGrants{Sandboxes: true, Hosts: true}) || own.Quota != (client.TenantQuota{Sandboxes: 3, CPUMillis: 500}) {
			t.Errorf("the caller's tenant: %+v", own)
		}

		_, err = member.With(client.WithTenant("zeta")).ListVolumes(ctx)
		refused(t, err, fault.PermissionDenied)
		_, err = operator.With(client.WithTenant("nobody")).ListVolumes(ctx)
		refused(t, err, fault.TenantNotFound)
		_, err = operator.With(client.WithTenant("zeta")).ListTenants(ctx)
		refused(t, err, fault.PermissionDenied)

		var names []string
		for next := ""; ; {
			var page client.TenantListResponse
			_, body := call(t, r, "GET "+roleapi.PathTenants+"?limit=1&cursor="+next, http.Header{roleapi.HeaderAPIKey: {apiKey}})
			must(t, json.Unmarshal([]byte(body), &page))
			for _, one := range page.Data {
				names = append(names, one.Name)
			}
			if next = page.Next; next == "" {
				break
			}
		}
		if slices.Sort(names); !slices.Equal(names, []string{"acme", "default", "zeta"}) {
			t.Errorf("pages of one tenant: %v", names)
		}
	})
}

func TestBadTenantAndKeyRequests(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	r.start()
	_, err := r.api.CreateTenant(t.Context(), client.TenantCreateRequest{Name: "acme"})
	must(t, err)
	caller, secret := apicall.Caller{Base: r.front.URL, Header: roleapi.HeaderAPIKey, Secret: apiKey, HTTP: http.DefaultClient}, auth.NewKey()
	for _, c := range []struct {
		path, body string
		want       *fault.Code
	}{
		{roleapi.PathTenant, `{"name":"Not a slug"}`, fault.InvalidInput},
		{roleapi.PathTenant, `{"name":"default"}`, fault.AlreadyExists},
		{roleapi.PathTenant, `{"name":"b","quota":{"sandboxes":-1}}`, fault.InvalidInput},
		{roleapi.PathTenant, `{"name":"b","quota":{"cpu":1}}`, fault.InvalidInput},
		{roleapi.PathTenantUpdate, `{"name":"default","quota":{"sandboxes":1}}`, fault.InvalidInput},
		{roleapi.PathTenantUpdate, `{"name":"acme","grants":{"hosts":true,"root":true}}`, fault.InvalidInput},
		{roleapi.PathTenantUpdate, `{"name":"b"}`, fault.TenantNotFound},
		{roleapi.PathKey, `{}`, fault.InvalidInput},
		{roleapi.PathKey, `{"tenant":"acme","role":"operator"}`, fault.InvalidInput},
		{roleapi.PathKey, `{"tenant":"acme","role":"admin"}`, fault.InvalidInput},
		{roleapi.PathKey, `{"tenant":"acme","role":"read-only","admin":true}`, fault.InvalidInput},
		{roleapi.PathKey, `{"tenant":"acme","expires":60}`, fault.InvalidInput},
		{roleapi.PathKey, `{"tenant":"acme","expires_in_seconds":9223372036854775807}`, fault.InvalidInput},
		{roleapi.PathKey, `{"tenant":"acme","name":"\u001b[2J"}`, fault.InvalidInput},
		{roleapi.PathKey, `{"tenant":"` + secret + `"}`, fault.TenantNotFound},
		{roleapi.PathKeyRevoke, `{"id":"` + secret + `"}`, fault.InvalidInput},
		{roleapi.PathKeyRevoke, `{"id":"key-000000000000"}`, fault.KeyNotFound},
	} {
		if err := caller.Call(t.Context(), http.MethodPost, c.path, json.RawMessage(c.body), nil); fault.Of(err) != c.want || strings.Contains(err.Error(), secret) {
			t.Errorf("%s %s: %v, want %s", c.path, c.body, err, c.want.Name)
		}
	}
	tenants, err := r.api.ListTenants(t.Context())
	must(t, err)
	keys, err := r.api.ListKeys(t.Context(), "")
	must(t, err)
	if len(keys) != 0 || len(tenants) != 2 || tenants[0].Grants.Hosts {
		t.Errorf("left behind: %+v, %+v", keys, tenants)
	}
}

func TestIssuedKeysKeepTheirRoleOnAnOpenMaster(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t), func(c *config.Config) { c.Auth.InsecureOpen = true })
	r.start()
	r.api = client.New(r.front.URL, "")
	_, reader := r.issueKey(client.KeyCreateRequest{Tenant: "default", Role: client.RoleReadOnly})
	_, err := reader.CreateVolume(t.Context(), client.VolumeCreateRequest{Name: "data", SizeBytes: 16 << 20})
	refused(t, err, fault.PermissionDenied)
}

// A guest without a token relies on this check alone.
func TestTheProxyCannotAdmitAReadOnlyKey(t *testing.T) {
	t.Parallel()
	r, h, id := one(t, sqlite(t))
	k, _ := r.issueKey(client.KeyCreateRequest{Tenant: "default", Role: client.RoleReadOnly})
	_, err := h.tell.GuestToken(t.Context(), id, k.Secret)
	refused(t, err, fault.PermissionDenied)
}
