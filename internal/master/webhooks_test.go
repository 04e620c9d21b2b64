package master_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/frontends/e2b"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// receiver records the requests that it accepts.
type receiver struct {
	url      string
	status   atomic.Int64
	accepted chan posted
}

type posted struct {
	header http.Header
	body   []byte
}

func newReceiver(t *testing.T) *receiver {
	rc := &receiver{accepted: make(chan posted, 100)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status := rc.status.Load(); status != 0 && r.URL.Path != "/moved" {
			http.Redirect(w, r, "/moved", int(status))
		} else if body, err := io.ReadAll(r.Body); err == nil {
			rc.accepted <- posted{r.Header, body}
		}
	}))
	t.Cleanup(server.Close)
	rc.url = server.URL + "/token"
	return rc
}

// await returns the next request about a subject. It skips others, which may be repeats.
func (rc *receiver) await(t *testing.T, subject string) (p posted) {
	t.Helper()
	for !bytes.Contains(p.body, []byte(subject)) {
		testkit.Eventually(t, "a delivery", func() bool { return len(rc.accepted) > 0 })
		p = <-rc.accepted
	}
	return p
}

func (p posted) verify(t *testing.T, secret string) (e client.Event) {
	t.Helper()
	verifier, err := standardwebhooks.NewWebhook(secret)
	must(t, err)
	must(t, verifier.Verify(p.body, p.header))
	must(t, json.Unmarshal(p.body, &e))
	return e
}

func (u tenantUser) webhook(address string) client.Webhook {
	h, err := u.CreateWebhook(u.t.Context(), client.WebhookSettings{URL: &address, Types: &[]string{"sandbox.terminated"}})
	must(u.t, err)
	return h
}

func (u tenantUser) awaitAttempts(id, result string, n int) (list []client.WebhookDelivery) {
	u.t.Helper()
	testkit.Eventually(u.t, "attempts with the result "+result, func() bool {
		var err error
		list, _, err = u.ListWebhookDeliveries(u.t.Context(), id, client.DeliveryQuery{Result: result})
		must(u.t, err)
		return len(list) >= n
	})
	return list
}

func TestWebhooksRetryAndSurviveKeyRotation(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		ctx, rc := t.Context(), newReceiver(t)
		r, acme := eventsRig(t, dsn)
		acme.pauseAndDelete()
		rc.status.Store(http.StatusTemporaryRedirect)
		h := acme.webhook(rc.url)
		r.tenantUser("other", client.TenantQuota{}).pauseAndDelete()
		id := acme.pauseAndDelete()
		for _, d := range acme.awaitAttempts(h.WebhookID, "failed", 2) {
			if d.Event.Subject != id || d.Status != http.StatusTemporaryRedirect || d.ErrorClass != "http_error" || d.RetryAt == "" {
				t.Errorf("%+v", d)
			}
		}
		rc.status.Store(0)
		first := rc.await(t, id).verify(t, h.Secret)
		acme.awaitAttempts(h.WebhookID, "success", 1)

		r.expectClosedTo("new", 1)
		r.crash()
		must(t, r.startWithKeys("new", "old").rotate())
		r.expectClosedTo("new", 0)
		must(t, acme.RedeliverEvent(ctx, h.WebhookID, first.Sequence))
		if p := rc.await(t, id); p.verify(t, h.Secret).ID != first.ID || p.header.Get("Webhook-Id") != first.ID {
			t.Errorf("redelivered %s", p.body)
		}
		refused(t, acme.RedeliverEvent(ctx, h.WebhookID, 1), fault.NotFound)
		must(t, r.api.DeleteTenant(ctx, "acme"))
		r.expectClosedTo("neither", 0)
	})
}

