package cloud

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	maxEgressEntries = 1000
	maxBlocked       = 10 // destinations in a run's record
)

// getWorkspaceRun returns the run of a Workspace, or nil.
type getWorkspaceRun struct{ Workspace workspace.ID }

func (getWorkspaceRun) class() class { return classRead }

func (c getWorkspaceRun) run(ctx context.Context, t *txn) (*workspace.Run, error) {
	a, err := t.workspace(ctx, c.Workspace)
	if err != nil {
		return nil, err
	}
	return a.Run, nil
}

// setEgress replaces the egress log of a Workspace's run, and returns the key of the previous one.
type setEgress struct {
	Workspace workspace.ID
	workspace.Egress
}

func (setEgress) class() class { return classWrite }

func (c setEgress) run(ctx context.Context, t *txn) (previous string, _ error) {
	a, err := t.workspace(ctx, c.Workspace)
	if err == nil {
		previous, a.Run.Egress = a.Run.Egress.Key, c.Egress
	}
	return previous, err
}

// RecordEgress adds the egress log of a Workspace's sandbox to that of its run, if it has one.
func (s *Store) RecordEgress(ctx context.Context, from Envelope, id workspace.ID, current client.EgressLog) error {
	r, err := Do(ctx, s, from, getWorkspaceRun{id})
	if err != nil || r == nil || r.Deleted || s.Files.Store == nil {
		return err
	}
	stored, err := s.readEgress(ctx, r)
	if err := ignore.Error(err, fault.NotFound); err != nil {
		return err
	}
	log := mergeEgress(stored, current)
	text, err := json.Marshal(log)
	if err != nil || reflect.DeepEqual(log, stored) {
		return err
	}
	o := blob.Object{Key: r.ObjectDir() + "/egress-" + rand.Text() + ".json", Size: uint64(len(text)), SHA256: fmt.Sprintf("%x", sha256.Sum256(text))}
	if err := s.Files.Store.Put(ctx, o, bytes.NewReader(text)); err != nil {
		return err
	}
	s.refreshUsage(ctx, o.Key)
	previous, err := Do(ctx, s, from, setEgress{id, workspace.Egress{Key: o.Key, Blocked: blockedIn(log)}})
	if err != nil || previous == "" || previous == o.Key { // an unused log is removed with its run
		return err
	}
	if err := s.guard().CheckDelete(ctx); err != nil {
		return ignore.Error(err, fault.DeletionSuspended)
	}
	defer s.refreshUsage(ctx, previous)
	return s.Files.Store.Remove(ctx, previous)
}

// mergeEgress returns current, after the stored entries that it lacks. A sandbox's log can start afresh,
// as on another host.
func mergeEgress(stored, current client.EgressLog) client.EgressLog {
	identity := func(e client.EgressEntry) [6]any {
		return [6]any{e.Name, e.Port, e.Protocol, e.Verdict, e.Reason, e.FirstAt}
	}
	updated := map[[6]any]bool{}
	for _, e := range current.Entries {
		updated[identity(e)] = true
	}
	all := slices.DeleteFunc(slices.Clone(stored.Entries), func(e client.EgressEntry) bool { return updated[identity(e)] })
	all = append(all, current.Entries...)
	excess := max(0, len(all)-maxEgressEntries)
	return client.EgressLog{Entries: all[excess:], Dropped: max(stored.Dropped, current.Dropped, int64(excess))}
}

func blockedIn(log client.EgressLog) (destinations []string) {
	for _, e := range slices.Backward(log.Entries) {
		if len(destinations) < maxBlocked && netpolicy.IsDestination(e.AllowOut) && !slices.Contains(destinations, e.AllowOut) {
			destinations = append(destinations, e.AllowOut)
		}
	}
	slices.Sort(destinations)
	return destinations
}

func (s *Store) readEgress(ctx context.Context, r *workspace.Run) (client.EgressLog, error) {
	log := client.EgressLog{Entries: []client.EgressEntry{}}
	if r.Egress.Key == "" || s.Files.Store == nil {
		return log, nil
	}
	content, _, err := s.Files.Store.Open(ctx, r.Egress.Key)
	if err != nil {
		return log, fmt.Errorf("the egress log of run %s: %w", r.ID, err)
	}
	defer content.Close()
	if err := json.NewDecoder(content).Decode(&log); err != nil {
		return log, fault.Wrap(fault.ObjectStoreUnavailable, err, "read the egress log of run %s", r.ID)
	}
	return log, nil
}

// RunEgress returns the egress log of a run that the caller may see.
func (s *Store) RunEgress(ctx context.Context, caller Caller, id workspace.RunID) (client.EgressLog, error) {
	for missing := ""; ; {
		r, err := DoRequest(ctx, s, caller, GetRun{id})
		if err != nil {
			return client.EgressLog{}, err
		}
		log, err := s.readEgress(ctx, r)
		if !errors.Is(err, fault.NotFound) || r.Egress.Key == missing {
			return log, err
		}
		missing = r.Egress.Key // it may have been replaced meanwhile
	}
}
