package cloud

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	// publicationDue is the topic of every run whose publication may be claimed.
	publicationDue workspace.RunID = "publication"

	summaryEntries = 2000 // at the end of a thread, which are searched for the agent's last message
	maxSummary     = 64 << 10
)

// PublishJob is a claimed attempt to publish a run.
type PublishJob struct {
	Run     *workspace.Run
	Earlier workspace.Lineage
}

// PushTarget is a repository, with the credential that may push to it.
type PushTarget struct {
	URL, Forge, Username string
	Password             config.Secret
	AppID                string // of a GitHub App, whose private key is then in Password
}

// WatchPublications returns a channel that receives a value when this process makes a publication due.
func (s *Store) WatchPublications() (due <-chan struct{}, stop func()) {
	return s.wakers.Subscribe(publicationDue)
}

// ClaimTTL is how long a claim of a publication lasts without a renewal.
func (s *Store) ClaimTTL() time.Duration { return cmp.Or(s.LeaseTTL, DefaultLeaseTTL) }

// changeRun applies change to a run under its Workspace's lock.
func (s *Store) changeRun(ctx context.Context, id workspace.RunID, change func(context.Context, *txn, *workspace.Aggregate) error) error {
	return s.transact(ctx, true, func(ctx context.Context, t *txn) error {
		a, _, err := lockOwned(ctx, t, workspacedb.Runs, id)
		if err == nil {
			err = change(ctx, t, a)
		}
		if err != nil {
			return err
		}
		return t.flush(ctx, nil)
	})
}

// ClaimPublication claims a due publication of any tenant but the busy ones. It returns nil if there is none.
func (s *Store) ClaimPublication(ctx context.Context, busy []workspace.TenantID) (job *PublishJob, failed error) {
	var due []workspace.RunID
	err := s.transact(ctx, false, func(ctx context.Context, t *txn) (err error) {
		due, err = t.u.SettledAndDue(ctx, busy)
		return err
	})
	for _, id := range due {
		err := s.changeRun(ctx, id, func(ctx context.Context, t *txn, a *workspace.Aggregate) error {
			if job = nil; !a.Run.Publication.IsDue(t.Now) {
				return nil
			}
			earlier, err := t.lineage(ctx, a.Run)
			if err == nil && a.ClaimPublication(earlier, s.ClaimTTL()) {
				job = &PublishJob{a.Run, earlier}
			}
			return err
		})
		if err == nil && job != nil {
			return job, nil
		}
		failed = cmp.Or(failed, err)
	}
	return nil, cmp.Or(err, failed)
}

// RenewPublication extends a job's claim.
func (s *Store) RenewPublication(ctx context.Context, job *PublishJob) error {
	return s.changeRun(ctx, job.Run.ID, func(_ context.Context, _ *txn, a *workspace.Aggregate) error {
		return a.RenewPublication(job.Run.Publication.Claim, s.ClaimTTL())
	})
}

// BeginPush records that a job is about to move its branch; see workspace.Aggregate.BeginPush.
func (s *Store) BeginPush(ctx context.Context, job *PublishJob, keep string) error {
	return s.changeRun(ctx, job.Run.ID, func(_ context.Context, _ *txn, a *workspace.Aggregate) error {
		return a.BeginPush(job.Run.Publication.Claim, s.ClaimTTL(), keep)
	})
}

// EndPublication records a job's result, unless its claim has passed to another.
func (s *Store) EndPublication(ctx context.Context, job *PublishJob, pr workspace.PullRequest, failure error) error {
	return s.changeRun(ctx, job.Run.ID, func(_ context.Context, _ *txn, a *workspace.Aggregate) error {
		return a.EndPublication(job.Run.Publication.Claim, pr, failure, forge.RetryAfter(failure))
	})
}

// PushTarget returns a job's repository and credential, if the credential still allows pushing.
func (s *Store) PushTarget(ctx context.Context, job *PublishJob) (target PushTarget, _ error) {
	err := s.transact(ctx, false, func(ctx context.Context, t *txn) error {
		project, err := workspacedb.Projects.Get(ctx, t.u, job.Run.Project)
		if err != nil {
			return err
		}
		c, err := t.pushCredential(ctx, job.Run.Tenant, job.Run.Publication.Credential, "", project.Repository)
		if err != nil {
			return err
		}
		target = PushTarget{URL: project.Repository, Forge: c.Forge, Username: c.Username, AppID: c.AppID}
		target.Password, err = t.openSecret(ctx, c.Password, credentialPurpose(c))
		return err
	})
	return target, err
}

// Activity is what a run and the runs before it did. Its text is untrusted.
type Activity struct {
	Prompts []string // the first of each run that is not deleted, oldest first
	Summary string   // the agent's last message
	Usage   workspace.Usage
	Hosts   []string // that the sandboxes reached, sorted
}

// Activity returns the activity behind a job's Revision.
func (s *Store) Activity(ctx context.Context, job *PublishJob) (all Activity, _ error) {
	for _, r := range slices.Backward(append(workspace.Lineage{job.Run}, job.Earlier...)) {
		all.Usage.InputTokens += r.Usage.InputTokens
		all.Usage.OutputTokens += r.Usage.OutputTokens
		all.Usage.EstimatedTokens += r.Usage.EstimatedTokens
		log, err := s.readEgress(ctx, r)
		if err != nil && !errors.Is(err, fault.NotFound) {
			return all, err
		}
		for _, e := range log.Entries {
			if e.Verdict == client.EgressAllowed && e.Port != 0 {
				all.Hosts = append(all.Hosts, e.Name)
			}
		}
		slices.Sort(all.Hosts)
		if all.Hosts = slices.Compact(all.Hosts); r.Deleted {
			continue
		}
		first, err := s.entries(ctx, r, 0, 1)
		if err != nil {
			return all, err
		} else if len(first) > 0 {
			all.Prompts = append(all.Prompts, fault.Clip(strings.Join(first[0].Content, "\n"), maxSummary))
		}
	}
	var err error
	all.Summary, err = s.lastMessage(ctx, job.Run)
	return all, err
}

func (s *Store) entries(ctx context.Context, r *workspace.Run, after int64, limit int) (page []*workspace.Entry, _ error) {
	err := s.transact(ctx, false, func(ctx context.Context, t *txn) (err error) {
		page, err = t.u.Entries(ctx, r, after, limit)
		return err
	})
	return page, err
}

// lastMessage returns the agent's last text that no tool call or user message interrupts.
func (s *Store) lastMessage(ctx context.Context, r *workspace.Run) (string, error) {
	var text []byte
	interrupted := false
	for after := max(0, r.Thread.Length-summaryEntries); after < r.Thread.Length; {
		page, err := s.entries(ctx, r, after, MaxUserPage)
		if err != nil || len(page) == 0 {
			return string(text), err
		}
		for _, e := range page {
			var record struct {
				Update struct {
					Kind    string `json:"sessionUpdate"`
					Content struct{ Text string }
				}
			}
			_ = json.Unmarshal(e.Record, &record) // agents differ; a field of another type stays empty
			switch after = e.Seq; record.Update.Kind {
			case "tool_call", "user_message_chunk":
				interrupted = true
			case "agent_message_chunk":
				if interrupted {
					text, interrupted = nil, false
				}
				if len(text) < maxSummary {
					text = append(text, record.Update.Content.Text...)
				}
			}
		}
	}
	return string(text), nil
}
