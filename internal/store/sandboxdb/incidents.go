package sandboxdb

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
)

// Incidents is the stored list of a sandbox, which lasts as long as its row.
type Incidents struct {
	sandbox.Incidents
	// Host and HostRevision identify the list of a host that was last merged into this one.
	Host         host.ID `json:"host,omitempty"`
	HostRevision int64   `json:"host_revision,omitempty"`
}

// GetIncidents returns the list of a sandbox that the caller may see.
func GetIncidents(ctx context.Context, tx *store.Tx, id sandbox.ID) (Incidents, error) {
	l, _, err := readIncidents(ctx, tx, id, "")
	return l, err
}

func readIncidents(ctx context.Context, tx *store.Tx, id sandbox.ID, lock string) (l Incidents, body []byte, _ error) {
	found, err := tx.Row(ctx, `SELECT body FROM sandbox_incidents WHERE sandbox_id = ?`+lock, []any{string(id)}, &body)
	if err != nil || !found {
		return l, nil, err
	}
	err = json.Unmarshal(body, &l)
	return l, body, err
}

// MergeIncidents adds what the list of s lacks of more, and writes an event for each new entry.
func MergeIncidents(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, more Incidents) error {
	l, before, err := readIncidents(ctx, tx, s.ID, tx.ForUpdate())
	if err != nil {
		return err
	}
	for _, i := range more.List {
		if added := l.Merge(i); added != nil {
			if err := eventdb.Add(ctx, tx, incidentEvent(s, *added)); err != nil {
				return err
			}
		}
	}
	l.Incomplete = cmp.Or(l.Incomplete, more.Incomplete)
	if more.Host != "" {
		l.Host, l.HostRevision = more.Host, more.HostRevision
	}
	body, err := json.Marshal(l)
	switch {
	case err != nil, bytes.Equal(body, before):
	case before == nil:
		err = tx.Insert(ctx, store.ErrLostRace, `INSERT INTO sandbox_incidents (sandbox_id, body) VALUES (?, ?)`, string(s.ID), body)
	default:
		_, err = tx.Exec(ctx, `UPDATE sandbox_incidents SET body = ? WHERE sandbox_id = ?`, body, string(s.ID))
	}
	return err
}

func incidentEvent(s sandbox.Sandbox, i sandbox.Incident) eventdb.Event {
	e := sandboxEvent(s, "incident", "", i.Detail)
	e.Detail["kind"] = string(i.Kind)
	if i.Subject != "" {
		e.Detail["subject"] = i.Subject
	}
	return e
}

// NoteHostLost records that the host of s is gone, or does not have it any more.
func NoteHostLost(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) error {
	var lost Incidents
	lost.Add(sandbox.NewIncident(sandbox.IncidentHostLost, "host "+string(s.HostID)+" was removed, or has lost the sandbox", tx.Now))
	if s.State != sandbox.Paused { // A pause makes the host hand over its list.
		lost.Incomplete = "its host was lost before it had reported everything"
	}
	return MergeIncidents(ctx, tx, s, lost)
}
