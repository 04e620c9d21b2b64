package master_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// endSuspension accepts every location, as an operator's recovery does.
func (r *rig) endSuspension() {
	r.update(func(ctx context.Context, tx *store.Tx) error {
		problems, err := installdb.Problems(ctx, tx)
		for _, l := range problems {
			err = errors.Join(err, installdb.Accept(ctx, tx, l))
		}
		return err
	})
}

// awaitSweeps returns after several sweeps have reached h.
func (h *fakeHost) awaitSweeps() {
	want := h.called("list") + 4
	testkit.Eventually(h.t, "more sweeps", func() bool { return h.called("list") >= want })
}

func TestAHostsMarkIsCompared(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, ctx := newRig(t, dsn), t.Context()
		r.start()
		api := roleapi.NewHostClient(r.front.URL, hostToken)
		register := func(id string, mark host.Mark, hasData bool, remedy string) host.Mark {
			t.Helper()
			answer, err := api.RegisterWithAnswer(ctx, roleapi.HostRegisterRequest{
				NodeID: id, HostIP: "127.0.0.1", GRPCPort: 1, InstanceType: "cubebox", HostOrigin: roleapi.HostOrigin{Machine: "a/1", Mark: mark, HasData: hasData},
			})
			must(t, err)
			shown, err := r.api.GetHost(ctx, id)
			must(t, err)
			if (answer.Mark.Counter > 0) != (remedy == "") || !strings.Contains(answer.Suspended, remedy) || strings.Join(shown.Warnings, "") != answer.Suspended {
				t.Fatalf("host %s got %+v, with the warnings %q", id, answer, shown.Warnings)
			}
			return answer.Mark
		}
		foreign := host.Mark{Installation: "other", Name: "host a", Counter: 1 << 55}
		register("unmarked", host.Mark{}, true, "--take-over")
		register("unmarked", host.Mark{}, true, "--take-over")
		register("a", foreign, true, "--take-over")
		first := register("a", foreign, false, "")
		register("a", first, true, "")
		latest := register("a", first, true, "")       // after a lost response, or a power loss
		for _, mark := range []host.Mark{latest, {}} { // the second is that of a restored backup
			r.execSQL(`UPDATE host SET heard_us = 1`)
			must(t, r.api.RemoveHost(ctx, "a", true))
			register("a", mark, true, "")
		}
		r.rewindHost("a")
		register("a", latest, true, "paddock recover")
		r.endSuspension()
		register("a", register("a", latest, true, ""), true, "")
	})
}

func TestARewoundDatabaseDeletesNothingOnAHost(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, h := withMachine(t, dsn, "a/1")
		ctx := t.Context()
		r.template(alias("base"))
		r.addVolume("data")
		r.addVolume("detached")
		must(t, r.api.DeleteSandbox(ctx, r.mountOn(h, "detached")))
		timed := r.live(func(q *client.SandboxCreateRequest) { q.E2B = &client.E2BOptions{} })
		starting, rolling, moved, ended, unwanted := r.mountOn(h, "data"), r.live(), r.live(), r.live(), r.live()
		snapshot := r.snapshot(rolling).SnapshotID
		must(t, errors.Join(r.pause(moved), r.resume(moved)))

		// The backup shows work in progress, and deadlines that have passed since.
		h.hush()
		r.crash()
		r.rewindHost(h.id)
		r.execSQL(`UPDATE host SET heard_us = heard_us - 5000000`)
		r.execSQL(`UPDATE sandbox SET expires_us = 1 WHERE id = '` + timed + `'`)
		r.execSQL(`UPDATE sandbox SET state = 'starting', expires_us = 1 WHERE id = '` + starting + `'`)
		r.execSQL(`UPDATE sandbox SET state = 'terminated' WHERE id = '` + ended + `'`)
		r.execSQL(`UPDATE volume SET state = 'creating'`)
		r.execSQL(`UPDATE snapshot SET expires_us = 1`)
		r.update(func(ctx context.Context, tx *store.Tx) error {
			f, hostErr := hostRow(ctx, tx, h.id)
			f.Settings.Drain = host.Drain{RequestedAt: tx.Now, Force: true}
			s, sandboxErr := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(rolling))
			s.Lifecycle.Generation, s.Lifecycle.Pending.Snapshot = 2, sandbox.SnapshotID(snapshot)
			_, err := sandboxdb.MoveSandbox(ctx, tx, s, sandbox.OnRollbackRequested)
			return errors.Join(hostErr, sandboxErr, err, sandboxdb.PutHostSettings(ctx, tx, f),
				lifecycle.EnqueueRemoval(ctx, tx, lifecycle.Removal{SandboxID: sandbox.ID(moved), HostID: h.id, Reason: "bounced"}, 0))
		})
		r.execSQL(`UPDATE sandbox SET changed_us = 1 WHERE state <> 'terminated'`)
		holds := func(when string, sandboxes, snapshots int) {
			t.Helper()
			h.awaitSweeps()
			if len(h.live()) != sandboxes || len(h.snapshots()) != snapshots || len(h.storedVolumes()) != 2 || h.called("rollback") > 0 {
				t.Fatalf("%s, the host has %v, %v and %v, after %d rollbacks", when, h.live(), h.snapshots(), h.storedVolumes(), h.called("rollback"))
			}
		}
		r.start()
		holds("before its first heartbeat", 6, 1)
		h.speak()
		r.stands(rolling, "RUNNING")
		r.stands(starting, "TERMINATED")
		holds("during the suspension", 6, 1)
		must(t, r.api.DeleteSandbox(ctx, unwanted))
		_, err := r.api.DrainHost(ctx, string(h.id), client.HostDrainRequest{Force: true})
		refused(t, err, fault.DeletionSuspended)

		r.endSuspension()
		testkit.Eventually(t, "the recorded deletions", func() bool { return len(h.snapshots()) == 0 && !slices.Contains(h.live(), ended) })
		holds("after the recovery", 4, 0)
		_, err = r.api.RecoverQuarantined(ctx, string(h.id), starting)
		must(t, err)
		r.execSQL(`UPDATE sandbox SET expires_us = 1, timeout_us = 1 WHERE id = '` + timed + `'`)
		r.stands(timed, "TERMINATED")
		for subject, reason := range map[string]string{timed: "timeout", snapshot: "expired"} {
			if all := r.audited(subject); !slices.ContainsFunc(all, func(e client.AuditEntry) bool { return e.Actor == "master" && e.Detail["reason"] == reason }) {
				t.Errorf("the audit log of %s: %+v", subject, all)
			}
		}
	})
}

