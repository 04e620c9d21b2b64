package master_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestUpdatesStoreLittle(t *testing.T) {
	t.Parallel()
	r, acme := eventsRig(t, sqlite(t))
	labels := map[string]string{"user": strings.Repeat("&", 256)}
	id := acme.sandbox(client.SandboxCreateRequest{TemplateID: "app", Labels: labels})
	for _, port := range []int32{80, 80, 80, 81} {
		must(t, errOf(acme.UpdateSandbox(t.Context(), client.SandboxUpdateRequest{SandboxID: id, Ports: &[]int32{port}, Labels: &labels})))
	}
	if list := r.eventsOf(id, "sandbox.updated"); len(list) != 2 || list[0].Labels != nil || list[0].Detail["labels_omitted"] != "true" {
		t.Errorf("two changes left %d events: %.500v", len(list), list)
	}
}

func TestEventsBeyondTheBudgetKeepEveryState(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		ctx, rc := t.Context(), newReceiver(t)
		r, acme := eventsRig(t, dsn)
		hook := acme.webhook(rc.url).WebhookID
		live := func(u tenantUser) string {
			id := u.sandbox(client.SandboxCreateRequest{TemplateID: "app", Labels: map[string]string{"user": strings.Repeat("&", 256)}})
			must(t, errOf(u.SetSandboxTimeout(ctx, client.TimeoutRequest{SandboxID: id, Timeout: 3600})))
			must(t, errOf(u.PauseSandbox(ctx, client.PauseRequest{SandboxID: id})))
			must(t, u.DeleteSandbox(ctx, id))
			testkit.Eventually(t, "the last event", func() bool { return len(r.eventsOf(id, "sandbox.terminated")) > 0 })
			return id
		}
		whole := len(r.eventsOf(live(acme)))
		acme.awaitAttempts(hook, "success", 1)

		r.execSQL(`UPDATE event_budget SET full_us = 2 * full_us`)
		id := live(acme)
		rc.await(t, id)
		list := r.eventsOf(id)
		if len(list) != whole-1 || len(r.eventsOf(id, "sandbox.updated")) > 0 || list[0].Labels != nil || list[0].Detail["labels_omitted"] != "true" {
			t.Fatalf("beyond the budget: %d of %d events, and the last is %+v", len(list), whole, list[0])
		}
		if r.awaitWebhook(`sent_seq >= ?`, list[0].Sequence); len(acme.awaitAttempts(hook, "success", 1)) != 1 {
			t.Error("an attempt beyond the budget was logged")
		}
		if list := r.eventsOf(live(r.tenantUser("other", client.TenantQuota{}))); len(list) != whole || list[0].Labels == nil {
			t.Errorf("another tenant has %+v", list)
		}

		// Timeout calls and successes have used up only their own budgets.
		broken := httptest.NewServer(http.NotFoundHandler())
		defer broken.Close()
		failing := acme.webhook(broken.URL).WebhookID
		id = acme.sandbox(client.SandboxCreateRequest{TemplateID: "app"})
		must(t, errOf(acme.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: id, Ports: &[]int32{81}})))
		if len(r.eventsOf(id, "sandbox.updated")) != 1 {
			t.Error("a change of settings has no event")
		}
		must(t, acme.DeleteSandbox(ctx, id))
		acme.awaitAttempts(failing, "failed", 1)

		r.execSQL(`UPDATE event_budget SET full_us = 1`)
		if e := r.eventsOf(live(acme), "sandbox.updated")[0]; e.Detail["updates_omitted"] != "1" {
			t.Errorf("after the refill: %+v", e)
		}
	})
}

