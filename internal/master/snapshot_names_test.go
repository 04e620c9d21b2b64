package master_test

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/frontends/e2b"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

func (u tenantUser) namedSnapshot(sandboxID, name string) string {
	u.t.Helper()
	n, err := u.CreateSnapshot(u.t.Context(), client.SnapshotRequest{SandboxID: sandboxID, Name: name})
	must(u.t, err)
	return n.SnapshotID
}

// wantFrom checks the snapshot that a sandbox was created from, or last rolled back to.
func (u tenantUser) wantFrom(sandboxID, snapshotID string) {
	u.t.Helper()
	s, err := u.GetSandbox(u.t.Context(), sandboxID)
	must(u.t, err)
	if s.SnapshotID != snapshotID {
		u.t.Errorf("%s is from %q, want %q", sandboxID, s.SnapshotID, snapshotID)
	}
}

func (u tenantUser) rollBack(sandboxID, ref string) error {
	return errOf(u.RollbackSandbox(u.t.Context(), client.RollbackRequest{SandboxID: sandboxID, SnapshotID: ref}))
}

var fromApp = client.SandboxCreateRequest{TemplateID: "app"}

func TestASnapshotsNameStandsForItsID(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		ctx := t.Context()
		r, _ := sharedRig(t, dsn)
		a, b := r.tenantUser("a", client.TenantQuota{}), r.tenantUser("b", client.TenantQuota{})
		dev, ofB := a.sandbox(fromApp), b.sandbox(fromApp)
		for _, name := range []string{"before", "Step 2: 完了 & 100%", "snap-shot", "clone"} {
			id := a.namedSnapshot(dev, name)
			for who, calls := range map[string]map[string]error{
				"another tenant": snapshotCalls(ctx, b.Client, name, ofB),
				"the operator":   snapshotCalls(ctx, r.api, name, dev),
				"a longer name":  snapshotCalls(ctx, a.Client, name+" ", dev),
				"upper case":     snapshotCalls(ctx, a.Client, strings.ToUpper(name), dev),
			} {
				for call, err := range calls {
					if !errors.Is(err, fault.SnapshotNotFound) {
						t.Errorf("%s of %q with %s: %v", call, name, who, err)
					}
				}
			}
			if n, err := r.api.With(client.WithTenant("a")).GetSnapshot(ctx, name); err != nil || n.SnapshotID != id {
				t.Errorf("the operator, acting for the tenant: %+v, %v", n, err)
			}
			made := a.sandbox(client.SandboxCreateRequest{SnapshotID: name})
			a.wantFrom(made, id)
			must(t, a.DeleteSandbox(ctx, made))
			must(t, errOf(a.PreviewSandbox(ctx, client.SandboxCreateRequest{SnapshotID: name})))
			must(t, a.rollBack(dev, name))
			a.wantFrom(dev, id)
			must(t, a.DeleteSnapshot(ctx, name))
			refused(t, errOf(a.GetSnapshot(ctx, id)), fault.SnapshotNotFound)
			refused(t, errOf(a.GetSnapshot(ctx, name)), fault.SnapshotNotFound)
		}
		for _, bad := range []string{"a\nb", "\xff", strings.Repeat("x", 129)} {
			refused(t, errOf(a.GetSnapshot(ctx, bad)), fault.InvalidInput)
		}
	})
}

func TestSnapshotsThatShareAName(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	r, h := sharedRig(t, sqlite(t))
	a := r.tenantUser("a", client.TenantQuota{})
	one, two, bystander := a.sandbox(fromApp), a.sandbox(fromApp), a.sandbox(fromApp)

	// A failed attempt does not make the name ambiguous.
	h.set(func(h *fakeHost) {
		h.before = on("snapshot", func() error { return fault.New(fault.SnapshotFailed, "no room") })
	})
	refused(t, errOf(a.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: one, Name: "before"})), fault.SnapshotFailed)
	h.set(func(h *fakeHost) { h.before = nil })
	refused(t, a.rollBack(one, "before"), fault.SnapshotNotReady)
	first := a.namedSnapshot(one, "before")
	child := a.sandbox(client.SandboxCreateRequest{SnapshotID: "before"})
	refused(t, a.rollBack(bystander, "before"), fault.InvalidInput)

	second := a.namedSnapshot(two, "before")
	calls := snapshotCalls(ctx, a.Client, "before", one)
	must(t, calls["rollback"])
	delete(calls, "rollback")
	calls["persist"] = errOf(a.PersistSnapshot(ctx, "before"))
	calls["commit"] = errOf(a.Commit(ctx, client.CommitRequest{SnapshotID: "before"}))
	for call, err := range calls {
		if !errors.Is(err, fault.SnapshotAmbiguous) || !strings.Contains(err.Error(), first+", "+second) {
			t.Errorf("%s: %v", call, err)
		}
	}

	// A rollback prefers the sandbox's own snapshot, and then the one that it was created from.
	must(t, a.rollBack(two, "before"))
	must(t, a.rollBack(child, a.namedSnapshot(child, "later")))
	must(t, a.rollBack(child, "before"))
	a.wantFrom(one, first)
	a.wantFrom(two, second)
	a.wantFrom(child, first)
	own := a.namedSnapshot(child, "before")
	must(t, a.rollBack(child, "before"))
	a.wantFrom(child, own)
	refused(t, a.rollBack(bystander, "before"), fault.SnapshotNotFound)
	a.namedSnapshot(two, "before")
	refused(t, a.rollBack(two, "before"), fault.SnapshotAmbiguous)

	// An ID never means the snapshot that has it as a name, not even after its own is deleted.
	a.namedSnapshot(two, first)
	if n, err := a.GetSnapshot(ctx, first); err != nil || n.SnapshotID != first {
		t.Errorf("%+v, %v", n, err)
	}
	must(t, a.DeleteSnapshot(ctx, first))
	refused(t, a.DeleteSnapshot(ctx, first), fault.SnapshotNotFound)
}