func TestAWebhookCanBeTested(t *testing.T) {
	t.Parallel()
	ctx, rc := t.Context(), newReceiver(t)
	r, acme := eventsRig(t, sqlite(t))
	h := acme.webhook(rc.url)
	must(t, errOf(acme.UpdateWebhook(ctx, h.WebhookID, client.WebhookSettings{Enabled: new(false)})))
	d, err := acme.TestWebhook(ctx, h.WebhookID)
	must(t, err)
	e := rc.await(t, h.WebhookID).verify(t, h.Secret)
	if d.Error != "" || d.Status != http.StatusOK || e.ID != d.Event.ID || e.Type != client.EventWebhookTest || e.Tenant != "acme" || e.Cursor != "" {
		t.Errorf("%+v arrived as %+v", d, e)
	}
	rc.status.Store(http.StatusTemporaryRedirect)
	if d, err = acme.TestWebhook(ctx, h.WebhookID); err != nil || d.ErrorClass != "http_error" || d.RetryAt != "" {
		t.Errorf("%+v, %v", d, err)
	}
	logged, _, err := acme.ListWebhookDeliveries(ctx, h.WebhookID, client.DeliveryQuery{})
	must(t, err)
	if now, err := acme.GetWebhook(ctx, h.WebhookID); err != nil || now.Failing || len(logged) > 0 {
		t.Errorf("a test left %+v and %+v, %v", now, logged, err)
	}
	refused(t, errOf(r.tenantUser("other", client.TenantQuota{}).TestWebhook(ctx, h.WebhookID)), fault.WebhookNotFound)

	rc.status.Store(0)
	h, err = acme.CreateWebhook(ctx, client.WebhookSettings{URL: &rc.url, Types: &[]string{"sandbox.lifecycle.killed"}})
	must(t, err)
	must(t, errOf(acme.TestWebhook(ctx, h.WebhookID)))
	rc.await(t, `"version":"v2","type":"webhook.test"`).verify(t, h.Secret)
}

func TestSilentWebhooksDelayNoOther(t *testing.T) {
	t.Parallel()
	silent, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	defer silent.Close()
	rc := newReceiver(t)
	_, acme := eventsRig(t, sqlite(t))
	for range 15 { // in turn, their timeouts would outlast the test's patience
		acme.webhook("http://" + silent.Addr().String())
	}
	acme.webhook(rc.url)
	refused(t, errOf(acme.CreateWebhook(t.Context(), client.WebhookSettings{URL: &rc.url})), fault.WebhookLimitReached)
	for range 2 {
		rc.await(t, acme.pauseAndDelete())
	}
}

func TestWebhookSettingsAreChecked(t *testing.T) {
	t.Parallel()
	ctx, rc := t.Context(), newReceiver(t)
	r, _, acme := secretsRig(t, sqlite(t)) // allows no private address
	refused(t, errOf(acme.CreateWebhook(ctx, client.WebhookSettings{URL: &rc.url})), fault.AddressForbidden)
	named := strings.Replace(rc.url, "127.0.0.1", "localhost", 1)
	h := acme.webhook(named)
	acme.pauseAndDelete()
	d := acme.awaitAttempts(h.WebhookID, "failed", 1)[0]
	if d.ErrorClass != "request_error" || len(rc.accepted) > 0 {
		t.Errorf("%+v", d)
	}
	if d, err := acme.TestWebhook(ctx, h.WebhookID); err != nil || d.ErrorClass != "request_error" || len(rc.accepted) > 0 {
		t.Errorf("a test: %+v, %v", d, err)
	}
	testkit.Eventually(t, "the last attempt", func() bool {
		must(t, r.db.Update(ctx, func(tx *store.Tx) error { return errOf(tx.Exec(ctx, `UPDATE webhook_retry SET tries = 9, due_us = 1`)) }))
		h, err := acme.GetWebhook(ctx, h.WebhookID)
		return err == nil && h.Failing && h.Dropped == 1 && h.Secret == ""
	})
	for _, s := range []client.WebhookSettings{
		{URL: new("")},
		{URL: new("ftp://localhost")},
		{URL: new("http://a:b@localhost")},
		{Secret: new("")},
		{Secret: new("whsec_!")},
		{Types: &[]string{"host"}},
		{Types: &[]string{"runs"}},
		{Types: &[]string{"sandbox.lifecycle.killed"}},
	} {
		refused(t, errOf(acme.UpdateWebhook(ctx, h.WebhookID, s)), fault.InvalidInput)
	}
	_, reader := r.issueKey(client.KeyCreateRequest{Tenant: "acme", Role: client.RoleReadOnly})
	if seen, err := reader.GetWebhook(ctx, h.WebhookID); seen.URL+"/token" != named {
		t.Errorf("a read-only key sees %+v, %v", seen, err)
	}
	all := client.WebhookSettings{URL: &named, AllTenants: new(true)}
	refused(t, errOf(acme.CreateWebhook(ctx, all)), fault.PermissionDenied)
	h, err := r.api.CreateWebhook(ctx, all)
	must(t, err)
	refused(t, r.api.With(client.WithTenant(client.OwnTenant)).DeleteWebhook(ctx, h.WebhookID), fault.WebhookNotFound)
	refused(t, acme.DeleteWebhook(ctx, h.WebhookID), fault.WebhookNotFound)
}

