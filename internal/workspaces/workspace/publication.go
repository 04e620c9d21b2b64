package workspace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
)

const (
	// maxPublishAttempts bounds the attempts in a row that a crash ended.
	maxPublishAttempts = 4
	minPublishBackoff  = 2 * time.Second
	maxPublishBackoff  = 30 * time.Second
	// maxPublishRetries waits out five minutes of an outage, or of a forge's lag behind a push.
	maxPublishRetries = 13
	// maxPublishOutage ends the retries sooner if the attempts themselves are slow.
	maxPublishOutage = 10 * time.Minute
	// maxRateLimitWait covers GitHub's hourly limit. Such a wait counts as rateLimitRetries retries.
	maxRateLimitWait = 65 * time.Minute
	rateLimitRetries = 3
)

// PublicationState is the state of a run's publication.
type PublicationState string

// PublicationEvent triggers a transition of Publications.
type PublicationEvent string

// The states and events of Publications.
const (
	PublicationPending   PublicationState = "pending"
	PublicationPublished PublicationState = "published"
	PublicationFailed    PublicationState = "failed"

	OnPublicationSucceeded PublicationEvent = "succeeded"
	OnPublicationFailed    PublicationEvent = "attempts_ended"
	OnPublicationRepeated  PublicationEvent = "repeated"
)

// Publications is the state machine of pushing a run's Revision and opening its pull request.
var Publications = fsm.Must(fsm.Spec[PublicationState, PublicationEvent, fsm.None]{
	Name:    "publication",
	Initial: PublicationPending,
	States:  []PublicationState{PublicationPending, PublicationPublished, PublicationFailed},
	Final:   []PublicationState{PublicationPublished},
	Rules: []fsm.Rule[PublicationState, PublicationEvent]{
		{On: OnPublicationSucceeded, From: []PublicationState{PublicationPending}, To: PublicationPublished},
		{On: OnPublicationFailed, From: []PublicationState{PublicationPending}, To: PublicationFailed, Why: "the Revision stays"},
		{On: OnPublicationRepeated, From: []PublicationState{PublicationFailed}, To: PublicationPending, Why: "a user's request"},
	},
})

// Publication is the progress of publishing a run's Revision.
type Publication struct {
	State          PublicationState
	Branch         string // shared with the runs that this one resumes, once one of them has it
	Named          bool   `json:",omitzero"` // a user chose Branch, so it may be someone else's
	Credential     string
	AllowCIChanges bool
	// Due is when the next attempt may start, which for an attempt in progress is when its claim
	// expires. It is zero until the run has settled.
	Due      time.Time
	Claim    int // counts all attempts; only the latest may record a result
	Attempts int // since the latest request or retry
	Retries  int `json:",omitzero"` // of the latest request
	// FailingSince is when the current outage began. A rate limit is no outage.
	FailingSince time.Time `json:",omitzero"`
	// Waiting is why the latest attempt failed, if another follows.
	Waiting *Failure `json:",omitzero"`
	// Keep is the newest commit on the branch that someone else pushed. Every later push must contain it.
	Keep string
	// Pushed is set before an attempt moves the branch. Without it, a branch that is at the Revision's
	// commit was put there by someone else, as when the run only pulled a reviewer's commit.
	Pushed bool

	URL    string
	Number int64
	Commit string
	Error  *Failure `json:",omitzero"`
}

// Pending reports whether p, which may be nil, has no result yet.
func (p *Publication) Pending() bool { return p != nil && p.State == PublicationPending }

// IsDue reports whether an attempt at p, which may be nil, may start.
func (p *Publication) IsDue(now time.Time) bool {
	return p.Pending() && !p.Due.IsZero() && !p.Due.After(now)
}

// SetForge validates and sets the kind of the credential's server, and whether publishing may use it.
func (c *Credential) SetForge(forge string, allowPush bool) error {
	if forge == "forgejo" {
		forge = "gitea"
	}
	switch {
	case forge != "" && !slices.Contains([]string{"github", "gitlab", "gitea"}, forge):
		return fault.New(fault.InvalidInput, "forge %.64q must be github, gitlab, gitea or forgejo", forge)
	case allowPush && forge == "":
		return &fault.Error{Code: fault.InvalidInput, Message: "a credential that allows pushing must name its forge", Remedy: "pass --forge github, gitlab, gitea or forgejo"}
	}
	c.Forge, c.AllowPush = forge, allowPush
	return nil
}

