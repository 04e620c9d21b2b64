package workspace

import (
	"cmp"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
)

const (
	// DeliveryTimeout is how long a run retries the delivery of its Revision.
	DeliveryTimeout = 2 * time.Hour
	// GrantTTL is how long a signed link to the object store is valid.
	GrantTTL = 15 * time.Minute

	minDeliveryBackoff, maxDeliveryBackoff = 10 * time.Second, 10 * time.Minute
	// attemptsWithoutCheckout limits a StandaloneRun's attempts to deliver a missing checkout. After any
	// other failure the sandbox still holds the work, so it is retained for DeliveryTimeout.
	attemptsWithoutCheckout = 3
)

// StoredObject is an object in the store as its writer declares it.
type StoredObject struct {
	Key    string
	Size   uint64 // bytes
	SHA256 string // lowercase hex
}

// Grant is a signed request to the object store. It is a bearer secret, and is
// never stored or logged.
type Grant struct {
	Key, URL, Method string
	Headers          map[string]string
	Expires          time.Time
}

// PriorRevision is the Revision that a run resumes from.
type PriorRevision struct {
	ID          RevisionID
	FinalCommit string
	Bundle      StoredObject // zero in a delivery's input
}

// DeliverySpec is the input of a delivery. Each attempt uses new object keys.
type DeliverySpec struct {
	Session, Checkout     ExecutionID
	BaseCommit, Ref       string
	BundleKey, HistoryKey string
	Prior                 *PriorRevision `json:",omitzero"`
}

// Declaration is a Node's unverified description of what it delivered.
type Declaration struct {
	FinalCommit, BaseCommit, Ref string
	Bundle                       StoredObject // zero when nothing changed
	History                      StoredObject
}

// Revision is a declaration that was verified against the object store. If a resumed run changed nothing,
// it shares the prior Revision's bundle.
type Revision struct {
	ID RevisionID
	Declaration
	AutosavedAt time.Time     `json:",omitzero"` // set for an autosave, which may lack later work
	Changes     *ChangeCounts `json:",omitzero"` // nil if the history has no summary
}

// DeliveryState is the state of a Revision's delivery.
type DeliveryState string

// DeliveryEvent triggers a transition of Deliveries.
type DeliveryEvent string

// The states and events of Deliveries.
const (
	DeliveryPending   DeliveryState = "pending"
	DeliverySaved     DeliveryState = "saved"
	DeliveryUnchanged DeliveryState = "unchanged"
	DeliveryFailed    DeliveryState = "failed"
	DeliverySkipped   DeliveryState = "skipped"

	OnDeliveryVerified       DeliveryEvent = "verified"
	OnDeliveryFoundUnchanged DeliveryEvent = "found_unchanged"
	OnDeliveryAttemptFailed  DeliveryEvent = "attempt_failed"
	OnDeliveryAborted        DeliveryEvent = "given_up"
	OnDeliverySkipped        DeliveryEvent = "left_out"
)

// Deliveries is the state machine of a Revision's delivery.
var Deliveries = fsm.Must(fsm.Spec[DeliveryState, DeliveryEvent, fsm.None]{
	Name:    "delivery",
	Initial: DeliveryPending,
	States:  []DeliveryState{DeliveryPending, DeliverySaved, DeliveryUnchanged, DeliveryFailed, DeliverySkipped},
	Final:   []DeliveryState{DeliverySaved, DeliveryUnchanged, DeliveryFailed, DeliverySkipped},
	Rules: []fsm.Rule[DeliveryState, DeliveryEvent]{
		{On: OnDeliveryVerified, From: []DeliveryState{DeliveryPending}, To: DeliverySaved},
		{On: OnDeliveryFoundUnchanged, From: []DeliveryState{DeliveryPending}, To: DeliveryUnchanged},
		{On: OnDeliveryAttemptFailed, From: []DeliveryState{DeliveryPending}, To: DeliveryPending, Why: "retried with new object keys"},
		{On: OnDeliveryAborted, From: []DeliveryState{DeliveryPending}, To: DeliveryFailed},
		{On: OnDeliverySkipped, From: []DeliveryState{DeliveryPending}, To: DeliverySkipped, Why: "no session, no object store, or a deleted run"},
	},
})

