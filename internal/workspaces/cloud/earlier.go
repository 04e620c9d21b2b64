package cloud

import (
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// maxAncestors bounds the search along a chain of resumed runs. Usually the first history has the whole
// conversation; one that an earlier release wrote has only its own part.
const maxAncestors = 32

// describeEarlier lets r give its agent the conversation of prior, the run that it resumes, or nil.
func (t *txn) describeEarlier(ctx context.Context, r, prior *workspace.Run) error {
	if prior == nil || r.Options.NoConversation {
		return nil
	}
	first, err := t.u.Entries(ctx, prior, 0, 1)
	if len(first) > 0 {
		r.Earlier = workspace.NewEarlier(prior, first[0].Content)
	}
	return err
}

// GrantHistory lets a pending session read the history of a run before it. Index 0 is the run that it
// resumes, and higher ones are the ancestors of that run that are not deleted. Beyond the last, the call
// fails with fault.NotFound.
type GrantHistory struct {
	Execution workspace.ExecutionID
	Index     int64
}

func (GrantHistory) class() class { return classRead }

func (c GrantHistory) run(ctx context.Context, t *txn) (Grants, error) {
	r, err := GetSessionRun{c.Execution}.run(ctx, t)
	if err != nil {
		return Grants{}, err
	}
	left, retained := c.Index, r.Earlier.HistoryKey
	for step := 0; step < maxAncestors && retained != "" && r.Resumes != "" && !r.Options.NoConversation; step++ {
		if r, err = workspacedb.Runs.Get(ctx, t.u, r.Resumes); err != nil {
			return Grants{}, err
		}
		if v := r.Delivery.Revision; v != nil && (!r.Deleted || v.History.Key == retained) {
			if left == 0 {
				return Grants{download: v.History}, nil
			}
			left--
		}
	}
	return Grants{}, fault.New(fault.NotFound, "earlier history %d of session %q", c.Index, c.Execution)
}

// SkipEarlier warns that a session starts without the earlier conversation; see workspace.Aggregate.SkipEarlier.
type SkipEarlier struct{ Execution workspace.ExecutionID }

func (SkipEarlier) class() class { return classWrite }

func (c SkipEarlier) run(ctx context.Context, t *txn) (None, error) {
	a, e, err := lockOwned(ctx, t, workspacedb.Executions, c.Execution)
	if err != nil {
		return None{}, err
	}
	return None{}, a.SkipEarlier(e)
}