// ChoosePushCredential returns the credential that publishes to a repository: the named one, or
// else preferred if it allows pushing, or else the only one for the repository's host that does.
func ChoosePushCredential(all []*Credential, name, preferred, repository string) (*Credential, error) {
	host := httpsHost(repository)
	if host == "" {
		return nil, &fault.Error{
			Code: fault.InvalidInput, Message: "a pull request needs a repository with an https:// URL, not an upload",
			Remedy: "use `paddock run --pr --repo URL`, with --resume RUN to continue a run's work; or push the branch from `paddock run fetch` yourself",
		}
	}
	pushing := slices.DeleteFunc(slices.Clone(all), func(c *Credential) bool { return !c.AllowPush || c.Host != host })
	if name == "" && slices.ContainsFunc(pushing, func(c *Credential) bool { return c.Name == preferred }) {
		name = preferred
	}
	if name == "" {
		all = pushing
	}
	c, err := ChooseCredential(all, name, repository)
	if err != nil || c != nil && c.AllowPush {
		return c, err
	}
	message := "no credential for " + host + " allows pushing"
	if c != nil {
		message = "credential " + c.Name + " does not allow pushing"
	}
	return nil, &fault.Error{
		Code: fault.PushNotAllowed, Message: message,
		Remedy: fmt.Sprintf("store a token with write access: `paddock credential add %s --host %s --forge KIND --allow-push --password-stdin`", cmp.Or(name, "NAME"), host),
	}
}

// Lineage is the runs that a run resumes, directly or not, nearest first.
type Lineage []*Run

// Last returns the nearest publication, or nil.
func (l Lineage) Last() *Publication {
	for _, r := range l {
		if r.Publication != nil {
			return r.Publication
		}
	}
	return nil
}

// On returns the runs that publish to a branch.
func (l Lineage) On(branch string) Lineage {
	return slices.DeleteFunc(slices.Clone(l), func(r *Run) bool { return r.Publication == nil || r.Publication.Branch != branch })
}

func (r *Run) ownBranch() string { return "paddock/" + string(r.ID[max(0, len(r.ID)-8):]) }

// PlanPublication makes the run publish its Revision if it completes.
func (r *Run) PlanPublication(earlier Lineage, credential string, o PublishOptions) {
	p := &Publication{State: Publications.Initial(), Branch: r.ownBranch(), Credential: credential, AllowCIChanges: o.AllowCIChanges}
	if last := earlier.Last(); last != nil {
		p.Branch, p.Named = last.Branch, last.Named
	}
	if r.Publication = p; o.Branch != "" {
		p.moveTo(o.Branch, true)
	}
}

// moveTo makes p use a branch, unless it already does.
func (p *Publication) moveTo(branch string, named bool) {
	if branch != p.Branch {
		p.Branch, p.Named, p.Keep, p.Pushed = branch, named, "", false
	}
}

// flatBranch returns the name that replaces one of Paddock's own in a repository with the branch "paddock",
// beside which Git cannot store "paddock/ID".
func flatBranch(name string) string { return strings.Replace(name, "/", "-", 1) }

// CheckPublishable returns an error unless the run has ended with a change.
func (r *Run) CheckPublishable() error {
	switch v := r.Delivery.Revision; {
	case !r.Settled():
		return &fault.Error{Code: fault.StateConflict, Message: "run " + string(r.ID) + " is in progress", Remedy: "wait for it with `paddock run wait " + string(r.ID) + "`"}
	case v == nil:
		return &fault.Error{Code: fault.NothingToPublish, Message: "run " + string(r.ID) + " saved no work", Remedy: "see how it ended with `paddock run info " + string(r.ID) + "`, and start a new run"}
	case v.Bundle.Key == "":
		return fault.New(fault.NothingToPublish, "run %s changed nothing", r.ID)
	}
	return nil
}

// Publish starts the publication of a run that passed CheckPublishable, or repeats one that failed.
// newBranch leaves the branch that the run would otherwise use. Publish does not change a
// publication that is pending or has succeeded, so repeating a request has no further effect.
func (a *Aggregate) Publish(earlier Lineage, credential string, o PublishOptions, newBranch bool) {
	r := a.Run
	switch p := r.Publication; {
	case p == nil:
		r.PlanPublication(earlier, credential, o)
	case p.State != PublicationFailed:
		return
	default:
		transition(a.Change, Publications, r.ID, &p.State, OnPublicationRepeated)
		p.Credential, p.AllowCIChanges = credential, p.AllowCIChanges || o.AllowCIChanges
	}
	p := r.Publication
	// After any other failure, the run's own branch may have a pull request that was not recorded.
	// So may a chosen branch after an outage.
	unusable := p.Error != nil && (p.Error.Code == fault.BranchDiverged.Name || p.Error.Code == fault.PullRequestClosed.Name)
	unsure := p.Named && p.Pushed && p.Error != nil && slices.Contains([]string{fault.ForgeUnavailable.Name, fault.ForgeRateLimited.Name, fault.PeerUnavailable.Name}, p.Error.Code)
	switch own := strings.HasPrefix(flatBranch(p.Branch), flatBranch(r.ownBranch())); {
	case o.Branch != "":
		p.moveTo(o.Branch, true)
	case newBranch && !own && !unsure:
		p.moveTo(r.ownBranch(), false)
	case newBranch && unusable:
		p.moveTo(fmt.Sprintf("%s-%d", r.ownBranch(), p.Claim+1), false)
	}
	p.Due, p.Attempts, p.Retries, p.FailingSince, p.Error = a.Now, 0, 0, time.Time{}, nil
	r.Version++
}