func TestWebhooksThroughE2B(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		rc := newReceiver(t)
		r, acme := eventsRig(t, dsn)
		api, err := e2b.New(e2b.Deps{Config: r.cfg, Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
		must(t, err)
		expect := func(method, path, body string, status int, pattern string) []string {
			t.Helper()
			req, w := httptest.NewRequestWithContext(t.Context(), method, "/events"+path, strings.NewReader(body)), httptest.NewRecorder()
			req.Header.Set("X-API-Key", acme.key)
			api.ServeHTTP(w, req)
			match := regexp.MustCompile(pattern).FindStringSubmatch(w.Body.String())
			if w.Code != status || match == nil {
				t.Fatalf("%s %s: %d %s", method, path, w.Code, w.Body)
			}
			return match
		}
		hook := expect("POST", "/webhooks", `{"name":"n","url":"`+rc.url+`","events":["sandbox.lifecycle.killed"],"signatureSecret":"text"}`, 201, `"id":"(.*?)".*"enabled":true`)[1]
		id := acme.pauseAndDelete()
		p := rc.await(t, `"sandbox_id":"`+id)
		p.verify(t, base64.StdEncoding.EncodeToString([]byte("text")))
		sum := sha256.Sum256([]byte("text" + string(p.body)))
		if p.header.Get("E2b-Signature")+"=" != base64.StdEncoding.EncodeToString(sum[:]) || !bytes.Contains(p.body, []byte(`"kill_reason":"request","sandbox_metadata":{"user":"ann"}`)) {
			t.Errorf("%v %s", p.header, p.body)
		}
		acme.awaitAttempts(hook, "success", 1)
		hook = "/webhooks/" + hook
		expect("GET", "/sandboxes/"+id+"?orderAsc=true", "", 200, `created".*paused".*resumed".*killed".*"vcpu_count".*"sandboxId"`)
		expect("GET", "/sandboxes?offset=1&limit=1", "", 200, `resumed`)
		expect("GET", hook+"/deliveries?deliveryStatus=success,failed&eventType=sandbox.lifecycle.killed", "", 200, `"status":"success".*"nextCursor":null`)
		expect("GET", hook+"/deliveries?end=2001-01-01T00:00:00Z", "", 200, `"data":\[\]`)
		expect("GET", hook+"/stats", "", 200, `"timestamp".*"total":[1-9]`)
		expect("PATCH", hook, `{"events":["run"]}`, 400, `must be one of`)
		expect("PATCH", hook, `{"enabled":false}`, 200, `"name":"n".*"enabled":false`)
		expect("DELETE", hook, "", 200, ``)
		expect("GET", hook, "", 404, `webhook_not_found`)
	})
}

