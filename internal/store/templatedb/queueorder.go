package templatedb

import (
	"cmp"
	"context"
	"slices"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// queueOrder is the order in which the queued jobs will start: by priority, then by their tenants' turns, then by age.
type queueOrder struct {
	turns  map[string]int
	lines  map[queueLine][]queuedJob // oldest first
	length int
}

type queueLine struct {
	priority int
	tenant   string
}

type queuedJob struct {
	createdUS int64
	id        template.JobID
}

func (a queuedJob) compare(b queuedJob) int {
	return cmp.Or(cmp.Compare(a.createdUS, b.createdUS), cmp.Compare(a.id, b.id))
}

func readQueueOrder(ctx context.Context, tx *store.Tx) (o queueOrder, rows int, _ error) {
	turns, err := Turns(ctx, tx)
	if err != nil {
		return o, 0, err
	}
	o.turns, o.lines = map[string]int{}, map[queueLine][]queuedJob{}
	for i, tenant := range turns {
		o.turns[tenant] = i - len(turns) // a tenant that is missing comes last
	}
	_, err = store.Collect(ctx, tx, func(r store.Scanner) (none struct{}, err error) {
		var l queueLine
		var j queuedJob
		err = r.Scan(&l.priority, &l.tenant, &j.createdUS, &j.id)
		o.lines[l], o.length = append(o.lines[l], j), o.length+1
		return none, err
	}, `SELECT priority, tenant, created_us, id FROM job WHERE `+queued)
	for _, line := range o.lines {
		slices.SortFunc(line, queuedJob.compare)
	}
	return o, o.length, err
}

// QueuePosition returns the position of a queued job, 1 for the next one, and the length of the queue. Those of a
// long queue may be a second or more out of date; see store.Recent.
func QueuePosition(ctx context.Context, tx *store.Tx, j template.Job) (position, length int, _ error) {
	type key struct{}
	o, err := store.Recent(tx, key{}, func() (queueOrder, int, error) { return readQueueOrder(ctx, tx) })
	if err != nil {
		return 0, 0, err
	}
	own, known := slices.BinarySearchFunc(o.lines[queueLine{j.Priority, j.Tenant}], queuedJob{j.CreatedAt.UnixMicro(), j.ID}, queuedJob.compare)
	position, length = own+1, o.length
	if !known {
		length++
	}
	for l, jobs := range o.lines {
		// Every other tenant starts a job for each earlier one of j's tenant, and one more if its turn is first.
		switch {
		case l.priority > j.Priority:
			position += len(jobs)
		case l.priority < j.Priority, l.tenant == j.Tenant:
		case o.turns[l.tenant] < o.turns[j.Tenant]:
			position += min(len(jobs), own+1)
		default:
			position += min(len(jobs), own)
		}
	}
	return position, length, nil
}