// Delivery tracks the delivery of a run's Revision.
type Delivery struct {
	State    DeliveryState
	Attempts int
	Failure  Reason    // why the latest attempt failed
	Revision *Revision // in DeliveryFailed, the latest autosave or nil
	Error    *Failure  `json:",omitzero"` // reported by the controller
}

// Verdict is the result of verifying declared objects.
type Verdict int

// The verdicts.
const (
	NotVerified Verdict = iota
	ObjectsMatch
	ObjectsDiffer
)

// UnverifiedError indicates that the caller must verify Objects outside the transaction and retry with a
// Verdict. The first object is the history.
type UnverifiedError struct{ Objects []StoredObject }

func (e *UnverifiedError) Error() string { return "the Revision's objects are not verified" }

// Unwrap returns the fault that applies if the caller has no object store to verify against.
func (e *UnverifiedError) Unwrap() error { return fault.ObjectStoreUnconfigured }

func (s *DeliverySpec) check(o Outcome, d *Declaration) error {
	declares := func(got StoredObject, key string) bool {
		return got.Key == key && sha256Pattern.MatchString(got.SHA256)
	}
	switch {
	case d == nil || !commitPattern.MatchString(d.FinalCommit):
		return fault.New(fault.InvalidResult, "the Revision has no final commit")
	case d.BaseCommit != s.BaseCommit || d.Ref != s.Ref || !declares(d.History, s.HistoryKey):
		return fault.New(fault.ResultConflict, "the base commit, ref or history does not match the delivery")
	case o == RevisionDelivered && (d.FinalCommit == s.BaseCommit || d.Bundle.Size == 0 || !declares(d.Bundle, s.BundleKey)):
		return fault.New(fault.ResultConflict, "a delivered Revision must have a new commit and the delivery's bundle")
	case o == RevisionUnchanged && (d.Bundle != StoredObject{} || d.FinalCommit != s.BaseCommit && !s.Prior.endsAt(d.FinalCommit)):
		return fault.New(fault.ResultConflict, "an unchanged Revision must end at the base or the prior commit, and must not have a bundle")
	}
	return nil
}

func (p *PriorRevision) endsAt(commit string) bool { return p != nil && p.FinalCommit == commit }

func (a *Aggregate) transitionDelivery(on DeliveryEvent) {
	transition(a.Change, Deliveries, a.Run.ID, &a.Run.Delivery.State, on)
}

func (a *Aggregate) delivers() bool { return a.Delivers && (!a.OnDemand || a.Run.WantsDelivery) }

// Discarded reports whether r was deleted by the given time and no longer needs its objects.
func (r *Run) Discarded(by time.Time) bool {
	return r.Settled() && !r.DeletedAt.IsZero() && !r.DeletedAt.After(by)
}

// deliver schedules the next delivery attempt, with exponential backoff.
func (a *Aggregate) deliver() {
	r := a.Run
	if !a.delivers() || !r.acceptsWork(DeliverRevision) {
		a.release()
		return
	}
	spec := a.deliverySpec(r.ObjectDir() + "/" + a.NewID() + "/")
	var wait time.Duration
	if n := r.Delivery.Attempts; n > 0 {
		wait = min(maxDeliveryBackoff, minDeliveryBackoff<<min(n-1, 10))
	}
	r.Delivery.Attempts++
	a.scheduleWork(Input{Kind: DeliverRevision, Delivery: spec}, wait)
}

// deliverySpec describes a Revision whose object keys begin with prefix.
func (a *Aggregate) deliverySpec(prefix string) *DeliverySpec {
	r := a.Run
	spec := &DeliverySpec{
		Session: r.Session, Checkout: a.W.Checkout, BaseCommit: a.W.BaseCommit, Ref: "refs/ora/revisions/" + string(r.ID),
		BundleKey: prefix + "revision.bundle", HistoryKey: prefix + "session.jsonl",
	}
	if r.Prior != nil {
		spec.Prior = &PriorRevision{ID: r.Prior.ID, FinalCommit: r.Prior.FinalCommit}
	}
	return spec
}

