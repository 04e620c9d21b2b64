package workspace

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Autosaves tracks the saves of a run's work during its session. If the run cannot deliver a Revision, the
// latest one takes its place.
type Autosaves struct {
	Number  int64     // of the last autosave that began
	Began   time.Time // zero once it has finished
	Latest  *Revision `json:",omitzero"`
	Failure string    `json:",omitempty"` // why the last one failed
}

// AutosaveResult is how an autosave ended. Without a Failure or Work, nothing has changed since the previous one.
type AutosaveResult struct {
	Number  int64
	Failure string
	Work    *Declaration // without its base commit and ref
}

// ObjectDir is the directory of r's objects in the store.
func (r *Run) ObjectDir() string { return fmt.Sprintf("revisions/%s/%s", r.Tenant, r.ID) }

// AutosaveDir is the directory of the objects of r's autosaves.
func (r *Run) AutosaveDir() string { return r.ObjectDir() + "/autosave" }

// SupersededAutosave reports whether key is an object of an autosave that r will never need. The result
// stays true whatever happens to r later.
func (r *Run) SupersededAutosave(key string) bool {
	name, _, _ := strings.Cut(strings.TrimPrefix(key, r.AutosaveDir()+"/"), ".")
	number, err := strconv.ParseInt(name, 10, 64)
	// An autosave that r never began is from a history that a restored database lacks.
	if err != nil || number > r.Autosaves.Number || r.Autosaves.Latest.has(key) || r.Delivery.Revision.has(key) {
		return false
	}
	return r.Settled() || number < r.Autosaves.Number || number == r.Autosaves.Number && r.Autosaves.Began.IsZero()
}

// SavedSince reports whether r has delivered its work, or has an autosave that began after t.
func (r *Run) SavedSince(t time.Time) bool {
	v := cmp.Or(r.Delivery.Revision, r.Autosaves.Latest)
	return v != nil && (v.AutosavedAt.IsZero() || v.AutosavedAt.After(t))
}

func (v *Revision) has(key string) bool {
	return v != nil && (v.Bundle.Key == key || v.History.Key == key)
}

func (a *Aggregate) checkAutosave(e *Execution) error {
	if err := a.CheckPendingSession(e); err != nil || a.delivers() && !a.Run.Deleted {
		return err
	}
	return fault.New(fault.ExecutionClosed, "run %s saves no work", a.Run.ID)
}

func (a *Aggregate) autosaveSpec() *DeliverySpec {
	return a.deliverySpec(fmt.Sprintf("%s/%d.", a.Run.AutosaveDir(), a.Run.Autosaves.Number))
}

// BeginAutosave starts an autosave of session e, and abandons an unfinished one. The Node reads the
// checkout afterwards, so the autosave has all work up to now.
func (a *Aggregate) BeginAutosave(e *Execution) (*DeliverySpec, error) {
	if err := a.checkAutosave(e); err != nil {
		return nil, err
	}
	a.Run.Autosaves.Number++
	a.Run.Autosaves.Began = a.Now
	return a.autosaveSpec(), nil
}

// CheckAutosaveUpload returns an error unless o belongs to session e's autosave in progress.
func (a *Aggregate) CheckAutosaveUpload(e *Execution, o StoredObject) error {
	if err := a.checkAutosave(e); err != nil {
		return err
	}
	switch spec := a.autosaveSpec(); {
	case a.Run.Autosaves.Began.IsZero() || o.Key != spec.BundleKey && o.Key != spec.HistoryKey:
		return fault.New(fault.StateConflict, "%.200q is not an object of the autosave in progress", o.Key)
	case !sha256Pattern.MatchString(o.SHA256):
		return fault.New(fault.InvalidUploadChecksum, "execution %q", e.ID)
	}
	return nil
}

// FinishAutosave ends session e's autosave in progress. Only its first result counts. If v is NotVerified,
// otherwise valid work fails with *UnverifiedError.
func (a *Aggregate) FinishAutosave(e *Execution, res AutosaveResult, v Verdict) error {
	if err := a.checkAutosave(e); err != nil {
		return err
	}
	s := &a.Run.Autosaves
	switch {
	case res.Number != s.Number:
		return fault.New(fault.StateConflict, "autosave %d is not the one in progress", res.Number)
	case s.Began.IsZero():
		return nil
	case res.Failure != "":
		s.Began, s.Failure = time.Time{}, FailureReport{Failure: Failure{Message: res.Failure}}.failure().Message
		return nil
	case v == ObjectsDiffer:
		return fault.New(fault.ResultConflict, "the stored objects of autosave %d differ from their description", res.Number)
	case res.Work != nil:
		spec, d, outcome := a.autosaveSpec(), *res.Work, RevisionDelivered
		if d.BaseCommit, d.Ref = spec.BaseCommit, spec.Ref; d.Bundle.Key == "" {
			outcome = RevisionUnchanged
		}
		err := spec.check(outcome, &d)
		if err == nil {
			s.Latest, err = a.newRevision(d, v)
		}
		if err != nil {
			return err
		}
	}
	if s.Latest != nil {
		s.Latest.AutosavedAt = s.Began
	}
	s.Began, s.Failure = time.Time{}, ""
	return nil
}

// endsWithAutosave reports whether r's Revision may lack its latest work.
func (r *Run) endsWithAutosave() bool {
	return r.Delivery.Revision != nil && !r.Delivery.Revision.AutosavedAt.IsZero()
}
