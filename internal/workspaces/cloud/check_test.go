package cloud_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// checkedRun is a run with a check, whose delivery has uploaded its objects.
type checkedRun struct {
	*testRun
	begin cloud.BeginCheck
	end   cloud.TakeOverNodeEvent
}

func (r rig) checkedRun(reason ws.Reason) checkedRun {
	j := r.standalone(task(func(c *cloud.StartRun) { c.CheckOptions.Command = "make test" })).provision().start()
	do(r, failure(j.session, ws.AgentSessionEnded, reason))
	e := do(r, r.work())
	end := r.upload(terminal(e))
	return checkedRun{j, cloud.BeginCheck{Execution: e.ID, Declaration: *end.Result.Revision}, end}
}

func (j checkedRun) report(result ws.CheckResult) {
	do(j.rig, cloud.FinishCheck{Execution: j.begin.Execution, CheckResult: result})
}

func (j checkedRun) expectNotRun(status, reason string) {
	j.Helper()
	result := j.run().CheckResult
	j.equal(values{j.states(), result.State, strings.Contains(result.Output, reason)}, values{values{"releasing", status, "saved"}, "not_run", true})
}

func TestCheckStartsOnceTheRevisionIsSaved(t *testing.T) {
	onSQLite(t, func(r rig) {
		r.withAddedAgent()
		j := r.checkedRun(ws.UserEnded)
		callFails(r, fault.DispatchConflict, cloud.BeginCheck{Execution: j.session.ID})
		r.equal(do(r, modified(j.begin, func(c *cloud.BeginCheck) { c.Bundle.Size++ })), false)
		r.equal(values{do(r, j.begin), do(r, j.begin), j.states()}, values{true, true, values{"delivering", "running", "saved"}})
		saved := j.run().Delivery.Revision.ID

		do(r, cloud.FinishCheck{Execution: j.session.ID, CheckResult: ws.CheckResult{State: ws.CheckPassed}})
		j.report(ws.CheckResult{State: ws.CheckFailed, ExitCode: 2, Output: strings.Repeat("x", 1<<20) + "end"})
		j.report(ws.CheckResult{State: ws.CheckPassed})
		do(r, j.end)
		run, entries := j.run(), j.thread().Entries
		r.equal(values{run.CheckResult.State, len(run.CheckResult.Output), run.Delivery.Revision.ID, run.Status()}, values{"failed", 8 << 10, saved, "completed"})
		r.equal(values{len(entries), entries[1].Kind}, values{2, "check"})
		j.expectReleased()
	})
}

func TestCheckWithoutResultDidNotRun(t *testing.T) {
	onSQLite(t, func(r rig) {
		r.withAddedAgent()
		j := r.checkedRun(ws.UserEnded) // an older Node knows no check
		do(r, j.end)
		j.expectNotRun("completed", "too old")
		j.expectReleased()

		j = r.checkedRun(ws.UserEnded) // it cannot pass before it has begun
		j.report(ws.CheckResult{State: ws.CheckPassed})
		do(r, j.end)
		j.expectNotRun("completed", "invalid result")
		j.expectReleased()

		j = r.checkedRun(ws.AgentFailed)
		r.equal(do(r, j.begin), false)
		do(r, j.end)
		j.expectNotRun("failed", "did not complete")
		j.expectReleased()

		j = r.checkedRun(ws.UserEnded) // a cancel that prevents the check must not complete, and so publish, the run
		request(r, cloud.CancelRun{Run: j.runID})
		r.equal(do(r, j.begin), false)
		do(r, j.end)
		j.expectNotRun("cancelled", "cancelled")
		j.expectReleased()

		for reason, interrupt := range map[string]func(){
			"lost":      func() { do(r, j.loss()) },
			"cancelled": func() { request(r, cloud.CancelRun{Run: j.runID}) },
		} {
			j = r.checkedRun(ws.UserEnded)
			do(r, j.begin)
			interrupt()
			j.report(ws.CheckResult{State: ws.CheckPassed})
			j.expectNotRun(map[string]string{"lost": "completed", "cancelled": "cancelled"}[reason], reason)
			r.equal(j.run().Explanation(), nil)
			do(r, r.confirmation())
			j.expectReleased()
		}
	})
}
