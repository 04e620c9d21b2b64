package sandbox

import (
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// IncidentKind says what Paddock or its surroundings did to a sandbox. Its values are stored.
type IncidentKind string

// The kinds of incidents.
const (
	IncidentCrash          IncidentKind = "crash"
	IncidentHostLost       IncidentKind = "host_lost"
	IncidentHostDiskFull   IncidentKind = "host_disk_full"
	IncidentEgressProxy    IncidentKind = "egress_proxy"
	IncidentResolver       IncidentKind = "resolver"
	IncidentUpstreamProxy  IncidentKind = "upstream_proxy"
	IncidentMemoryLimit    IncidentKind = "memory_limit"
	IncidentDiskLimit      IncidentKind = "disk_limit"
	IncidentProcessLimit   IncidentKind = "process_limit"
	IncidentDownloadMissed IncidentKind = "download_missed"
	IncidentDownloadFailed IncidentKind = "download_failed"
)

const (
	// maxIncidentsOfKind bounds the entries of one kind. One more entry sums up the rest, so a sandbox that causes
	// many incidents can hide neither another kind nor the time of its latest.
	maxIncidentsOfKind = 50
	maxIncidents       = 1000 // whatever kinds a host reports
	maxIncidentText    = 512  // bytes

	furtherIncidents = "further incidents of this kind, which the list has no room to name"
)

// Incident is one or more equal events.
type Incident struct {
	Kind    IncidentKind `json:"kind"`
	Subject string       `json:"subject,omitempty"` // such as a URL
	Detail  string       `json:"detail"`
	Count   int64        `json:"count"`
	FirstAt time.Time    `json:"first_at"`
	LastAt  time.Time    `json:"last_at"`
}

// NewIncident returns an incident that has happened once.
func NewIncident(kind IncidentKind, detail string, at time.Time) Incident {
	return Incident{Kind: kind, Detail: detail, Count: 1, FirstAt: at, LastAt: at}
}

// Incidents is the list of one sandbox, in the order in which its entries became known.
type Incidents struct {
	List       []Incident `json:"list,omitempty"`
	Incomplete string     `json:"incomplete,omitempty"` // why the list may lack incidents
}

// Add counts events that the list does not know yet.
func (l *Incidents) Add(i Incident) {
	if e, _ := l.entryFor(i); e != nil {
		e.Count += i.Count
	}
}

// Merge takes an entry of another list, which may have been merged before. It returns the entry that it has
// added, or nil if the list had one.
func (l *Incidents) Merge(i Incident) *Incident {
	e, added := l.entryFor(i)
	if e != nil {
		e.Count = max(e.Count, i.Count)
	}
	if !added {
		return nil
	}
	return e
}

// entryFor finds or adds the entry that i belongs to, and extends its times. It returns nil if the list is full.
func (l *Incidents) entryFor(i Incident) (e *Incident, added bool) {
	i.Subject, i.Detail = fault.Clip(i.Subject, maxIncidentText), fault.Clip(i.Detail, maxIncidentText)
	same := func(o Incident) bool { return o.Kind == i.Kind && o.Subject == i.Subject && o.Detail == i.Detail }
	if !slices.ContainsFunc(l.List, same) && l.entriesOf(i.Kind) >= maxIncidentsOfKind {
		i.Subject, i.Detail = "", furtherIncidents
	}
	at := slices.IndexFunc(l.List, same)
	switch {
	case at >= 0:
		e = &l.List[at]
		e.FirstAt = slices.MinFunc([]time.Time{e.FirstAt, i.FirstAt}, time.Time.Compare)
		e.LastAt = slices.MaxFunc([]time.Time{e.LastAt, i.LastAt}, time.Time.Compare)
		return e, false
	case len(l.List) >= maxIncidents:
		l.Incomplete = "it is full"
		return nil, false
	}
	i.Count = 0
	l.List = append(l.List, i)
	return &l.List[len(l.List)-1], true
}

func (l *Incidents) entriesOf(kind IncidentKind) (n int) {
	for _, i := range l.List {
		if i.Kind == kind {
			n++
		}
	}
	return n
}

// CountOf returns how many events of a kind the list has.
func (l *Incidents) CountOf(kind IncidentKind) (n int64) {
	for _, i := range l.List {
		if i.Kind == kind {
			n += i.Count
		}
	}
	return n
}

// Revision grows with each event. It is 0 for a list that is empty and complete.
func (l *Incidents) Revision() (n int64) {
	for _, i := range l.List {
		n += i.Count
	}
	if l.Incomplete != "" {
		n++
	}
	return n
}
