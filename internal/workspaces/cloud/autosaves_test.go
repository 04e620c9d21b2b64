package cloud_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// uploadAutosave begins an autosave and stores its objects. It returns their keys, and the call that finishes it.
func (f files) uploadAutosave(j *testRun) (cloud.FinishAutosave, []string) {
	a := do(f.rig, cloud.BeginAutosave{Execution: j.session.ID})
	upload := func(key string) ws.StoredObject {
		o := ws.StoredObject{Key: key, Size: 1, SHA256: digestOf("x")}
		do(f.rig, cloud.GrantAutosave{Execution: j.session.ID, Object: o})
		f.put(key)
		f.objects.has = append(f.objects.has, o)
		return o
	}
	work := &ws.Declaration{FinalCommit: finalCommit, Bundle: upload(a.BundleKey), History: upload(a.HistoryKey)}
	return cloud.FinishAutosave{Execution: j.session.ID, AutosaveResult: ws.AutosaveResult{Number: a.Number, Work: work}}, []string{a.BundleKey, a.HistoryKey}
}

func (f files) autosave(j *testRun) (keys []string) {
	finish, keys := f.uploadAutosave(j)
	do(f.rig, finish)
	do(f.rig, finish)
	return keys
}

func TestOnlyTheLatestAutosaveIsKept(t *testing.T) {
	scenario(t, func(r rig) {
		f, j := r.withDirectory(), r.withAgent().running()
		holds := func(keys ...string) {
			r.Helper()
			f.expectObjects("revisions", keys...)
			r.equal(r.queryInt(fmt.Sprintf(`SELECT SUM(size_bytes) FROM stored_object WHERE tenant_id = '%s'`, r.caller.Tenant)), len(keys))
		}
		f.autosave(j)
		abandoned, _ := f.uploadAutosave(j)
		keys := f.autosave(j)
		holds(keys...)
		first := j.run().Autosaves.Latest.AutosavedAt

		r.advanceClock(time.Second)
		next, _ := f.uploadAutosave(j)
		callFails(r, fault.StateConflict, abandoned)
		callFails(r, fault.StateConflict, cloud.GrantAutosave{Execution: j.session.ID, Object: abandoned.Work.Bundle})
		next.Work.Bundle.Size++
		callFails(r, fault.ResultConflict, next)
		next.Failure = "no\x1broom"
		do(r, next)
		holds(keys...)
		r.equal(values{j.run().Autosaves.Failure, j.run().Autosaves.Latest.AutosavedAt.Equal(first)}, values{"no room", true})

		next.AutosaveResult = ws.AutosaveResult{Number: do(r, cloud.BeginAutosave{Execution: j.session.ID}).Number}
		do(r, next)
		r.equal(values{j.run().Autosaves.Failure, j.run().Autosaves.Latest.AutosavedAt.After(first)}, values{"", true})
		f.collectAndExpect("revisions", keys...)
		holds(f.deliver(j, true))
	})
}

func TestRunThatCannotDeliverEndsWithItsAutosave(t *testing.T) {
	onSQLite(t, func(r rig) {
		f, p := r.withDirectory(), r.withAgent()
		j := p.running()
		keys := f.autosave(j)
		unfinished, _ := f.uploadAutosave(j)
		j.delivering()
		do(r, j.loss())
		callFails(r, fault.ExecutionClosed, unfinished)
		r.equal(j.states(), values{"releasing", "failed", "failed"})
		r.equal(strings.Contains(j.run().Explanation().Message, "autosave with the work as of"), true)
		do(r, r.confirmation())
		j.expectReleased()

		resumed := j.submit(j.resumption()).provision().start()
		r.equal(resumed.run().Prior.Bundle.Key, keys[0])
		f.autosave(resumed)
		request(r, cloud.CancelRun{Run: resumed.runID, Force: true})
		r.equal(resumed.run().Delivery.Revision == nil, true)
		f.collectAndExpect("revisions", keys...)
	})
}