func TestRefusedCreatesBuildNoImage(t *testing.T) {
	t.Parallel()
	r, _ := smallRig(t, sqlite(t), 4)
	ctx, u := t.Context(), r.tenantUser("team", client.TenantQuota{Sandboxes: 2, CPUMillis: 2000})
	plain, large := waitingCreate("500m"), waitingCreate("3000m")
	for _, q := range []*client.SandboxCreateRequest{&plain, &large} {
		q.TemplateID, q.Image, q.Wait = "", "localhost:1/app:1", 0 // asking this registry fails in another way
	}
	pinned, ofTemplate := plain, client.SandboxCreateRequest{TemplateID: "app", Scope: []string{"host"}}
	pinned.Scope = ofTemplate.Scope
	batch := func(mode string, members ...client.SandboxCreateRequest) error {
		return errOf(u.CreateSandboxes(ctx, client.SandboxBatchRequest{Mode: mode, Requests: members}))
	}
	refused(t, errOf(u.CreateSandbox(ctx, pinned)), fault.PermissionDenied)
	refused(t, batch(client.BatchAll, plain, pinned), fault.PermissionDenied)
	refused(t, batch(client.BatchAll, plain, ofTemplate), fault.PermissionDenied)
	refused(t, errOf(u.CreateSandbox(ctx, large)), fault.QuotaExceeded)
	refused(t, batch(client.BatchAll, plain, plain, plain), fault.QuotaExceeded)
	refused(t, batch(client.BatchBestEffort, large, large), fault.QuotaExceeded)
	if err := batch(client.BatchBestEffort, large, plain); fault.Of(err) == fault.QuotaExceeded {
		t.Errorf("one member fits: %v", err)
	}
}

func TestUnusedFieldsOfABatchAreChecked(t *testing.T) {
	t.Parallel()
	r, _ := smallRig(t, sqlite(t), 4)
	batch := client.SandboxBatchRequest{Requests: []client.SandboxCreateRequest{{TemplateID: "app"}}}
	batch.Annotations = map[string]string{"unused": strings.Repeat("x", 2<<20)}
	refused(t, errOf(r.api.CreateSandboxes(t.Context(), batch)), fault.InvalidInput)
}

func TestAnonymousRoutesAreThrottled(t *testing.T) {
	t.Parallel()
	r, _ := smallRig(t, sqlite(t), 4)
	for _, c := range []struct {
		path, body string
		limited    int
	}{
		{roleapi.PathSSOStart, `{}`, http.StatusTooManyRequests},
		{roleapi.PathSSOFinish, `{}`, http.StatusTooManyRequests},
		{roleapi.PathSSOFinish, `{"device_code":"d"}`, http.StatusOK}, // with slow_down
		{roleapi.PathHostCertificate, `{}`, http.StatusTooManyRequests},
	} {
		n := 0
		for n < 10_000 && r.statusOf(t.Context(), "", c.path, c.body) != c.limited {
			n++
		}
		if n < 300 || n == 10_000 {
			t.Errorf("%s admitted %d requests", c.path, n)
		}
	}
	r.mustCreate(waitingCreate("1000m"))
}

// statusOf posts a body, and returns 0 if there is no response.
func (r *rig) statusOf(ctx context.Context, key, path, body string) int {
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, r.front.URL+path, strings.NewReader(body))
	req.Header.Set(roleapi.HeaderAPIKey, key)
	resp, err := r.front.Client().Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode
}

func TestProxiesCheckManyIDsAtOnce(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, _ := smallRig(t, dsn, 4)
		proxy, ids := roleapi.NewHostClient(r.front.URL, r.cfg.Auth.HostToken.Reveal()), []string{r.mustCreate(waitingCreate("1000m"))}
		for len(ids) < roleapi.MaxKnown {
			ids = append(ids, "i"+strings.Repeat("0", 20)+strconv.Itoa(1000+len(ids)))
		}
		if known, err := proxy.Known(t.Context(), ids); len(known) != 1 || known[0] != ids[0] {
			t.Errorf("got %v, %v", known, err)
		}
		refused(t, errOf(proxy.Known(t.Context(), []string{"é"})), fault.InvalidInput)
	})
}
