package cloud_test

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

var aPublishedTask = task(func(c *cloud.StartRun) { c.Publish = &ws.PublishOptions{} })

func (r rig) withPushCredential() {
	r.withAddedAgent()
	u, err := url.Parse(repository)
	r.ok(err)
	request(r, cloud.PutCredential{Name: "forge", Host: u.Host, Password: "token", Forge: "gitea", AllowPush: true})
}

func (r rig) claimPublication() *cloud.PublishJob {
	r.Helper()
	job, err := r.cloud.ClaimPublication(r.Context(), nil)
	r.ok(err)
	return job
}

func TestPublicationHasOneClaimAndBoundedAttempts(t *testing.T) {
	scenario(t, func(r rig) {
		r.withPushCredential()
		j := r.standalone(aPublishedTask).provision().start()
		r.equal(r.claimPublication(), nil)
		j.endWithChanges(ws.UserEnded)
		busy, err := r.cloud.ClaimPublication(r.Context(), []ws.TenantID{r.caller.Tenant})
		r.equal(values{busy, err}, values{nil, nil})
		var claims atomic.Int32
		var first *cloud.PublishJob
		race(4, func(int) error {
			job, err := r.cloud.ClaimPublication(r.Context(), nil)
			if job != nil && claims.Add(1) == 1 {
				first = job
			}
			return err
		})
		r.equal(claims.Load(), 1)

		// Each process that claims it dies.
		for range 3 {
			r.advanceClock(r.cloud.ClaimTTL())
			r.sweep()
			r.equal(r.claimPublication().Run.ID, j.runID)
		}
		r.fails(r.cloud.EndPublication(r.Context(), first, ws.PullRequest{Number: 1}, nil), fault.StateConflict)
		r.advanceClock(r.cloud.ClaimTTL())
		r.equal(values{r.claimPublication(), j.run().Publication.State, j.run().NextTick().IsZero()}, values{nil, "failed", true})

		request(r, cloud.PublishRun{Run: j.runID})
		r.ok(r.cloud.EndPublication(r.Context(), r.claimPublication(), ws.PullRequest{}, fault.New(fault.ForgeUnavailable, "HTTP 502")))
		r.equal(values{r.claimPublication(), j.run().Publication.State}, values{nil, "pending"})
		r.advanceClock(time.Minute)
		r.ok(r.cloud.EndPublication(r.Context(), r.claimPublication(), ws.PullRequest{Number: 7}, nil))
		again := request(r, cloud.PublishRun{Run: j.runID, NewBranch: true}).Publication
		r.equal(values{again.State, again.Number, r.claimPublication()}, values{"published", 7, nil})
	})
}

func TestPublicationWaitsOutOutagesAndRateLimits(t *testing.T) {
	onSQLite(t, func(r rig) {
		r.withPushCredential()
		j := r.standalone(aPublishedTask).provision().start()
		j.endWithChanges(ws.UserEnded)
		// waited returns how long a failure is retried, to within a step for each attempt.
		waited := func(failure error, step time.Duration) (total time.Duration) {
			request(r, cloud.PublishRun{Run: j.runID})
			for ; j.run().Publication.Pending(); total += step {
				if job := r.claimPublication(); job != nil {
					r.ok(r.cloud.EndPublication(r.Context(), job, ws.PullRequest{}, failure))
				}
				p := j.run().Publication
				r.equal(values{cmp.Or(p.Waiting, p.Error).Code, p.Waiting != nil}, values{fault.Of(failure).Name, p.Pending()})
				r.advanceClock(step)
			}
			return total - step
		}
		limit := func(seconds string) error {
			return forge.RateLimited("HTTP 429", map[string][]string{"Retry-After": {seconds}})
		}
		r.equal(waited(fault.New(fault.ForgeUnavailable, "HTTP 502"), 30*time.Second), 13*30*time.Second)
		r.equal(waited(limit("3500"), 30*time.Minute), 5*time.Hour)
		r.equal(waited(limit("7200"), time.Minute), time.Duration(0))
		r.equal(waited(fault.New(fault.ForgeRejected, "HTTP 422"), time.Minute), time.Duration(0))
	})
}

