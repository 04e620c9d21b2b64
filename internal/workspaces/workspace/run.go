package workspace

import (
	"cmp"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/platform/lease"
)

// RunState is the state of a run.
type RunState string

// RunEvent triggers a transition of Runs.
type RunEvent string

// The states and events of Runs.
const (
	RunProvisioning RunState = "provisioning"
	RunStarting     RunState = "starting"
	RunRunning      RunState = "running"
	RunDelivering   RunState = "delivering"
	RunReleasing    RunState = "releasing"
	RunDone         RunState = "done"

	OnRunProvisioned     RunEvent = "provisioned"
	OnRunFirstRecord     RunEvent = "spoke"
	OnRunSessionEnded    RunEvent = "session_ended"
	OnRunSettled         RunEvent = "settled"
	OnRunReleased        RunEvent = "released"
	OnRunReleaseTimedOut RunEvent = "given_up"
)

// Runs is the state machine of an agent run; the API calls its state the phase. Tick enforces a timeout on
// every wait except an agent's turn.
var Runs = fsm.Must(fsm.Spec[RunState, RunEvent, fsm.None]{
	Name:    "run",
	Initial: RunProvisioning,
	States:  []RunState{RunProvisioning, RunStarting, RunRunning, RunDelivering, RunReleasing, RunDone},
	Final:   []RunState{RunDone},
	Rules: []fsm.Rule[RunState, RunEvent]{
		{On: OnRunProvisioned, From: []RunState{RunProvisioning}, To: RunStarting},
		{On: OnRunFirstRecord, From: []RunState{RunStarting}, To: RunRunning, Why: "first record received"},
		{On: OnRunSessionEnded, From: []RunState{RunStarting, RunRunning}, To: RunDelivering},
		{On: OnRunSettled, From: []RunState{RunProvisioning, RunStarting, RunRunning, RunDelivering}, To: RunReleasing},
		{On: OnRunReleased, From: []RunState{RunReleasing}, To: RunDone, Why: "its Workspace is deleted"},
		{On: OnRunReleaseTimedOut, From: []RunState{RunReleasing}, To: RunDone, Why: "resources may remain"},
	},
})

const (
	// WaitTimeout is how long a run waits for a blocked creation, an unresponsive Node, a session to start
	// or end, a user's next turn, or a release.
	WaitTimeout = 30 * time.Minute
	// ProvisionTimeout bounds a creation that neither blocks nor finishes.
	ProvisionTimeout = 2 * time.Hour
	// HandoverGrace is how long a new lease holder has to reach a session's Node.
	HandoverGrace = 10 * time.Minute
	// TickInterval is how often these timeouts are checked.
	TickInterval = time.Minute
)

// RunKind is the type of a run's subject.
type RunKind string

// The kinds of runs.
const (
	IssueRun    RunKind = "issue"
	WorkflowRun RunKind = "workflow"
	// StandaloneRun has no subject. A controller sees it as an IssueRun.
	StandaloneRun RunKind = "standalone"
)

// RunStatus is the user-facing summary of a run's state.
type RunStatus string

// The statuses of a run.
const (
	StatusQueued     RunStatus = "queued"
	StatusDispatched RunStatus = "dispatched"
	StatusRunning    RunStatus = "running"
	StatusCompleted  RunStatus = "completed"
	StatusFailed     RunStatus = "failed"
	StatusCancelled  RunStatus = "cancelled"
)

// GitIdentity is the author of an agent's commits.
type GitIdentity struct{ Name, Email string }

// SessionSpec is the input of an agent session.
type SessionSpec struct {
	Plugin, PluginVersion string
	Checkout              ExecutionID
	Git                   GitIdentity
	Turn                  Turn
	Prior                 *PriorRevision `json:",omitzero"`
	ModelBinding          string
}

// RunSpec holds the user-supplied settings of a run.
type RunSpec struct {
	Kind         RunKind
	Subject      string // the issue or workflow, in the caller's own tracker
	Plugin       string // the agent: a plugin that the tenant has selected
	Ref          string // empty: the default branch
	Git          GitIdentity
	ModelBinding string
}

// Target identifies where a run's work executes.
type Target struct {
	Workspace ID
	Sandbox   SandboxID
	NodeID    NodeID
}