func TestARepeatedRequestOutlivesItsSnapshotsName(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	r, _ := sharedRig(t, sqlite(t))
	a := r.tenantUser("a", client.TenantQuota{})
	dev := a.sandbox(fromApp)
	first := a.namedSnapshot(dev, "app")
	results := func() []string {
		t.Helper()
		from := client.SandboxCreateRequest{SnapshotID: "app"}
		batch, err := a.CreateSandboxes(ctx, client.SandboxBatchRequest{
			SandboxCreateRequest: client.SandboxCreateRequest{RequestID: "batch"}, Requests: []client.SandboxCreateRequest{fromApp, from, from},
		})
		must(t, err)
		job, err := a.Commit(ctx, client.CommitRequest{RequestID: "commit", SnapshotID: "app"})
		must(t, err)
		return []string{
			batch.Data[0].SandboxID, batch.Data[1].SandboxID, batch.Data[2].SandboxID, job.JobID,
			a.sandbox(client.SandboxCreateRequest{RequestID: "one", SnapshotID: "app"}),
			a.sandbox(client.SandboxCreateRequest{RequestID: "waits", SnapshotID: "app", Wait: 60}),
		}
	}
	want := results()
	a.wantFrom(want[0], "") // the template of the same name
	a.wantFrom(want[1], first)
	a.wantFrom(want[2], first)
	must(t, a.rollBack(want[2], a.namedSnapshot(want[2], "later")))
	must(t, a.rollBack(want[2], first)) // its stored request has the ID

	second := a.namedSnapshot(dev, "app")
	for _, remove := range []string{"", first, second} {
		if remove != "" {
			must(t, a.DeleteSnapshot(ctx, remove))
		}
		if got := results(); strings.Join(got, " ") != strings.Join(want, " ") {
			t.Errorf("after the delete of %q: got %v, want %v", remove, got, want)
		}
	}
}

func TestE2BTakesTheNamesOfPaddocksSnapshots(t *testing.T) {
	t.Parallel()
	r, _ := sharedRig(t, sqlite(t))
	api, err := e2b.New(e2b.Deps{Config: r.cfg, Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
	must(t, err)
	a := r.tenantUser("a", client.TenantQuota{})
	send := func(method, path, body string, want int) {
		t.Helper()
		w, q := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body))
		q.Header.Set(roleapi.HeaderAPIKey, a.key)
		if api.ServeHTTP(w, q); w.Code != want {
			t.Errorf("%s %s %s: %d %s, want %d", method, path, body, w.Code, w.Body, want)
		}
	}
	dev, other := a.sandbox(fromApp), a.sandbox(fromApp)
	for _, name := range []string{"before", "Step.2"} {
		id := a.namedSnapshot(dev, name)
		send("POST", "/sandboxes", `{"templateID":"`+name+`"}`, http.StatusCreated)
		second := a.namedSnapshot(other, name)
		send("POST", "/sandboxes", `{"templateID":"`+name+`"}`, http.StatusConflict)
		send("POST", roleapi.CubeSandboxPrefix+"/sandboxes/"+dev+"/rollback", `{"snapshotID":"`+name+`"}`, http.StatusOK)
		a.wantFrom(dev, id)
		must(t, a.DeleteSnapshot(t.Context(), second))
		send("DELETE", "/templates/"+name, "", http.StatusNoContent)
		refused(t, errOf(a.GetSnapshot(t.Context(), id)), fault.SnapshotNotFound)
	}

	// Reusing a name through E2B's API replaces only a snapshot that got its name there.
	kept := a.namedSnapshot(dev, "kept")
	send("POST", "/sandboxes/"+dev+"/snapshots", `{"name":"kept"}`, http.StatusCreated)
	must(t, errOf(a.GetSnapshot(t.Context(), kept)))
}
