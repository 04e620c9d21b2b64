package lifecycle

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// snapshotCreator is the name under which the request IDs of snapshots are remembered.
const snapshotCreator = "snapshot"

func snapshotView(n sandbox.Snapshot, tenant string) client.Snapshot {
	if n.State == sandbox.SnapCreating {
		n.Bytes = 0 // Until it is ready, its size is only a reservation.
	}
	return client.Snapshot{
		SnapshotID: string(n.ID), Tenant: tenant, Name: n.Name, Status: roleapi.SnapshotStatus.WireName(n.State),
		SandboxID: string(n.SandboxID), TemplateID: string(n.TemplateID), HostID: string(n.HostID), Driver: n.Driver,
		Memory: n.WithMemory, SizeBytes: n.Bytes, Error: n.Error, CreatedAt: httpapi.Timestamp(n.CreatedAt),
	}
}

func (svc *Service) snapshotResponse(r *http.Request, id string, n sandbox.Snapshot, err error) (client.SnapshotResponse, error) {
	if err != nil {
		return client.SnapshotResponse{}, err
	}
	view := snapshotView(n, svc.DB.TenantNamer(r.Context())(n.Tenant))
	view.Durable, err = svc.Copies.Describe(r.Context(), string(n.ID))
	return client.SnapshotResponse{Envelope: httpapi.OK(r, id), Snapshot: &view}, err
}

func (svc *Service) serveSnapshot(r *http.Request, req client.SnapshotRequest) (resp client.SnapshotResponse, err error) {
	if err := cmp.Or(spec.CheckSandboxID(req.SandboxID), spec.CheckRequestID(req.RequestID)); err != nil {
		return resp, err
	}
	if len(req.Name) > spec.MaxSnapshotName || !spec.IsName(req.Name) {
		return resp, fault.New(fault.InvalidInput, "name %.64q: must be text of at most %d bytes", req.Name, spec.MaxSnapshotName)
	}
	n, err := svc.CreateSnapshot(r.Context(), req, 0)
	if err == nil && req.Durable {
		_, err = svc.Copies.Persist(r.Context(), n.Object())
	}
	if e, ok := errors.AsType[*fault.Error](err); ok && e.Code == fault.NotDurable && !errors.Is(err, fault.MemoryImageDamaged) {
		e.Remedy = "the snapshot is usable; fix the cause and run `paddock snapshot persist " + string(n.ID) + "`"
	}
	return svc.snapshotResponse(r, req.RequestID, n, err)
}

func (svc *Service) serveSnapshotPersist(r *http.Request, req client.SnapshotPersistRequest) (resp client.SnapshotResponse, err error) {
	if err := spec.CheckRequestID(req.RequestID); err != nil {
		return resp, err
	}
	n, err := svc.findSnapshot(r.Context(), req.SnapshotID)
	if err == nil {
		svc.Integrity.RepairBeforeUse(r.Context(), n.Object())
		_, err = svc.Copies.Persist(r.Context(), n.Object())
	}
	if err == nil {
		n, err = svc.DB.Snapshot(r.Context(), n.ID) // The repair may have changed the snapshot's error.
	}
	return svc.snapshotResponse(r, req.RequestID, n, err)
}

// CreateSnapshot snapshots a sandbox and returns when the snapshot is ready. A positive ttl makes
// it expire. A repeated request ID returns the same snapshot.
func (svc *Service) CreateSnapshot(ctx context.Context, req client.SnapshotRequest, ttl time.Duration) (sandbox.Snapshot, error) {
	return svc.CreateSnapshotForClones(ctx, req, ttl, 0)
}

// CreateSnapshotForClones is like CreateSnapshot. If clones is positive, the host saves only what new sandboxes need,
// and prepares to start that many.
func (svc *Service) CreateSnapshotForClones(
	ctx context.Context, req client.SnapshotRequest, ttl time.Duration, clones int,
) (n sandbox.Snapshot, err error) {
	sub := store.Submission{Holder: masterdb.Holder(ctx, snapshotCreator), ID: req.RequestID}
	if req.RequestID != "" {
		body, err := json.Marshal(req)
		if err != nil {
			return n, err
		}
		sum := sha256.Sum256(body)
		sub.Fingerprint = sum[:]
		bounded, cancel := context.WithTimeout(ctx, svc.TransitionTimeout)
		defer cancel()
		if n, found, err := svc.earlierSnapshot(bounded, sub); err != nil || found {
			return n, err
		}
	}
	err = svc.WithHost(ctx, sandbox.ID(req.SandboxID), func(s sandbox.Sandbox) (err error) {
		n, err = svc.createSnapshot(ctx, s, sub, req, ttl, clones)
		return err
	})
	return n, err
}

