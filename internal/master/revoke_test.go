package master_test

import (
	"context"
	"fmt"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/testkit"
)

func patientCreates(c *config.Config) { c.Master.CreateTimeout = time.Minute }

func (r *rig) createAs(requestID string) (client.SandboxResponse, error) {
	return r.api.CreateSandbox(r.t.Context(), client.SandboxCreateRequest{RequestID: requestID, TemplateID: "base", Labels: map[string]string{"effect": requestID}})
}

// expireSubmissions prunes the stored responses as if a year had passed.
func (r *rig) expireSubmissions() {
	r.update(func(ctx context.Context, tx *store.Tx) error {
		tx.Now = tx.Now.AddDate(1, 0, 0)
		_, err := tx.PruneSubmissions(ctx, 1000)
		return err
	})
}

func TestRevoke(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, ctx := newRig(t, dsn, patientCreates), t.Context()
		r.start()
		h := r.volumeHost(0)
		r.template(alias("base"))
		apis := r.masters(2) // after the host, because a running master sees a new one only at its next refresh
		refused(t, r.api.DeleteSandboxByRequestID(ctx, ""), fault.InvalidInput)

		// Before the create. The tombstone outlives stored responses.
		must(t, r.api.DeleteSandboxByRequestID(ctx, "early"))
		must(t, r.api.DeleteSandboxByRequestID(ctx, "early"))
		r.expireSubmissions()
		_, err := r.createAs("early")
		refused(t, err, fault.RequestRevoked)
		_, err = r.api.CreateSandboxes(ctx, client.SandboxBatchRequest{SandboxCreateRequest: client.SandboxCreateRequest{RequestID: "early", TemplateID: "base"}, Count: 2})
		refused(t, err, fault.RequestRevoked)
		if rows, entries := r.sandboxes(), r.audited("early"); len(rows) != 0 || len(entries) != 1 {
			t.Fatalf("sandboxes: %v; audit entries: %v", rows, entries)
		}

		// Long after it. A restarted caller finds the sandbox and its token by label.
		created, err := r.createAs("late")
		must(t, err)
		r.expireSubmissions()
		found, err := apis[1].ListSandboxes(ctx, client.SandboxQuery{Labels: map[string]string{"effect": "late"}})
		if err != nil || len(found) != 1 {
			t.Fatalf("by label: %v, %v", found, err)
		}
		if s, err := apis[1].GetSandboxWithTokens(ctx, found[0].SandboxID); err != nil || s.AccessToken == "" || s.AccessToken != created.Sandbox.AccessToken {
			t.Fatalf("its token: %+v, %v", s, err)
		}
		h.set(func(h *fakeHost) { h.removal = func() error { return fault.New(fault.HostUnreachable, "not now") } })
		refused(t, r.api.DeleteSandboxByRequestID(ctx, "late"), fault.HostUnreachable)
		if got := r.state(created.SandboxID); got != sandbox.Terminating {
			t.Errorf("the sandbox is %s before its host confirms", got)
		}
		h.set(func(h *fakeHost) { h.removal = nil })
		must(t, r.api.DeleteSandboxByRequestID(ctx, "late"))
		if got := r.state(created.SandboxID); got != sandbox.Terminated || len(h.live()) != 0 {
			t.Errorf("the sandbox is %s, and the host has %v", got, h.live())
		}

		// A batch.
		_, err = r.api.CreateSandboxes(ctx, client.SandboxBatchRequest{SandboxCreateRequest: client.SandboxCreateRequest{RequestID: "batch", TemplateID: "base"}, Count: 2})
		must(t, err)
		must(t, r.api.DeleteSandboxByRequestID(ctx, "batch"))
		if left := h.live(); len(left) != 0 {
			t.Errorf("the host has %v", left)
		}

		// While the create is on its way to the host.
		arrived, proceed, result := make(chan struct{}), make(chan struct{}), make(chan error, 1)
		h.set(func(h *fakeHost) { h.create = func(context.Context) error { close(arrived); <-proceed; return nil } })
		go func() { _, err := r.createAs("in flight"); result <- err }()
		testkit.Receive(t, "the create reaches the host", arrived)
		err = apis[1].DeleteSandboxByRequestID(ctx, "in flight")
		close(proceed)
		must(t, err)
		refused(t, <-result, fault.RequestRevoked)
		if left := h.live(); len(left) != 0 {
			t.Errorf("the host has %v", left)
		}
		h.set(func(h *fakeHost) { h.create = nil })

		// At the same moment, on two masters.
		for i := range 10 {
			requestID := fmt.Sprint("race-", i)
			var both sync.WaitGroup
			var createErr error
			both.Go(func() { _, createErr = r.createAs(requestID) })
			both.Go(func() { err = apis[1].DeleteSandboxByRequestID(ctx, requestID) })
			both.Wait()
			must(t, err)
			if left := h.live(); len(left) != 0 || createErr != nil && fault.Of(createErr) != fault.RequestRevoked {
				t.Fatalf("the host has %v; the create: %v", left, createErr)
			}
		}
	})
}

// The migration that adds the links between requests and sandboxes fills them in.
func TestRevokeFindsSandboxesFromBeforeTheUpgrade(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r := newRig(t, dsn, patientCreates)
		r.start()
		h := r.host(0, plenty)
		r.template(alias("base"))
		_, err := r.createAs("old")
		must(t, err)
		r.update(func(ctx context.Context, tx *store.Tx) error {
			if _, err := tx.Exec(ctx, `DELETE FROM sandbox_request`); err != nil {
				return err
			}
			_, err := tx.Exec(ctx, regexp.MustCompile(`INSERT .* INTO sandbox_request [^;]*`).FindString(store.Schema(r.db.Dialect())))
			return err
		})
		must(t, r.api.DeleteSandboxByRequestID(t.Context(), "old"))
		if left := h.live(); len(left) != 0 {
			t.Errorf("the host has %v", left)
		}
	})
}

// A create that failed may have left a sandbox on a host that its row no longer names.
func TestRevokeWaitsForHostsOfFailedAttempts(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t), patientCreates)
	r.start()
	h := r.host(0, plenty)
	r.template(alias("base"))
	lost := func() error { return fault.New(fault.HostUnreachable, "the response was lost") }
	h.set(func(h *fakeHost) { h.made, h.removal = lost, lost })
	if _, err := r.createAs("failed"); err == nil || len(h.live()) != 1 {
		t.Fatalf("the create: %v; the host has %v", err, h.live())
	}
	refused(t, r.api.DeleteSandboxByRequestID(t.Context(), "failed"), fault.HostUnreachable)
	_, err := r.createAs("failed")
	refused(t, err, fault.RequestRevoked)
	h.set(func(h *fakeHost) { h.removal = nil })
	must(t, r.api.DeleteSandboxByRequestID(t.Context(), "failed"))
	if left := h.live(); len(left) != 0 {
		t.Errorf("the host has %v", left)
	}
}

func TestRevokeSurvivesACrash(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t), patientCreates)
	crash, reached := crashAt("master.revoke.after_commit")
	r.start(crash)
	h := r.host(0, plenty)
	r.template(alias("base"))
	_, err := r.createAs("doomed")
	must(t, err)
	if r.api.DeleteSandboxByRequestID(t.Context(), "doomed") == nil {
		t.Fatal("the master did not crash")
	}
	testkit.Receive(t, "the crash", reached)
	r.crash()
	r.start()
	_, err = r.createAs("doomed")
	refused(t, err, fault.RequestRevoked)
	testkit.Eventually(t, "the sandbox is removed", func() bool { return len(h.live()) == 0 })
}