// Work is a run's next execution, before a controller registers it.
type Work struct {
	Input Input
	Due   time.Time
}

// Run is one agent session in a dedicated Workspace, and the resulting Revision.
type Run struct {
	ID      RunID
	Tenant  TenantID
	Project ProjectID
	Actor   UserID
	RunSpec
	Prompt []string // cleared once it is copied to the session's input
	Prior  *PriorRevision

	Options       RunOptions // set for a StandaloneRun
	Title         string     // the start of the prompt
	PluginVersion string     // set for an added agent
	Resumes       RunID
	SubstrateID   string // Substrate's sandbox ID, retained after termination
	BaseCommit    string `json:",omitempty"` // set once the checkout exists
	Budget        int64  // lower of the run's and the model's token budgets at creation
	Usage         Usage
	Error         *Failure  `json:",omitzero"` // reported by the controller; see Explanation
	Deadline      time.Time // session deadline, or zero
	Setup         Setup     `json:",omitzero"`
	Autosaves     Autosaves `json:",omitzero"`
	Egress        Egress    `json:",omitzero"`

	CheckResult CheckResult `json:",omitzero"`
	Earlier     Earlier     `json:",omitzero"`

	StartSkipped bool `json:",omitzero"` // see SkipStart

	State    RunState
	Since    time.Time // when State last changed
	Target   Target    // only Workspace is set until provisioning completes
	Work     *Work
	Session  ExecutionID
	Epoch    lease.Epoch // last lease epoch whose holder was given time to reach the session
	Thread   Thread
	Delivery Delivery
	End      Reason // why the run ends; a cancellation sets it early
	Failure  Reason // why Cloud abandoned the run
	// Residual is set if the run has settled but its sandbox may still be running. It is cleared once the
	// Workspace has been force stopped and deleted.
	Residual bool
	Deleted  bool      // hidden from users
	Heard    time.Time // Node's last heartbeat, as of the last Tick
	TickAt   time.Time // next timeout check, or zero if none is needed
	Version  int64
	Created  time.Time
	Ended    time.Time `json:",omitzero"` // when it settled; see EndedAt

	Publication *Publication `json:",omitzero"`

	WantsDelivery bool      // an added agent existed when the run was created; see Change.OnDemand
	DeletedAt     time.Time // zero if an older release deleted it, which retained its objects
}

// Status returns r's user-facing status.
func (r *Run) Status() RunStatus {
	switch {
	case r.Settled() && r.endedNormally() && !r.endsWithAutosave() && (r.Kind != StandaloneRun || r.Delivery.State != DeliveryFailed):
		return StatusCompleted
	case r.Settled() && r.End == Cancelled:
		return StatusCancelled
	case r.Settled():
		return StatusFailed
	case r.Session == "":
		return StatusQueued
	case r.State == RunStarting:
		return StatusDispatched
	}
	return StatusRunning
}

func (r *Run) endedNormally() bool { return r.End == UserEnded || r.End == IdleTimeout }

// Settled reports whether r's outcome is final. Its Workspace may still exist.
func (r *Run) Settled() bool { return r.State == RunReleasing || r.State == RunDone }

// inUseError returns the error for a Project deletion that r blocks. It names the run because users cannot
// see the run's Workspace or operations.
func (r *Run) inUseError() error {
	if r.Settled() {
		return &fault.Error{Code: fault.ResourceInUse, Message: "run " + string(r.ID) + " is being cleaned up", Remedy: "wait until the controller has removed its sandbox and data"}
	}
	return &fault.Error{Code: fault.ResourceInUse, Message: "run " + string(r.ID) + " is " + string(r.State), Remedy: "wait until the run has ended, or cancel it"}
}

// acceptsWork reports whether ClaimWork may return work of this kind for the run. A run that is
// closing, deleted or residual starts no work, except for a WorkflowRun's session.
func (r *Run) acceptsWork(kind ExecutionKind) bool {
	return r.Kind == WorkflowRun && kind == AgentSession || !r.Settled() && !r.Deleted && !r.Residual
}

// Summary returns a copy of r without the prompt, for responses that are stored for replay.
func (r *Run) Summary() *Run {
	s := *r
	s.Prompt, s.Work, s.Earlier = nil, nil, Earlier{}
	return &s
}

