package lifecycle

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	// snapshotCreator holds the submissions of snapshots.
	snapshotCreator = "snapshot"
	maxSnapshotName = 128
)

func showSnapshot(n sandbox.Snapshot) cubeapi.Snapshot {
	return cubeapi.Snapshot{
		SnapshotID: string(n.ID), Name: n.Name, Status: cubeapi.SnapshotStatus.Word(n.State), SandboxID: string(n.SandboxID), TemplateID: string(n.TemplateID), HostID: string(n.HostID), Driver: n.Driver,
		Memory: n.WithMemory, SizeBytes: n.Bytes, Error: n.Error, CreatedAt: httpapi.Timestamp(n.CreatedAt),
	}
}

func answerSnapshot(w http.ResponseWriter, r *http.Request, id string, n sandbox.Snapshot, err error, said ...string) {
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	shown := showSnapshot(n)
	answer := cubeapi.SnapshotAnswer{Envelope: cubeapi.OK(httpapi.ResponseID(r, id)), Snapshot: &shown}
	answer.Warnings = said
	serve.WriteJSON(w, http.StatusOK, answer)
}

func (svc *Service) serveSnapshot(w http.ResponseWriter, r *http.Request) {
	var req cubeapi.SnapshotRequest
	unknown, err := serve.ReadJSONWarn(r, httpapi.MaxBodyBytes, &req)
	if err == nil {
		err = spec.CheckSandboxID(req.SandboxID)
	}
	if err == nil {
		err = spec.CheckRequestID(req.RequestID)
	}
	if err == nil && (len(req.Name) > maxSnapshotName || !spec.IsName(req.Name)) {
		err = fault.New(fault.InvalidInput, "name %.64q: at most %d bytes of text", req.Name, maxSnapshotName)
	}
	var n sandbox.Snapshot
	if err == nil {
		n, err = svc.CreateSnapshot(r.Context(), req, 0)
	}
	answerSnapshot(w, r, req.RequestID, n, err, httpapi.UnknownFieldWarnings(unknown)...)
}

// CreateSnapshot keeps the state of a sandbox, which goes on, and returns when it is
// kept. With a time it is deleted after that. The same request again answers the
// same snapshot.
func (svc *Service) CreateSnapshot(whole context.Context, req cubeapi.SnapshotRequest, lasts time.Duration) (n sandbox.Snapshot, err error) {
	ctx, cancel := context.WithTimeout(whole, svc.TransitionTimeout)
	defer cancel()
	sub := store.Submission{Holder: snapshotCreator, ID: req.RequestID}
	if req.RequestID != "" {
		body, err := json.Marshal(req)
		if err != nil {
			return n, err
		}
		sum := sha256.Sum256(body)
		sub.Fingerprint = sum[:]
		if n, found, err := svc.earlierSnapshot(ctx, sub); err != nil || found {
			return n, err
		}
	}
	s, err := svc.atRest(ctx, sandbox.ID(req.SandboxID))
	if err != nil {
		return n, err
	}
	if s.State != sandbox.Running && s.State != sandbox.Paused {
		return n, StateError(s)
	}
	client, err := svc.Hosts.ClientByID(ctx, s.HostID)
	if err != nil {
		return n, err
	}
	// Which bytes it is over, its host knows: its template may be made of others
	// by now.
	bounded, done := context.WithTimeout(ctx, hostconn.CallTimeout)
	shown, err := client.GetSandbox(bounded, sandboxOf(s.ID))
	done()
	if err = hostconn.Error(ctx, err, s.HostID); err != nil {
		return n, err
	}
	request, err := spec.EncodeSnapshot(s)
	if err != nil {
		return n, err
	}
	fresh := sandbox.Snapshot{
		ID: sandbox.SnapshotID(id.New(sandbox.SnapshotPrefix)), Name: req.Name, SandboxID: s.ID, TemplateID: s.TemplateID, ArtifactID: artifactIn(shown.GetSandbox()), HostID: s.HostID,
		Driver: shown.GetSandbox().GetDriver(), WithMemory: req.Memory == nil || *req.Memory, Request: request,
	}
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		add := func() ([]byte, error) {
			one := fresh
			if lasts > 0 {
				one.ExpiresAt = tx.Now.Add(lasts)
			}
			var err error
			if n, err = sandboxdb.AddSnapshot(ctx, tx, one); err != nil {
				return nil, err
			}
			if err := audit.Record(ctx, tx, audit.ActionSnapshotCreate, string(n.ID), "sandbox", string(s.ID), "memory", strconv.FormatBool(n.WithMemory)); err != nil {
				return nil, err
			}
			return []byte(n.ID), enqueueSnapshot(ctx, tx, n.ID, followUp)
		}
		if sub.ID == "" {
			_, err := add()
			return err
		}
		answer, err := tx.Once(ctx, sub, add)
		if err == nil && string(answer) != string(n.ID) {
			n, err = sandboxdb.GetSnapshot(ctx, tx, sandbox.SnapshotID(answer))
		}
		return err
	})
	if err != nil {
		return n, err
	}
	if err := svc.Failpoint("master.snapshot.after_commit"); err != nil {
		return n, err
	}
	return svc.keptSnapshot(ctx, n, req.Memory != nil && *req.Memory)
}

