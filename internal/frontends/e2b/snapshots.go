package e2b

import (
	"errors"
	"net/http"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

type snapshotInfo struct {
	SnapshotID string   `json:"snapshotID"`
	Names      []string `json:"names"`
}

// snapshotOf identifies a snapshot by its name if it has one in E2B's form, and else by its ID.
func snapshotOf(s client.Snapshot) snapshotInfo {
	if n, err := parseName(s.Name); err == nil && n.String() == s.Name {
		return snapshotInfo{s.Name, []string{s.Name}}
	}
	return snapshotInfo{name{base: s.SnapshotID}.String(), []string{}}
}

func notReady(s client.Snapshot) bool { return s.Status != "READY" }

// findSnapshots returns the ready snapshots with an ID or name, oldest first. There is at least one.
// A name means a snapshot of the key's own tenant, although an operator key can see others.
func (c *call) findSnapshots(n name) (found []client.Snapshot, err error) {
	if n.isSnapshotID() {
		s, err := c.api.GetSnapshot(c.ctx, n.base)
		if err != nil {
			return nil, err
		}
		found = append(found, *s)
	}
	for q := (client.SnapshotQuery{Own: true, NamePrefix: n.String()}); !n.isSnapshotID(); {
		page, err := c.api.ListSnapshotsPage(c.ctx, q)
		if err != nil {
			return nil, err
		}
		found = append(found, slices.DeleteFunc(page.Data, func(s client.Snapshot) bool { return s.Name != n.String() })...)
		if q.Cursor = page.Next; q.Cursor == "" {
			break
		}
	}
	if found = slices.DeleteFunc(found, notReady); len(found) == 0 {
		return nil, fault.New(fault.SnapshotNotFound, "snapshot %s not found", n)
	}
	return found, nil
}

// lookUp is lookUpE2BName for the text of a request. Text that names nothing in E2B's form may still be the name that a
// snapshot got through Paddock's own API, which stores names as they are given.
func (c *call) lookUp(given string, asTemplate func(name) error) (found []client.Snapshot, err error) {
	n, err := parseName(given)
	if err == nil {
		found, err = c.lookUpE2BName(n, func() error { return asTemplate(n) })
		if n.isSnapshotID() || !errors.Is(err, fault.SnapshotNotFound) && !errors.Is(err, fault.TemplateNotFound) {
			return found, err
		}
	}
	s, nativeErr := c.api.GetSnapshot(c.ctx, given)
	switch {
	case isUnknownName(nativeErr), nativeErr == nil && notReady(*s):
		return nil, err
	case nativeErr != nil:
		return nil, nativeErr
	}
	return []client.Snapshot{*s}, nil
}

// isUnknownName reports whether the master knows no snapshot of some name. No snapshot can have an invalid one.
func isUnknownName(err error) bool {
	return errors.Is(err, fault.SnapshotNotFound) || errors.Is(err, fault.InvalidInput)
}

// lookUpE2BName calls asTemplate for a name that may be a template's. If there is no such template, it
// returns the snapshots with that name. A name with a namespace matches a snapshot more exactly, so
// for it the order is reversed.
func (c *call) lookUpE2BName(n name, asTemplate func() error) ([]client.Snapshot, error) {
	if !n.canBeTemplate() {
		return c.findSnapshots(n)
	}
	if n.namespace != "" {
		if found, err := c.findSnapshots(n); !errors.Is(err, fault.SnapshotNotFound) {
			return found, err
		}
		return nil, asTemplate()
	}
	if err := asTemplate(); !errors.Is(err, fault.TemplateNotFound) {
		return nil, err
	}
	return c.findSnapshots(n)
}

func (c *call) createSnapshot() error {
	var in struct {
		Name   string `json:"name"`
		Memory *bool  `json:"memory"`
	}
	if err := c.read(&in); err != nil {
		return err
	}
	id, err := c.sandboxID()
	if err != nil {
		return err
	}
	req := client.SnapshotRequest{SandboxID: id, Memory: in.Memory}
	var replaced []client.Snapshot
	if in.Name != "" {
		if req.Name, replaced, err = c.snapshotName(in.Name); err != nil {
			return err
		}
	}
	s, err := c.api.CreateSnapshot(c.ctx, req)
	if err != nil {
		return c.unrepeatable(err)
	}
	// The snapshot of another tenant's sandbox is that tenant's, and replaces none of the operator's.
	replaced = slices.DeleteFunc(replaced, func(old client.Snapshot) bool { return old.Tenant != s.Tenant })
	if err := c.deleteSnapshots(replaced); err != nil { // the name resolves to the newest snapshot anyway
		c.log.WarnContext(c.ctx, "failed to delete a replaced snapshot", "name", req.Name, "error", err.Error())
	}
	return c.reply(http.StatusCreated, snapshotOf(*s))
}

// snapshotName returns the stored form of a new snapshot's name, and the snapshots that have it now.
func (c *call) snapshotName(given string) (string, []client.Snapshot, error) {
	n, err := parseName(given)
	if err != nil {
		return "", nil, err
	}
	if n.isSnapshotID() {
		return "", nil, fault.New(fault.InvalidInput, "name %q: must not have the form of a snapshot id", given)
	}
	if n.namespace == "" && n.canBeTemplate() { // a template would hide the snapshot
		if _, err := c.api.GetTemplate(c.ctx, n.template()); err == nil {
			return "", nil, fault.New(fault.AlreadyExists, "name %q belongs to a template", given)
		} else if !errors.Is(err, fault.TemplateNotFound) {
			return "", nil, err
		}
	}
	holders, err := c.findSnapshots(n)
	if errors.Is(err, fault.SnapshotNotFound) {
		err = nil
	}
	return n.String(), holders, err
}

func (c *call) deleteSnapshots(list []client.Snapshot) error {
	for _, s := range list {
		if err := c.api.DeleteSnapshot(c.ctx, s.SnapshotID); err != nil && !errors.Is(err, fault.SnapshotNotFound) {
			return err
		}
	}
	return nil
}

func (c *call) listSnapshots() error {
	limit, err := c.number("limit", maxPage, 1, maxPage)
	if err != nil {
		return err
	}
	q := client.SnapshotQuery{Own: true, SandboxID: c.query("sandboxID"), Limit: int(limit), Cursor: c.query("nextToken")}
	var n name
	if given := c.query("name"); given != "" {
		if n, err = parseName(given); err != nil {
			return err
		}
		q.NamePrefix = n.prefix()
	}
	var page client.SnapshotListResponse
	if n.isSnapshotID() || n.tag != "" {
		page.Data, err = c.findSnapshots(n)
	} else {
		page, err = c.api.ListSnapshotsPage(c.ctx, q)
	}
	if err != nil && !errors.Is(err, fault.SnapshotNotFound) {
		return err
	}
	list := []snapshotInfo{}
	for _, s := range page.Data {
		if !notReady(s) && (q.SandboxID == "" || s.SandboxID == q.SandboxID) {
			list = append(list, snapshotOf(s))
		}
	}
	return c.replyPage(list, page.Next)
}