// HasWork reports whether r has work that may be claimed once it is due.
func (r *Run) HasWork() bool { return r.Work != nil && r.acceptsWork(r.Work.Input.Kind) }

// AcceptsCommands reports whether r has a session that can receive commands.
func (r *Run) AcceptsCommands() bool { return r.Session != "" && r.Thread.State != ThreadEnded }

// NewRun creates a run that owns the aggregate's new Workspace. prior is the run to resume from, or nil.
func (a *Aggregate) NewRun(t *Tenant, spec RunSpec, prompt []string, prior *Run) (*Run, error) {
	switch err := checkName("the issue or workflow", spec.Subject); {
	case err != nil:
		return nil, err
	case spec.Kind != IssueRun && spec.Kind != WorkflowRun:
		return nil, fault.New(fault.InvalidInput, "unknown run kind %.64q", spec.Kind)
	case !t.Selected(spec.Plugin) && a.W.Agent == nil:
		return nil, fault.New(fault.InvalidInput, "agent %.64q is not among the tenant's selected plugins", spec.Plugin)
	case prior != nil && (prior.Project != a.W.Project || prior.Delivery.Revision == nil):
		return nil, fault.New(fault.StateConflict, "run %s has no Revision of this Project to resume from", prior.ID)
	}
	return a.addRun(spec, prompt, prior)
}

func (a *Aggregate) addRun(spec RunSpec, prompt []string, prior *Run) (*Run, error) {
	w := a.W
	spec.Ref = w.Ref
	spec.Git = GitIdentity{Name: cmp.Or(spec.Git.Name, "Paddock agent"), Email: cmp.Or(spec.Git.Email, "agent@paddock.invalid")}
	err := cmp.Or(checkName("the Git name", spec.Git.Name), checkName("the Git email", spec.Git.Email),
		checkReference("the model binding", spec.ModelBinding), checkContent(prompt))
	if err != nil {
		return nil, err
	}
	r := &Run{
		ID: RunID(a.NewID()), Tenant: w.Tenant, Project: w.Project, Actor: w.Creator, RunSpec: spec, Prompt: prompt,
		State: Runs.Initial(), Since: a.Now, Target: Target{Workspace: w.ID}, Delivery: Delivery{State: Deliveries.Initial()},
		Thread: Thread{State: Threads.Initial(), Since: a.Now, FirstTurn: TurnID(a.NewID())},
		Heard:  a.Now, TickAt: a.Now.Add(TickInterval), Version: 1, Created: a.Now,
	}
	if r.Title = truncate(prompt[0], MaxID); w.Agent != nil {
		r.PluginVersion, r.WantsDelivery = w.Agent.Version, true
	}
	if prior != nil {
		r.Resumes = prior.ID
		if from := prior.Delivery.Revision; from.Bundle.Key != "" {
			r.Prior = &PriorRevision{ID: from.ID, FinalCommit: from.FinalCommit, Bundle: from.Bundle}
		} else if !prior.endedNormally() { // prior may have ended before restoring the work that it resumed
			r.Prior = prior.Prior
		}
	}
	a.Run, w.Run = add(a.Change, r), r.ID
	a.appendEntry(Entry{Source: FromSystem, Kind: KindMessage, Turn: r.Thread.FirstTurn, Content: prompt})
	return r, nil
}

func (a *Aggregate) transitionRun(on RunEvent) {
	transition(a.Change, Runs, a.Run.ID, &a.Run.State, on)
	a.Run.Since = a.Now
	a.Run.Version++
}

func (a *Aggregate) scheduleWork(in Input, wait time.Duration) {
	a.Run.Work = &Work{Input: in, Due: a.Now.Add(wait)}
	if wait == 0 {
		a.Signal(WorkAvailable, string(a.Run.ID), a.Run.Work.Due.UnixMicro())
	}
}

