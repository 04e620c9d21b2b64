package master_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/testkit"
)

func (h *fakeHost) GetRecord(_ context.Context, q *hostpb.GetRecordRequest) (*hostpb.GetRecordResponse, error) {
	for _, c := range h.created {
		if c.GetSandboxId() == q.GetId() {
			return &hostpb.GetRecordResponse{Record: c.GetRecord(), AccessToken: c.GetAccessToken(), Metadata: c.GetMetadata()}, nil
		}
	}
	return &hostpb.GetRecordResponse{}, nil
}

func (r *rig) execSQL(statement string) {
	r.update(func(ctx context.Context, tx *store.Tx) error {
		_, err := tx.Exec(ctx, statement)
		return err
	})
}

func TestAnOutageIsNotIdleTime(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, h := lively(t, dsn)
		e2b := func(q *client.SandboxCreateRequest) { q.E2B = &client.E2BOptions{} }
		crash := func() {
			r.crash()
			// A master dates its start only to within a transaction's delay, so the outage must be longer.
			// These 10 seconds leave the host short of stale.
			r.execSQL(`UPDATE host SET heard_us = heard_us - 10000000`)
		}
		for _, outage := range []struct{ begin, end func() }{
			{crash, func() { r.start() }},
			{func() { r.silence(h) }, h.speak},
		} {
			idle, pausedByStop, deadline := r.live(), r.live(e2b), r.live(e2b)
			h.hush() // no heartbeat is in flight when the outage begins
			outage.begin()
			r.execSQL(`UPDATE sandbox SET expires_us = 1 WHERE state = 'running'`)
			h.set(func(h *fakeHost) { h.Sandboxes[pausedByStop].State = hostpb.SandboxState_SANDBOX_STATE_PAUSED })
			outage.end()
			h.speak()
			r.stands(deadline, "TERMINATED")
			r.stands(pausedByStop, "PAUSED")
			testkit.Eventually(t, "the idle sandbox has its whole timeout again", func() bool {
				return slices.ContainsFunc(r.sandboxes(), func(s sandbox.Sandbox) bool {
					return string(s.ID) == idle && s.State == sandbox.Running && !s.ExpiresAt.Before(s.CreatedAt.Add(time.Hour))
				})
			})
			r.timeOut(idle) // the host's return does not undo this
			r.stands(idle, "TERMINATED")
		}
	})
}

func TestWhatTheDatabaseLacksIsQuarantined(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, h := lively(t, dsn)
		id, ctx := r.live(), t.Context()
		snapshot := r.snapshot(id).SnapshotID
		r.execSQL(`DELETE FROM sandbox`)
		r.execSQL(`DELETE FROM snapshot`)
		testkit.Eventually(t, "the orphans are quarantined", func() bool {
			return h.stateOf(id) == hostpb.SandboxState_SANDBOX_STATE_PAUSED && r.hostNow(h).Quarantined == 2
		})
		if d, err := r.api.DrainHost(ctx, string(h.id), client.HostDrainRequest{}); err != nil || d.State != "draining" {
			t.Errorf("drain: %+v, %v", d, err)
		}
		refused(t, r.api.RemoveHost(ctx, string(h.id), false), fault.StateConflict)
		for _, item := range []string{id, snapshot} {
			_, err := r.api.RecoverQuarantined(ctx, string(h.id), item)
			must(t, err)
			_, err = r.api.DeleteQuarantined(ctx, string(h.id), item)
			refused(t, err, fault.NotFound)
		}
		if s := r.info(id); s.Status != "PAUSED" || s.Labels["of"] != "test" {
			t.Errorf("recovered %+v", s)
		}
		// A sweep that began before the recovery may store its older count, until the next sweep.
		testkit.Eventually(t, "the host counts both as recovered", func() bool {
			return r.hostNow(h).Reason == "draining, 1 sandboxes, 1 snapshots left"
		})
	})
}

func TestARestoredRowCatchesUpWithItsHost(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	id := r.live(func(q *client.SandboxCreateRequest) {
		q.Network = &client.NetworkConfig{AllowInternetAccess: new(true), AllowPublicTraffic: new(false)}
	})
	before := r.sandboxes()[0].Lifecycle
	// The host has applied changes that the database does not know.
	h.set(func(h *fakeHost) {
		h.created[len(h.created)-1].AccessToken, h.Sandboxes[id].NetworkRevision = "rotated", before.Revision+3
	})
	testkit.Eventually(t, "the host accepts updates again", func() (newer bool) {
		h.set(func(h *fakeHost) { newer = h.Sandboxes[id].GetNetworkRevision() > before.Revision+3 })
		return newer
	})
	after := r.sandboxes()[0].Lifecycle
	if after.AccessToken != "rotated" || after.TrafficToken == "" || after.TrafficToken == before.TrafficToken {
		t.Errorf("a retired token still works: %+v", after)
	}
	if n := r.info(id).Network; n.AllowInternetAccess != nil && *n.AllowInternetAccess {
		t.Error("the outdated network policy was applied again")
	}
}