// startPublication makes the planned publication of a run that has just settled due, or fails it.
func (a *Aggregate) startPublication() {
	r := a.Run
	if !r.Publication.Pending() {
		return
	}
	err := r.CheckPublishable()
	if err == nil && r.Status() != StatusCompleted {
		err = &fault.Error{
			Code: fault.StateConflict, Message: "run " + string(r.ID) + " did not complete, so its work was not published",
			Remedy: "to publish it as it is, use `paddock run publish " + string(r.ID) + "`",
		}
	}
	if r.Publication.Due = a.Now; err != nil {
		a.failPublication(err)
	}
}

func (a *Aggregate) failPublication(err error) {
	r := a.Run
	transition(a.Change, Publications, r.ID, &r.Publication.State, OnPublicationFailed)
	r.Publication.Due, r.Publication.Waiting, r.Publication.Error = time.Time{}, nil, r.publishFailure(err)
	r.Version++
}

func (r *Run) publishFailure(err error) *Failure {
	d := fault.Describe(err)
	message := strings.Replace(d.Message, ": "+d.Code, "", 1)
	remedy := strings.NewReplacer(" RUN ", " "+string(r.ID)+" ", " RUN`", " "+string(r.ID)+"`").Replace(d.Remedy)
	return FailureReport{Failure: Failure{d.Code, message, remedy}}.failure()
}

// ClaimPublication starts an attempt at a due publication, which expires after ttl unless it is
// renewed. It reports whether the caller should make the attempt.
func (a *Aggregate) ClaimPublication(earlier Lineage, ttl time.Duration) bool {
	p := a.Run.Publication
	switch {
	case !p.IsDue(a.Now):
	case a.Run.Deleted:
		a.failPublication(fault.New(fault.Cancelled, "the run was deleted"))
	case slices.ContainsFunc(earlier.On(p.Branch), func(r *Run) bool { return r.Publication.Pending() }):
		p.Due = a.Now.Add(minPublishBackoff) // the branch's commits go in order
	case p.Attempts >= maxPublishAttempts:
		a.failPublication(&fault.Error{Code: fault.PeerUnavailable, Message: "every attempt to publish was interrupted", Remedy: "repeat `paddock run publish RUN`"})
	default:
		p.Claim, p.Attempts, p.Due = p.Claim+1, p.Attempts+1, a.Now.Add(ttl)
		return true
	}
	return false
}

func (a *Aggregate) claimedPublication(claim int) (*Publication, error) {
	if p := a.Run.Publication; p.Pending() && p.Claim == claim {
		return p, nil
	}
	return nil, fault.New(fault.StateConflict, "attempt %d to publish run %s was superseded", claim, a.Run.ID)
}

// RenewPublication extends a claim.
func (a *Aggregate) RenewPublication(claim int, ttl time.Duration) error {
	p, err := a.claimedPublication(claim)
	if err == nil {
		p.Due = a.Now.Add(ttl)
	}
	return err
}

// BeginPush extends a claim, and records that its attempt is about to move the branch. If keep is not
// empty, it becomes the publication's Keep.
func (a *Aggregate) BeginPush(claim int, ttl time.Duration, keep string) error {
	p, err := a.claimedPublication(claim)
	if err == nil {
		p.Due, p.Keep, p.Pushed = a.Now.Add(ttl), cmp.Or(keep, p.Keep), true
	}
	return err
}

// PullRequest identifies a pull request on a forge.
type PullRequest struct {
	URL    string
	Number int64
}

// EndPublication records the result of an attempt. After an outage or a rate limit it schedules another.
// retryAfter is how long the forge asked to wait, or 0.
func (a *Aggregate) EndPublication(claim int, pr PullRequest, failure error, retryAfter time.Duration) error {
	p, err := a.claimedPublication(claim)
	switch {
	case err != nil:
		return err
	case failure == nil:
		transition(a.Change, Publications, a.Run.ID, &p.State, OnPublicationSucceeded)
		p.Due, p.URL, p.Number, p.Commit = time.Time{}, pr.URL, pr.Number, a.Run.Delivery.Revision.FinalCommit
		p.Waiting = nil
	case fault.Of(failure) == fault.BranchTaken && !p.Named && flatBranch(p.Branch) != p.Branch:
		p.moveTo(flatBranch(p.Branch), false)
		p.Due, p.Attempts = a.Now, 0
	case fault.Of(failure).Class != fault.ClassUnavailable && retryAfter == 0, retryAfter > maxRateLimitWait, p.Retries >= maxPublishRetries,
		retryAfter == 0 && a.Now.Sub(cmp.Or(p.FailingSince, a.Now)) > maxPublishOutage:
		a.failPublication(failure)
		return nil
	default:
		if p.FailingSince = cmp.Or(p.FailingSince, a.Now); retryAfter > 0 {
			p.FailingSince = time.Time{}
		}
		p.Due = a.Now.Add(max(retryAfter, min(minPublishBackoff<<p.Retries, maxPublishBackoff)))
		if p.Attempts, p.Waiting = 0, a.Run.publishFailure(failure); retryAfter > maxPublishBackoff {
			p.Retries += rateLimitRetries
		} else {
			p.Retries++
		}
	}
	a.Run.Version++
	return nil
}