func (a *Aggregate) runProvisioned() {
	r, w := a.Run, a.W
	r.Heard = a.Now
	agent, has := w.Plugins[r.Plugin]
	if !has || agent.Failure != "" {
		r.End = cmp.Or(r.End, ReasonPluginUnavailable)
	}
	if r.End != "" {
		a.release()
		return
	}
	a.transitionRun(OnRunProvisioned)
	r.Error = nil // provisioning recovered from it
	r.BaseCommit = w.BaseCommit
	a.reserve(OwnerID(r.ID), r.Actor)
	r.Target.Sandbox, r.Target.NodeID = w.Sandbox.ID, w.Sandbox.NodeID
	a.scheduleWork(Input{Kind: AgentSession, Session: &SessionSpec{
		Plugin: r.Plugin, PluginVersion: agent.Version, Checkout: w.Checkout, Git: r.Git,
		Turn: Turn{ID: r.Thread.FirstTurn, Content: r.Prompt}, Prior: r.Prior, ModelBinding: r.ModelBinding,
	}}, 0)
	r.Prompt = nil
}

func (a *Aggregate) sessionEnded(reason Reason) {
	if a.endThread(); a.Run.Settled() {
		return
	}
	a.Run.End = cmp.Or(a.Run.End, reason)
	a.Run.checkLastTurn()
	a.transitionRun(OnRunSessionEnded)
	a.deliver()
}

// settle finalizes the run's outcome. Undispatched work stays recorded but is no longer offered. A
// WorkflowRun's session would still be offered, so it is removed.
func (a *Aggregate) settle() {
	r := a.Run
	a.transitionRun(OnRunSettled)
	r.Ended = a.Now
	a.endThread()
	if r.HasWork() {
		r.Work = nil
	}
	switch {
	case r.Delivery.State != DeliveryPending:
	case r.Session != "" && a.delivers() && !r.Deleted:
		a.transitionDelivery(OnDeliveryAborted)
		r.Delivery.Revision = r.Autosaves.Latest
	default:
		a.transitionDelivery(OnDeliverySkipped)
	}
	r.Autosaves = Autosaves{Number: r.Autosaves.Number}
	r.Earlier = Earlier{}
	a.abortCheck(r.missedCheck())
	a.startPublication()
}

// release settles a run that has no pending execution and starts deleting its Workspace.
func (a *Aggregate) release() {
	a.settle()
	a.cleanUp()
}

func (a *Aggregate) cleanUp() {
	a.setDesired(OnDesiredDeleteRequested, OnDeleteRequested)
	startOperation(DeleteWorkspace, "", a)
}

func (a *Aggregate) runReleased() {
	if a.Run.State != RunDone {
		a.transitionRun(OnRunReleased)
	}
	a.Run.Residual, a.Run.TickAt = false, time.Time{}
}

// abandon ends a run without its Node's cooperation. If a sandbox exists, the run is marked residual, and
// its Workspace is force stopped and then deleted.
func (a *Aggregate) abandon(by UserID, reason Reason) {
	r := a.Run
	switch {
	case r.State == RunProvisioning:
		endOperation(OnOpFailed, ReasonAbandoned, a)
	case a.Op != nil:
		endOperation(OnOpFailed, ReasonNodeUnavailable, a)
	}
	if r.End = cmp.Or(r.End, reason); !r.Settled() {
		a.settle()
	}
	if reason != Cancelled {
		r.Failure = reason
	}
	if a.W.Sandbox == nil {
		a.cleanUp()
		return
	}
	r.Residual = true
	a.startForceStop(by, fmt.Sprintf("run %s was abandoned: %s", r.ID, reason))
}

// abortDelivery ends a delivering run, with a force stop if a delivery is in flight.
func (a *Aggregate) abortDelivery(by UserID, reason Reason) {
	if a.Pending() == nil {
		a.release()
	} else {
		a.abandon(by, reason)
	}
}

// CancelRun ends a run early. It requests the end of the session, which still delivers its work. With
// force, which requires an administrator, it terminates the sandbox without a delivery. It has no effect on
// a settled run.
func (a *Aggregate) CancelRun(by Member, force bool) error {
	r := a.Run
	switch {
	case force && !by.Admin:
		return fault.New(fault.AdminRequired, "cannot force run %s to end", r.ID)
	case r.Settled():
		return nil
	}
	r.End = cmp.Or(r.End, Cancelled)
	checking := r.CheckResult.State == CheckRunning
	if r.State == RunDelivering {
		if r.checkUnfinished() && r.endedNormally() { // work whose check was stopped must not be published
			r.End = Cancelled
		}
		a.abortCheck("the run was cancelled")
	}
	switch {
	case checking: // the work is saved
		a.abandon(by.User, Cancelled)
	case force || r.State == RunProvisioning:
		r.Autosaves.Latest = nil
		a.abandon(by.User, Cancelled)
	case r.Session == "":
		a.release()
	default:
		a.EndThread(Cancelled)
	}
	return nil
}

