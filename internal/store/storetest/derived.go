package storetest

import (
	"context"
	"errors"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// oldRowsKeepTheirMeaning writes sandboxes as 0.4.0 did, and repeats the migration that derives their causes.
func oldRowsKeepTheirMeaning(t *testing.T, fresh Fresh) {
	type meaning = sandbox.Transition
	const crashed = sandbox.ExitCrashed + "; its files are those of its last autosave"
	rows := []struct {
		state         sandbox.State
		reason, marks string
		want          meaning
	}{
		{sandbox.Running, "", "", meaning{}},
		{sandbox.Terminated, "request", "", meaning{Cause: sandbox.CauseRequest}},
		{sandbox.Terminating, "timeout", "", meaning{Cause: sandbox.CauseTimeout}},
		{sandbox.Terminated, "timeout: last pause failed: x", `{"tries":2}`, meaning{Cause: sandbox.CauseTimeout, Failures: 2}},
		{sandbox.Terminated, "drained", "{}", meaning{Cause: sandbox.CauseDrain}},
		{sandbox.Terminated, sandbox.ReasonHostRemoved, "", meaning{Cause: sandbox.CauseLost}},
		{sandbox.Terminated, sandbox.ReasonAbandoned, "", meaning{Cause: sandbox.CauseFailed}},
		{sandbox.Terminated, "failed: \xff", "", meaning{Cause: sandbox.CauseFailed}},
		{sandbox.Terminated, "exited: 1", "", meaning{Cause: sandbox.CauseHost}},
		{sandbox.Terminated, "", "", meaning{Cause: sandbox.CauseHost}},
		{sandbox.Terminated, "timeout", `{"cause":"request"}`, meaning{Cause: sandbox.CauseRequest}},
		{sandbox.Pausing, "", `{"timeout":true,"by_host":true}`, meaning{Cause: sandbox.CauseHost}},
		{sandbox.Pausing, "", `{"timeout":true}`, meaning{Cause: sandbox.CauseTimeout}},
		{sandbox.Paused, "", `{"move":{"from":"a"}}`, meaning{Cause: sandbox.CauseDrain, Move: sandbox.Move{From: "a"}}},
		{sandbox.Paused, "idle", `{"idle":true}`, meaning{Cause: sandbox.CauseIdle, Idle: true}},
		{sandbox.Paused, crashed, "", meaning{Cause: sandbox.CauseRequest, Loss: sandbox.LossCrash}},
		{sandbox.Paused, sandbox.DamagePrefix + "/a", "", meaning{Cause: sandbox.CauseRequest, Loss: sandbox.LossSalvaged}},
		{sandbox.Paused, "last resume failed: memory_image_damaged", "", meaning{Cause: sandbox.CauseRequest, Loss: sandbox.LossDamage}},
	}
	dsn := fresh(t)
	s := open(t, dsn)
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		for n, row := range rows {
			added, errAdd := sandboxes.add(ctx, tx, n)
			_, err := tx.Exec(ctx, `UPDATE sandbox SET host_id = ?, state = ?, reason = ?, wish = ? WHERE id = ?`,
				[]byte("a"), string(row.state), []byte(row.reason), []byte(row.marks), string(added.ID))
			if err := errors.Join(errAdd, err); err != nil {
				return err
			}
		}
		return nil
	})
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		_, err := tx.Exec(ctx, `DELETE FROM goose_db_version WHERE version_id >= 48`)
		return errors.Join(err, DropColumnsAfter(ctx, s, tx, 47))
	})
	if err := reopen(t, dsn, true); err != nil {
		t.Fatal(err)
	}
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		for n, row := range rows {
			got, err := sandboxdb.GetSandbox(ctx, tx, testSandbox(n).ID)
			if err != nil || got.Lifecycle.Pending != row.want {
				t.Errorf("%s with reason %q and marks %s: got %+v, %v; want %+v", row.state, row.reason, row.marks, got.Lifecycle.Pending, err, row.want)
			}
		}
		return nil
	})
}