func TestPublishChoicesAreValidated(t *testing.T) {
	for name, valid := range map[string]bool{
		"fix/JIRA-12_é": true, "v1.2+x": true, "HEADER": true,
		"-f": false, "a b": false, "a'b": false, "a..b": false, "a//b": false, "a/": false, "a/.b": false, "a.lock/b": false, "a@{1}": false, "a\n": false,
		"refs/tags/v1": false, "HEAD": false, strings.Repeat("a", 40): false, strings.Repeat("x", 201): false,
	} {
		if err := (ws.PublishOptions{Branch: name}).Check(&ws.Run{}, nil); (err == nil) != valid {
			t.Errorf("branch %q: %v", name, err)
		}
	}
	for committer, valid := range map[string]bool{
		"Bot <bot@localhost>": true, "a[bot] <1+a[bot]@localhost>": true,
		"bot@localhost": false, "<bot@localhost>": false, "Bot <>": false, "Bot <a@b> c": false, "B\not <a@b>": false, "Bot <a@b><c@d>": false,
	} {
		var c ws.Credential
		if err := c.SetCommitter(committer); (err == nil) != valid || valid && c.Committer.Address() != committer {
			t.Errorf("committer %q: %v", committer, err)
		}
	}
}

func TestUnfinishedOrDeletedRunIsNotPublished(t *testing.T) {
	onSQLite(t, func(r rig) {
		r.withPushCredential()
		j := r.standalone(aPublishedTask).provision().start()
		j.endWithChanges(ws.AgentFailed)
		r.equal(values{r.claimPublication(), j.run().Publication.Error.Code}, values{nil, "state_conflict"})
		request(r, cloud.PublishRun{Run: j.runID})
		j.remove()
		r.equal(values{r.claimPublication(), j.run().Publication.Error.Code}, values{nil, "cancelled"})
	})
}

func TestResumedRunIsPublishedAfterTheRunBeforeIt(t *testing.T) {
	onSQLite(t, func(r rig) {
		r.withPushCredential()
		chunk := func(kind, text string) string {
			return fmt.Sprintf(`{"type":"update","update":{"sessionUpdate":%q,"content":{"type":"text","text":%q}}}`, kind, text)
		}
		work := func(c cloud.StartRun, host string) *testRun {
			j := r.standalone(c).provision().start()
			j.emit(j.session.Input.Session.Turn.ID, chunk("agent_message_chunk", "Looking."), chunk("tool_call", ""),
				chunk("agent_message_chunk", "Fixed "), chunk("agent_thought_chunk", "hm"), chunk("agent_message_chunk", host))
			do(r, cloud.RecordModelUsage{Execution: j.session.ID, InputTokens: 10, OutputTokens: 1})
			r.ok(r.cloud.RecordEgress(r.Context(), r.from, j.id, client.EgressLog{Entries: []client.EgressEntry{
				{Name: host, Port: 443, Verdict: client.EgressAllowed},
				{Name: "blocked.example", Port: 443, Verdict: client.EgressBlocked},
				{Name: "only-resolved.example", Verdict: client.EgressAllowed},
			}}))
			j.endWithChanges(ws.UserEnded)
			return j
		}
		first := work(aPublishedTask, "b.example")
		earlier := r.claimPublication()
		second := work(cloud.StartRun{Task: ws.Task{Prompt: "test it"}, Resume: first.runID}, "a.example")
		r.equal(values{r.claimPublication(), second.run().Publication.Branch}, values{nil, first.run().Publication.Branch})
		r.ok(r.cloud.EndPublication(r.Context(), earlier, ws.PullRequest{Number: 1}, nil))
		r.advanceClock(time.Minute)
		job := r.claimPublication()
		activity, err := r.cloud.Activity(r.Context(), job)
		r.ok(err)
		r.equal(activity, cloud.Activity{
			Prompts: []string{"fix it", "test it"}, Summary: "Fixed a.example", Usage: ws.Usage{InputTokens: 20, OutputTokens: 2}, Hosts: []string{"a.example", "b.example"},
		})

		request(r, cloud.DeleteCredential{Name: "forge"})
		_, err = r.cloud.PushTarget(r.Context(), job)
		r.fails(err, fault.NotFound)
	})
}
