package create

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// serveClone creates copies of a sandbox from a temporary snapshot.
func (svc *Service) serveClone(w http.ResponseWriter, r *http.Request) {
	start := time.Now()
	var req client.CloneRequest
	err := readCounted(httpapi.Strict, r, &req)
	if err == nil {
		err = cmp.Or(spec.CheckSandboxID(req.SandboxID), spec.CheckRequestID(req.RequestID))
	}
	if err == nil && (req.Count < 0 || req.Count > client.MaxBatch) {
		err = fault.New(fault.InvalidInput, "count %d: must be 1 to %d", req.Count, client.MaxBatch)
	}
	req.Mode = cmp.Or(req.Mode, client.BatchAll)
	if err == nil && req.Mode != client.BatchAll && req.Mode != client.BatchBestEffort {
		err = fault.New(fault.InvalidInput, "mode %.64q: must be %s or %s", req.Mode, client.BatchAll, client.BatchBestEffort)
	}
	if err == nil {
		err = checkCreate(new(cloneSettings(req)))
	}
	var members []*member
	if err == nil {
		members, err = svc.clone(r, req)
	}
	svc.observeCreate(start, err)
	respondBatch(w, r, req.RequestID, batchResponse(req.Mode, members), err)
}

func (svc *Service) clone(r *http.Request, req client.CloneRequest) ([]*member, error) {
	ctx := r.Context()
	sub, err := cloneSubmission(ctx, req)
	if err != nil {
		return nil, err
	}
	if members, err := svc.earlierClones(ctx, &batch{allOrNothing: req.Mode == client.BatchAll, sub: sub}); err != nil || members != nil {
		return members, err
	}
	s, err := svc.DB.Sandbox(ctx, sandbox.ID(req.SandboxID))
	if err != nil {
		return nil, err
	}
	batch := client.SandboxBatchRequest{SandboxCreateRequest: cloneSettings(req), Count: max(1, req.Count), Mode: req.Mode}
	batch.Labels = maps.Clone(s.Metadata)
	queue, err := queueOf(r, &batch.SandboxCreateRequest)
	if err != nil {
		return nil, err
	}
	taken := client.SnapshotRequest{SandboxID: req.SandboxID, Memory: req.Memory, Name: "clone"}
	if req.RequestID != "" {
		taken.RequestID = "clone:" + req.RequestID
		batch.RequestID = req.RequestID
		if err := spec.CheckRequestID(taken.RequestID); err != nil {
			return nil, err
		}
	}
	// The snapshot expires if this process stops before deleting it.
	n, err := svc.Lifecycle.CreateSnapshotForClones(ctx, taken, svc.CloneSnapshotTTL, batch.Count)
	if err != nil {
		return nil, err
	}
	defer svc.deleteCloneSnapshot(ctx, n.ID)
	if err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		return audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxClone,
			req.SandboxID, "snapshot", string(n.ID), "count", strconv.Itoa(batch.Count))
	}); err != nil {
		return nil, err
	}
	batch.SnapshotID = string(n.ID)
	b, err := svc.newBatch(ctx, &batch)
	if err != nil {
		return nil, err
	}
	b.sub = sub
	return svc.admitBatch(ctx, queue, &batch, b)
}

// cloneSettings returns the settings in which clones differ from their source.
func cloneSettings(req client.CloneRequest) client.SandboxCreateRequest {
	r := client.SandboxCreateRequest{Timeout: req.Timeout, OnTimeout: req.OnTimeout, IdlePauseMS: req.IdlePauseMS, PausedRetention: req.PausedRetention}
	if req.AutoResume != nil {
		r.AutoResume = *req.AutoResume
		r.NoInherit = []string{client.SettingAutoResume}
	}
	return r
}

// cloneSubmission identifies a clone by its own request and not by that of its batch, whose
// snapshot is gone when the request is repeated.
func cloneSubmission(ctx context.Context, req client.CloneRequest) (store.Submission, error) {
	req.Count = max(1, req.Count)
	body, err := json.Marshal(req)
	sum := sha256.Sum256(body)
	return store.Submission{Holder: masterdb.Holder(ctx, batchCreator), ID: req.RequestID, Fingerprint: sum[:]}, err
}

// earlierClones returns the result of an earlier request with the same ID. It returns nil if there
// was none, or if that request failed.
func (svc *Service) earlierClones(ctx context.Context, b *batch) ([]*member, error) {
	if b.sub.ID == "" {
		return nil, nil
	}
	ids, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]string, error) { return b.earlier(ctx, tx) })
	if err != nil || ids == nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, svc.CreateTimeout)
	defer cancel()
	members, _, err := svc.followBatch(ctx, b, ids)
	return members, wrapTimeout(ctx, svc.CreateTimeout, err)
}

// deleteCloneSnapshot deletes the temporary snapshot, even if the caller has disconnected.
func (svc *Service) deleteCloneSnapshot(ctx context.Context, id sandbox.SnapshotID) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), hostconn.CallTimeout)
	defer cancel()
	hostErr, err := svc.Lifecycle.DeleteSnapshot(ctx, id)
	// A repeated request may have deleted the snapshot already.
	if err = errors.Join(hostErr, err); err != nil && !errors.Is(err, fault.SnapshotNotFound) {
		svc.Log.WarnContext(ctx, "failed to delete the snapshot of a clone; will retry",
			slog.String("snapshot_id", string(id)), slog.String("error", err.Error()))
	}
}
