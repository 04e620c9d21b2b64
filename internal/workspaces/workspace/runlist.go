package workspace

import (
	"strings"
	"time"
)

// ChangeCounts is the size of a Revision's diff, as its sandbox reported it.
type ChangeCounts struct{ FilesChanged, Insertions, Deletions int }

// RecordChanges adds counts, which may be nil, to the Revision that the run has just delivered.
func (a *Aggregate) RecordChanges(counts *ChangeCounts) {
	if counts == nil || a.Run == nil || a.Run.Delivery.State == DeliveryFailed {
		return
	}
	if v := a.Run.Delivery.Revision; v != nil && v.Changes == nil {
		v.Changes = counts
	}
}

// EndedAt returns when r settled, or zero. For a run that an earlier release settled, it is the
// slightly later time of its last transition.
func (r *Run) EndedAt() time.Time {
	if r.Ended.IsZero() && r.Settled() {
		return r.Since
	}
	return r.Ended
}

// Matches reports whether each word occurs, in any case, in a field by which users know r.
func (r *Run) Matches(words []string) bool {
	fields := []string{string(r.ID), r.Title, r.Subject, r.Options.RepositoryName, r.AgentName(), r.ModelBinding}
	if !isUpload(r.Options.Repository) {
		fields = append(fields, r.Options.Repository)
	}
	if r.Ref != DefaultRef {
		fields = append(fields, r.Ref)
	}
	text := strings.ToLower(strings.Join(fields, "\n"))
	for _, word := range words {
		if !strings.Contains(text, strings.ToLower(word)) {
			return false
		}
	}
	return true
}
