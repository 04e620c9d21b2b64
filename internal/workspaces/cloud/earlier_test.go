package cloud_test

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

func TestResumedSessionReadsTheHistoriesBeforeIt(t *testing.T) {
	onSQLite(t, func(r rig) {
		r.withAddedAgent()
		f := r.withDirectory()
		resume := func(j *testRun) *testRun {
			return r.standalone(task(func(c *cloud.StartRun) { c.Resume = j.runID })).provision().start()
		}
		expect := func(j *testRun, histories ...string) {
			r.Helper()
			for i, key := range histories {
				r.equal(keys(do(r, cloud.GrantHistory{Execution: j.session.ID, Index: int64(i)})), values{key})
			}
			callFails(r, fault.NotFound, cloud.GrantHistory{Execution: j.session.ID, Index: int64(len(histories))})
		}
		first := r.standalone(aTask).provision().start()
		expect(first)
		bundle, history1 := f.deliver(first, true)
		second := resume(first)
		_, history2 := f.deliver(second, false)
		third := resume(second)
		expect(third, history2, history1)

		first.remove()
		second.remove()
		r.advanceClock(resumeWindow)
		f.collectAndExpect("revisions", bundle, history2)
		expect(third, history2)
		request(r, cloud.CancelRun{Run: third.runID, Force: true})
		f.collectAndExpect("revisions", bundle)
	})
}

func TestSkippedConversationIsReportedOnce(t *testing.T) {
	onSQLite(t, func(r rig) {
		r.withAddedAgent()
		first := r.standalone(aTask).provision().start()
		first.endWithChanges(ws.UserEnded)
		j := r.standalone(task(func(c *cloud.StartRun) { c.Resume = first.runID })).provision().start()
		for range 2 {
			do(r, cloud.SkipEarlier{Execution: j.session.ID})
		}
		entries := j.thread().Entries
		r.equal(len(entries), 2)
		r.equal(values{entries[1].Kind, json.Valid(entries[1].Record), bytes.Contains(entries[1].Record, []byte("without the earlier conversation"))}, values{"update", true, true})
		j.endWithChanges(ws.UserEnded)
		r.equal(j.run().Status(), "completed")
	})
}