// createSnapshot snapshots a sandbox that is on a host.
func (svc *Service) createSnapshot(
	parent context.Context, s sandbox.Sandbox, sub store.Submission, req client.SnapshotRequest, ttl time.Duration, clones int,
) (n sandbox.Snapshot, err error) {
	ctx, cancel := context.WithTimeout(parent, svc.TransitionTimeout)
	defer cancel()
	if err := CheckNotBuilding(ctx, s); err != nil {
		return n, err
	}
	if mounts := spec.Writable(spec.NamedVolumes(s)); len(mounts) > 0 {
		return n, &fault.Error{
			Code: fault.Unsupported,
			Message: fmt.Sprintf("sandbox %s mounts volume %s, whose data a snapshot, clone or commit cannot include",
				s.ID, mounts[0].Name),
			Remedy: "mount the volume read-only, or copy the files out with `paddock sandbox cp`",
		}
	}
	if s.State == sandbox.Paused { // The snapshot would share any damage of the saved state.
		svc.Integrity.RepairBeforeUse(ctx, s.Object())
	}
	if filesOnly := req.Memory != nil && !*req.Memory; s.Asleep() || s.Phase() == sandbox.PhaseDamaged && !filesOnly {
		// A commit is the way to recover the intact files, so damage does not stop it.
		commit := ttl > 0 && clones == 0 && filesOnly
		if err := svc.Integrity.CheckBeforeCopy(ctx, s, commit); err != nil && !commit {
			return n, err
		}
	}
	// Ask the host for the artifact: the template may have been rebuilt since the create.
	reported, err := hostconn.CallByID(ctx, svc.Hosts, s.HostID,
		hostpb.HostServiceClient.GetSandbox, &hostpb.GetSandboxRequest{SandboxId: string(s.ID)})
	if err != nil {
		return n, err
	}
	request, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]byte, error) {
		return spec.EncodeSnapshot(s.WithEffectiveTimeout(tx.Now))
	})
	if err != nil {
		return n, err
	}
	fresh := sandbox.Snapshot{
		ID: sandbox.SnapshotID(id.New(sandbox.SnapshotPrefix)), Tenant: s.Tenant, Name: req.Name, SandboxID: s.ID,
		TemplateID: s.TemplateID, ArtifactID: template.ArtifactID(reported.GetSandbox().GetArtifactId()), HostID: s.HostID,
		Driver: reported.GetSandbox().GetDriver(), WithMemory: req.Memory == nil || *req.Memory, Request: request,
	}
	reserved := quota.ForSnapshot(s.Resources, fresh.WithMemory)
	fresh.Bytes = reserved.DiskBytes
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		add := func() ([]byte, error) {
			account, err := quota.Open(ctx, tx, s.Tenant)
			if err != nil {
				return nil, err
			}
			// The sandbox must still be on its host. From here on, the snapshot's row prevents its eviction.
			if s.State == sandbox.Paused {
				if now, err := sandboxdb.LockSandbox(ctx, tx, s.ID); err != nil || now.Evicted() {
					return nil, cmp.Or(err, StateError(now))
				}
			}
			if err := account.Take(reserved); err != nil {
				return nil, err
			}
			one := fresh
			if ttl > 0 {
				one.ExpiresAt = tx.Now.Add(ttl)
			}
			if n, err = sandboxdb.AddSnapshot(ctx, tx, one); err != nil {
				return nil, err
			}
			if err := audit.Record(audit.For(ctx, n.Tenant), tx, audit.ActionSnapshotCreate, string(n.ID),
				"sandbox", string(s.ID), "memory", strconv.FormatBool(n.WithMemory)); err != nil {
				return nil, err
			}
			return []byte(n.ID), outbox.Enqueue(ctx, tx, outbox.TopicSnapshot, n.ID, outboxDelay)
		}
		if sub.ID == "" {
			_, err := add()
			return err
		}
		resp, err := tx.Once(ctx, sub, add)
		if err == nil && string(resp) != string(n.ID) {
			n, err = sandboxdb.GetSnapshot(ctx, tx, sandbox.SnapshotID(resp))
		}
		return err
	})
	if err != nil {
		return n, err
	}
	if err := svc.Failpoint("master.snapshot.after_commit"); err != nil {
		return n, err
	}
	if s.Idle() {
		defer svc.KeepAlive(ctx, s)()
	}
	return svc.takeSnapshot(ctx, n, req.Memory != nil && *req.Memory, clones)
}