func TestALostSnapshotThatTurnsUpOutlivesItsRow(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	id := r.snapshot(r.live()).SnapshotID
	r.execSQL(`UPDATE snapshot SET state = 'failed', changed_us = 1, error = CAST('` + sandbox.ReasonLost + `' AS BLOB)`)
	testkit.Eventually(t, "the row expires", func() bool {
		_, err := r.api.GetSnapshot(t.Context(), id)
		return errors.Is(err, fault.SnapshotNotFound)
	})
	h.awaitSweeps()
	_, err := r.api.RecoverQuarantined(t.Context(), string(h.id), id)
	must(t, err)
}

// Only a heartbeat shows that the database is older than a host. If the recovery ended before that heartbeat, deletions
// would be suspended again a moment later.
func TestRecoveryWaitsForTheHeartbeatsOfHostsThatRespond(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, h := withMachine(t, dsn, "a/1")
		h.hush()
		r.rewindHost(h.id)
		var resp client.RecoverResponse
		done := make(chan error, 1)
		go func() {
			var err error
			resp, err = r.api.Recover(t.Context(), client.RecoverRequest{})
			done <- err
		}()
		h.awaitSweeps()
		h.speak()
		must(t, <-done)
		if len(resp.Ended) != 1 || resp.Ended[0].Location != installdb.Host(h.id) || len(resp.Warnings) > 0 {
			t.Fatalf("the recovery ended %v, with the warnings %q", resp.Ended, resp.Warnings)
		}
	})
}

func TestRecoveryNamesAHostThatSendsNoHeartbeat(t *testing.T) {
	t.Parallel()
	r, h := withMachine(t, sqlite(t), "a/1")
	r.crash()
	r.cfg.Master.HostStaleAfter = 3 * time.Second
	r.start()
	h.once(t.Context(), new(true)) // However long the start took, the host is not stale when the recovery begins.
	h.hush()
	resp, err := r.api.Recover(t.Context(), client.RecoverRequest{})
	must(t, err)
	if len(resp.Warnings) != 1 || !strings.Contains(resp.Warnings[0], "host "+string(h.id)+" sends no heartbeats") {
		t.Fatalf("the warnings are %q", resp.Warnings)
	}
}

// rewindHost gives a host the counter of an early backup.
func (r *rig) rewindHost(id host.ID) {
	r.update(func(ctx context.Context, tx *store.Tx) error {
		return tx.ExecAll(ctx, 1, `UPDATE installation_location SET counter = 1 WHERE name = ?`, []byte(installdb.Host(id)))
	})
}