// newRevision returns the Revision for a valid declaration, or *UnverifiedError.
func (a *Aggregate) newRevision(d Declaration, v Verdict) (*Revision, error) {
	objects := []StoredObject{d.History}
	if d.Bundle.Key != "" {
		objects = append(objects, d.Bundle)
	} else if a.Run.Prior.endsAt(d.FinalCommit) {
		d.Bundle = a.Run.Prior.Bundle
	}
	if v == NotVerified {
		return nil, &UnverifiedError{Objects: objects}
	}
	return &Revision{ID: RevisionID(a.NewID()), Declaration: d}, nil
}

func (a *Aggregate) deliveryEnded(res *Result, v Verdict) error {
	r := a.Run
	if r.Settled() { // accept the event so that the Node can discard it; the run's outcome is final
		return nil
	}
	if r.Delivery.State != DeliveryPending { // BeginCheck saved the Revision
		a.release()
		return nil
	}
	if res.Outcome == RevisionFailed || v == ObjectsDiffer {
		r.Delivery.Failure = cmp.Or(res.Reason, VerificationFailed)
		a.transitionDelivery(OnDeliveryAttemptFailed)
		if r.Kind == StandaloneRun && res.Reason == "checkout_unavailable" && r.Delivery.Attempts >= attemptsWithoutCheckout {
			a.release()
			return nil
		}
		a.deliver()
		return nil
	}
	if err := a.saveRevision(res.Outcome, *res.Revision, v); err != nil {
		return err
	}
	a.release()
	return nil
}

// saveRevision ends the delivery with a valid declaration, or fails with *UnverifiedError.
func (a *Aggregate) saveRevision(o Outcome, d Declaration, v Verdict) error {
	revision, err := a.newRevision(d, v)
	if err != nil {
		return err
	}
	on := OnDeliveryFoundUnchanged
	if o == RevisionDelivered {
		on = OnDeliveryVerified
	}
	a.Run.Delivery.Revision, a.Run.Delivery.Failure = revision, ""
	a.transitionDelivery(on)
	return nil
}

func (a *Aggregate) checkGrant(e *Execution, kind ExecutionKind) error {
	switch {
	case e.Input.Kind != kind:
		return fault.New(fault.DispatchConflict, "execution %q is not of kind %s", e.ID, kind)
	case e != a.Pending():
		return fault.New(fault.DeliveryAlreadySettled, "execution %q is %s", e.ID, e.State)
	case a.ForceStop != nil:
		return a.checkNoForceStop()
	case !a.W.AdmissionOpen() || !a.Run.acceptsWork(kind):
		return fault.New(fault.ExecutionClosed, "run %s is %s and its Workspace is %s", a.Run.ID, a.Run.State, a.W.State)
	case !a.Node.ready(a.Now):
		return fault.New(fault.StaleNode, "workspace %s has no connected Node", a.W.ID)
	}
	return nil
}

// Uploads returns the objects that a pending delivery may write. If checksums, which maps keys to SHA-256
// digests, is not empty, Uploads returns only those objects, bound to their digests.
func (a *Aggregate) Uploads(e *Execution, checksums map[string]string) ([]StoredObject, error) {
	if err := a.checkGrant(e, DeliverRevision); err != nil {
		return nil, err
	}
	var list []StoredObject
	for _, key := range []string{e.Input.Delivery.BundleKey, e.Input.Delivery.HistoryKey} {
		if len(checksums) == 0 || sha256Pattern.MatchString(checksums[key]) {
			list = append(list, StoredObject{Key: key, SHA256: checksums[key]})
		}
	}
	if len(list) < len(checksums) {
		return nil, fault.New(fault.InvalidUploadChecksum, "execution %q", e.ID)
	}
	return list, nil
}

// Download returns the bundle that a pending session resumes from.
func (a *Aggregate) Download(e *Execution) (StoredObject, error) {
	if err := a.checkGrant(e, AgentSession); err != nil {
		return StoredObject{}, err
	}
	if e.Input.Session.Prior == nil {
		return StoredObject{}, fault.New(fault.DispatchConflict, "session %q has no prior Revision", e.ID)
	}
	return e.Input.Session.Prior.Bundle, nil
}
