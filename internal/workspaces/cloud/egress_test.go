package cloud_test

import (
	"fmt"
	"testing"

	"github.com/paddock-dev/paddock/client"
)

func TestEgressLogIsMergedBoundedAndDeletedWithItsRun(t *testing.T) {
	onSQLite(t, func(r rig) {
		f, j := r.withDirectory(), r.withAgent().running()
		record := func(entries ...client.EgressEntry) client.EgressLog {
			r.ok(r.cloud.RecordEgress(r.Context(), r.from, j.id, client.EgressLog{Entries: entries}))
			log, err := r.cloud.RunEgress(r.Context(), r.caller, j.runID)
			r.ok(err)
			return log
		}
		blocked := func(name, firstAt string, count int64) client.EgressEntry {
			return client.EgressEntry{Name: name, Verdict: client.EgressBlocked, AllowOut: name, FirstAt: firstAt, Count: count}
		}
		record(blocked("a.example", "1", 1))
		want := []client.EgressEntry{blocked("a.example", "1", 2), blocked("not a name", "1", 1), blocked("a.example", "2", 1)}
		r.equal(record(want[:2]...).Entries, want[:2])
		r.equal(record(want[2]).Entries, want)
		r.equal(j.run().Egress.Blocked, []string{"a.example"})

		var many []client.EgressEntry
		for i := range 1000 {
			many = append(many, blocked(fmt.Sprint(i, ".example"), "3", 1))
		}
		log := record(many...)
		r.equal(values{len(log.Entries), log.Dropped, len(j.run().Egress.Blocked)}, values{1000, 3, 10})
		bundle, history := f.deliver(j, true)
		f.collectAndExpect("revisions", bundle, history, j.run().Egress.Key)
		j.remove()
		f.advanceClock(resumeWindow)
		f.collectAndExpect("revisions")
	})
}