// earlierSnapshot finds what the same request made, and waits for it. One that
// failed counts for nothing.
func (svc *Service) earlierSnapshot(ctx context.Context, sub store.Submission) (n sandbox.Snapshot, found bool, err error) {
	for pause := masterdb.MinPollInterval; ; pause = min(2*pause, masterdb.MaxPollInterval) {
		err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
			answer, err := tx.Once(ctx, sub, func() ([]byte, error) { return nil, masterdb.ErrNewSubmission })
			if errors.Is(err, masterdb.ErrNewSubmission) {
				found = false
				return nil
			}
			if err != nil {
				return err
			}
			n, err = sandboxdb.GetSnapshot(ctx, tx, sandbox.SnapshotID(answer))
			found = err == nil && (n.State == sandbox.SnapReady || n.State == sandbox.SnapCreating)
			if found || err != nil && !errors.Is(err, fault.SnapshotNotFound) {
				return err
			}
			return tx.Forget(ctx, sub.Holder, sub.ID, answer)
		})
		if err != nil || !found || n.State == sandbox.SnapReady {
			return n, found, err
		}
		if backoff.Sleep(ctx, pause) != nil {
			return n, true, fault.Wrap(fault.SnapshotNotReady, ctx.Err(), "snapshot %s of this request is being made", n.ID)
		}
	}
}

func (svc *Service) serveSnapshots(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	answer := cubeapi.SnapshotListAnswer{Envelope: cubeapi.OK(httpapi.RequestID(r)), Data: []cubeapi.Snapshot{}}
	f := sandboxdb.SnapshotFilter{SandboxID: sandbox.ID(q.Get("sandbox_id")), After: sandbox.SnapshotID(q.Get("cursor")), States: masterdb.ListedSnapshotStates}
	limit, err := httpapi.ParseLimit(r)
	if err == nil && f.After != "" {
		if spec.CheckSnapshotID(string(f.After)) != nil {
			err = fault.New(fault.InvalidInput, "cursor: it is none that this list gave")
		}
	}
	if err == nil {
		f.Limit = limit + 1
		err = svc.DB.View(r.Context(), func(tx *store.Tx) error {
			list, err := sandboxdb.ListSnapshots(r.Context(), tx, f)
			answer.Data = answer.Data[:0]
			for i, n := range list {
				if i == limit {
					answer.Next = string(list[limit-1].ID)
					break
				}
				answer.Data = append(answer.Data, showSnapshot(n))
			}
			return err
		})
	}
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	serve.WriteJSON(w, http.StatusOK, answer)
}

func (svc *Service) serveSnapshotInfo(w http.ResponseWriter, r *http.Request) {
	given := r.URL.Query().Get("snapshot_id")
	err := spec.CheckSnapshotID(given)
	var n sandbox.Snapshot
	if err == nil {
		n, err = svc.DB.Snapshot(r.Context(), sandbox.SnapshotID(given))
	}
	if err == nil && n.State == sandbox.SnapGone {
		err = fault.New(fault.SnapshotNotFound, "snapshot %s was deleted", n.ID)
	}
	answerSnapshot(w, r, "", n, err)
}

// serveSnapshotDelete deletes a snapshot. A host that is away removes it later.
func (svc *Service) serveSnapshotDelete(w http.ResponseWriter, r *http.Request) {
	var req cubeapi.SnapshotDeleteRequest
	err := serve.ReadJSON(r, httpapi.MaxBodyBytes, &req)
	if err == nil {
		err = spec.CheckSnapshotID(req.SnapshotID)
	}
	var said []string
	if err == nil {
		var late error
		if late, err = svc.DeleteSnapshot(r.Context(), sandbox.SnapshotID(req.SnapshotID)); late != nil {
			said = append(said, "its host has it still, and is told again: "+late.Error())
		}
	}
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	answer := cubeapi.OK(httpapi.ResponseID(r, req.RequestID))
	answer.Warnings = said
	serve.WriteJSON(w, http.StatusOK, answer)
}

// DeleteSnapshot takes a snapshot out of use and removes it from its host. late
// is why that has it still.
func (svc *Service) DeleteSnapshot(ctx context.Context, id sandbox.SnapshotID) (late, err error) {
	var n sandbox.Snapshot
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if n, err = sandboxdb.GetSnapshot(ctx, tx, id); err != nil {
			return err
		}
		if n.State == sandbox.SnapGone {
			return fault.New(fault.SnapshotNotFound, "snapshot %s was deleted", id)
		}
		if err := audit.Record(ctx, tx, audit.ActionSnapshotDelete, string(id)); err != nil {
			return err
		}
		n, err = svc.DeleteSnapshotTx(ctx, tx, n, followUp)
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := svc.Failpoint("master.snapshot_delete.after_commit"); err != nil {
		return nil, err
	}
	return svc.eraseSnapshot(ctx, n), nil
}