func (r *rig) operatorWebhook(address string) string {
	h, err := r.api.CreateWebhook(r.t.Context(), client.WebhookSettings{URL: &address, Types: &[]string{"sandbox.terminated"}})
	must(r.t, err)
	return h.WebhookID
}

// awaitWebhook waits until the row of the only webhook meets a condition, and returns its failures.
func (r *rig) awaitWebhook(condition string, args ...any) (failures int) {
	r.t.Helper()
	testkit.Eventually(r.t, condition, func() (found bool) {
		r.view(func(ctx context.Context, tx *store.Tx) (err error) {
			found, err = tx.Row(ctx, `SELECT failures FROM webhook WHERE `+condition, args, &failures)
			return err
		})
		return found
	})
	return failures
}

const attemptedEvents = `(SELECT COUNT(DISTINCT event_seq) FROM webhook_attempt) = ?`

func TestWebhookLogPagesLargeEvents(t *testing.T) {
	t.Parallel()
	rc := newReceiver(t)
	r, _ := eventsRig(t, sqlite(t))
	id, seen := r.operatorWebhook(rc.url), map[string]bool{}
	r.addEvents(10, 200_000)
	r.awaitWebhook(attemptedEvents, 10)
	for cursor := ""; len(seen) < 10; {
		list, next, err := r.api.ListWebhookDeliveries(t.Context(), id, client.DeliveryQuery{Cursor: cursor})
		for _, d := range list {
			seen[d.Event.ID] = true
		}
		if cursor = next; len(list) > 6 || next == "" && len(seen) < 10 {
			t.Fatalf("a page of %d, and %d in all: %v", len(list), len(seen), err)
		}
	}
}

func TestWebhooksWaitForTheGrant(t *testing.T) {
	t.Parallel()
	rc := newReceiver(t)
	r, acme := eventsRig(t, sqlite(t))
	grant := func(given bool) {
		must(t, errOf(r.api.UpdateTenant(t.Context(), client.TenantUpdateRequest{Name: "acme", Grants: map[string]bool{"sandboxes": given}})))
	}
	id := acme.sandbox(client.SandboxCreateRequest{TemplateID: "app"})
	acme.webhook(rc.url)
	grant(false)
	must(t, r.api.DeleteSandbox(t.Context(), id))
	testkit.Eventually(t, "the event", func() bool { return len(r.eventsOf(id, "sandbox.terminated")) > 0 })
	r.execSQL(`UPDATE webhook SET due_us = 1`)
	if r.awaitWebhook(`due_us > 1 OR `+attemptedEvents, 1); len(rc.accepted) > 0 {
		t.Fatal("an event was sent without the grant")
	}
	grant(true)
	rc.await(t, id)
}

func TestWhichFailuresSlowAWebhook(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		rc := newReceiver(t)
		r, _ := eventsRig(t, dsn)
		id, total := r.operatorWebhook(rc.url), 0
		expect := func(status int64, events, slowed int) {
			t.Helper()
			rc.status.Store(status)
			r.addEvents(events, 1)
			total += events
			const retried = `(SELECT COUNT(*) FROM (SELECT event_seq FROM webhook_attempt GROUP BY event_seq HAVING COUNT(*) > 1) twice) = ?`
			if got := r.awaitWebhook(retried, total) - 1; got != slowed {
				t.Fatalf("after status %d, %d rounds have slowed the webhook, want %d", status, got, slowed)
			}
		}
		expect(http.StatusBadRequest, 10, 0)
		expect(http.StatusRequestTimeout, 1, 1)
		expect(http.StatusTooManyRequests, 1, 2)
		expect(http.StatusBadGateway, 1, 3)
		must(t, r.db.Update(t.Context(), func(tx *store.Tx) (err error) {
			for seq := int64(1000); err == nil && seq < 2000; seq++ {
				err = eventdb.PlanRetry(t.Context(), tx, id, seq, 1, tx.Now.AddDate(0, 0, 1))
			}
			return err
		}))
		expect(http.StatusBadRequest, 1, 4)
	})
}