// earlierSnapshot finds the snapshot of an earlier request with the same ID and waits for it. A
// failed one is ignored.
func (svc *Service) earlierSnapshot(ctx context.Context, sub store.Submission) (n sandbox.Snapshot, found bool, err error) {
	for retry := backoff.New(masterdb.MinPollInterval, masterdb.MaxPollInterval); ; {
		err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
			resp, err := tx.Once(ctx, sub, func() ([]byte, error) { return nil, masterdb.ErrNewSubmission })
			if errors.Is(err, masterdb.ErrNewSubmission) {
				found = false
				return nil
			}
			if err != nil {
				return err
			}
			n, err = sandboxdb.GetSnapshot(ctx, tx, sandbox.SnapshotID(resp))
			found = err == nil && (n.State == sandbox.SnapReady || n.State == sandbox.SnapCreating)
			if found || err != nil && !errors.Is(err, fault.SnapshotNotFound) {
				return err
			}
			return tx.DeleteResponse(ctx, sub.Holder, sub.ID, resp)
		})
		if err != nil || !found || n.State == sandbox.SnapReady {
			return n, found, err
		}
		if retry.Wait(ctx) != nil {
			return n, true, fault.Wrap(fault.SnapshotNotReady, ctx.Err(), "snapshot %s of this request is still being created", n.ID)
		}
	}
}

func (svc *Service) serveSnapshots(r *http.Request) (client.SnapshotListResponse, error) {
	q := r.URL.Query()
	resp := client.SnapshotListResponse{Envelope: httpapi.OK(r, ""), Data: []client.Snapshot{}}
	f := sandboxdb.SnapshotFilter{
		SandboxID: sandbox.ID(q.Get("sandbox_id")), NamePrefix: q.Get("name_prefix"),
		After: sandbox.SnapshotID(q.Get("cursor")), States: masterdb.ListedSnapshotStates,
	}
	limit, err := httpapi.ParseLimit(r)
	if err != nil {
		return resp, err
	}
	if f.After != "" && !sandbox.IsSnapshotID(string(f.After)) {
		return resp, httpapi.ErrCursor
	}
	f.Owners = svc.DB.ListedOwners(r.Context(), q)
	f.Limit = limit + 1
	var stored map[string]sandbox.Copy
	list, err := store.Read(r.Context(), svc.DB, func(tx *store.Tx) (list []sandbox.Snapshot, err error) {
		if list, err = sandboxdb.ListSnapshots(r.Context(), tx, f); err == nil {
			stored, err = copies.Of(r.Context(), tx, list)
		}
		return list, err
	})
	if len(list) > limit {
		list, resp.Next = list[:limit], string(list[limit-1].ID)
	}
	nameOf := svc.DB.TenantNamer(r.Context())
	for _, n := range list {
		view := snapshotView(n, nameOf(n.Tenant))
		view.Durable = copies.View(stored[string(n.ID)])
		resp.Data = append(resp.Data, view)
	}
	return resp, err
}

// findSnapshot returns the snapshot that a request names by its ID or its name.
func (svc *Service) findSnapshot(ctx context.Context, ref string) (n sandbox.Snapshot, err error) {
	if err := spec.CheckSnapshotRef(ref); err != nil {
		return n, err
	}
	id, err := svc.DB.SnapshotID(ctx, ref)
	if err != nil {
		return n, err
	}
	return svc.DB.Snapshot(ctx, id)
}

func (svc *Service) serveSnapshotInfo(r *http.Request) (resp client.SnapshotResponse, err error) {
	n, err := svc.findSnapshot(r.Context(), r.URL.Query().Get("snapshot_id"))
	if err == nil && n.State == sandbox.SnapGone {
		err = fault.New(fault.SnapshotNotFound, "snapshot %s was deleted", n.ID)
	}
	return svc.snapshotResponse(r, "", n, err)
}

func (svc *Service) serveSnapshotDelete(r *http.Request, req client.SnapshotDeleteRequest) (resp client.Envelope, err error) {
	n, err := svc.findSnapshot(r.Context(), req.SnapshotID)
	if err != nil {
		return resp, err
	}
	hostErr, err := svc.DeleteSnapshot(r.Context(), n.ID)
	if hostErr != nil {
		return httpapi.OK(r, req.RequestID, "the snapshot is still on its host; the removal will be retried: "+hostErr.Error()), err
	}
	return httpapi.OK(r, req.RequestID), err
}

// DeleteSnapshot deletes a snapshot. If its host cannot remove it now, hostErr is the cause and the
// outbox retries.
func (svc *Service) DeleteSnapshot(ctx context.Context, id sandbox.SnapshotID) (hostErr, err error) {
	var n sandbox.Snapshot
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if n, err = sandboxdb.GetSnapshot(ctx, tx, id); err != nil {
			return err
		}
		if n.State == sandbox.SnapGone {
			return fault.New(fault.SnapshotNotFound, "snapshot %s was deleted", id)
		}
		if err := audit.Record(audit.For(ctx, n.Tenant), tx, audit.ActionSnapshotDelete, string(id)); err != nil {
			return err
		}
		n, err = svc.DeleteSnapshotTx(ctx, tx, n, outboxDelay)
		return err
	})
	if err != nil {
		return nil, err
	}
	svc.Copies.Erase(ctx, string(id))
	if err := svc.Failpoint("master.snapshot_delete.after_commit"); err != nil {
		return nil, err
	}
	return svc.eraseSnapshot(ctx, n), nil
}
