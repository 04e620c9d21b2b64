package master_test

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

func TestWebhookTestsOfATenantAreLimitedAcrossMasters(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		ctx, rc := t.Context(), newReceiver(t)
		r, acme := eventsRig(t, dsn)
		hooks := []string{acme.webhook(rc.url).WebhookID, acme.webhook(rc.url).WebhookID}
		masters := r.masters(2)

		var sent atomic.Int64
		var calls sync.WaitGroup
		began := time.Now()
		for i := range 60 {
			calls.Go(func() {
				_, err := masters[i%2].With(client.WithTenant("acme")).TestWebhook(ctx, hooks[i/2%2])
				if err == nil {
					sent.Add(1)
				} else if !errors.Is(err, fault.TooManyRequests) {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		regained := int64(time.Since(began) / (6 * time.Second))
		if n := sent.Load(); n < 10 || n > 10+regained || int64(len(rc.accepted)) != n {
			t.Errorf("%d of 60 tests succeeded, and %d arrived", n, len(rc.accepted))
		}
		if entries := len(r.audited(hooks[0])) + len(r.audited(hooks[1])); int64(entries) != 2+sent.Load() {
			t.Errorf("%d audit entries for two webhooks and %d tests", entries, sent.Load())
		}

		// Other tenants have their own limit, and the tenant may test again later.
		must(t, errOf(r.api.TestWebhook(ctx, hooks[0])))
		r.execSQL(`UPDATE event_budget SET full_us = full_us - 6000000`)
		must(t, errOf(acme.TestWebhook(ctx, hooks[0])))
	})
}