// DeleteRun hides a run and disables its delivery. It also cancels the run, except for a WorkflowRun, whose
// session belongs to the workflow and continues.
func (a *Aggregate) DeleteRun(by Member, version int64) error {
	r := a.Run
	if !by.Admin && by.User != r.Actor {
		return fault.New(fault.AdminRequired, "cannot delete run %s, which belongs to another user", r.ID)
	}
	if err := CheckVersion(version, r.Version); err != nil {
		return err
	}
	r.Deleted, r.DeletedAt = true, a.Now
	r.Version++
	if r.State == RunDelivering {
		a.abortDelivery(by.User, Cancelled) // a registered delivery can no longer get a permit
	}
	if r.Kind == WorkflowRun {
		return nil
	}
	return a.CancelRun(by, false)
}

// AwaitController postpones a due Tick if l has no holder or a new one, since no controller could have
// reported on the session. Otherwise a long outage of Cloud or the controller would delete every agent's
// undelivered work.
func (a *Aggregate) AwaitController(l lease.Lease) {
	switch r := a.Run; {
	case r.Session == "" || r.State == RunDone || r.TickAt.After(a.Now):
	case !l.Until.After(a.Now):
		r.TickAt = a.Now.Add(TickInterval)
	case l.Epoch != r.Epoch:
		r.Epoch, r.TickAt = l.Epoch, a.Now.Add(HandoverGrace)
	}
}

// Tick enforces the run's deadline and, once TickAt has passed, its other timeouts.
func (a *Aggregate) Tick() error {
	r := a.Run
	if r.hasDeadline() && !r.Deadline.After(a.Now) {
		r.End = cmp.Or(r.End, ReasonTimedOut)
		a.EndThread(Cancelled)
	}
	if r.TickAt.IsZero() || r.TickAt.After(a.Now) {
		return nil
	}
	if r.TickAt = a.Now.Add(TickInterval); a.Node != nil {
		r.Heard = a.Node.Seen
	}
	switch {
	case r.Settled():
		return a.tickRelease()
	case r.State == RunProvisioning:
		if a.Op.State == OpBlocked && a.overdue(a.Op.Changed) || a.Now.Sub(r.Since) >= ProvisionTimeout {
			a.abandon("", ReasonAbandoned)
		}
	case a.overdue(r.Heard):
		a.abandon("", ReasonNodeUnavailable)
	case r.State == RunDelivering && a.Now.Sub(r.Since) >= DeliveryTimeout:
		a.abortDelivery("", ReasonWorkspaceUnavailable)
	// A session gets the full WaitTimeout from when it could first start, or first receive the end request.
	case r.State == RunStarting && a.overdue(r.Since) && (r.Session == "" || a.overdue(a.Latest.Created)):
		a.abandon("", ReasonNeverStarted)
	case r.State == RunRunning && r.Thread.State == ThreadEnding && a.overdue(r.Thread.Since) && a.overdue(r.Since):
		a.abandon("", ReasonNeverEnded)
	case r.Thread.State == ThreadIdle && a.overdue(r.Thread.Since):
		a.EndThread(IdleTimeout)
	}
	return nil
}

func (a *Aggregate) overdue(since time.Time) bool { return a.Now.Sub(since) >= WaitTimeout }

// tickRelease drives the deletion of a run's Workspace, which users cannot see or retry.
func (a *Aggregate) tickRelease() error {
	switch r := a.Run; {
	case r.State == RunReleasing && a.overdue(r.Since):
		if a.ForceStop == nil && a.W.Sandbox != nil {
			a.abandon("", ReasonWorkspaceUnavailable)
		}
		r.Residual, r.Failure = true, cmp.Or(r.Failure, ReasonWorkspaceUnavailable)
		a.transitionRun(OnRunReleaseTimedOut)
	case a.ForceStop != nil:
	case a.Op == nil: // the previous deletion failed because the Node was busy
		a.cleanUp()
	case a.Op.State == OpBlocked && a.overdue(a.Op.Changed):
		return a.Op.Retry(a.Change, a.Op.Version)
	}
	return nil
}
