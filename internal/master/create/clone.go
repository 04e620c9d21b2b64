package create

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// serveClone makes sandboxes that begin as another is at that moment. Its host
// keeps that for them, and forgets it when they are there.
func (svc *Service) serveClone(w http.ResponseWriter, r *http.Request) {
	began := time.Now()
	var req cubeapi.CloneRequest
	unknown, err := serve.ReadJSONWarn(r, httpapi.MaxBodyBytes, &req)
	if err == nil {
		err = spec.CheckSandboxID(req.SandboxID)
	}
	if err == nil {
		err = spec.CheckRequestID(req.RequestID)
	}
	if err == nil && (req.Count < 0 || req.Count > cubeapi.MaxBatch) {
		err = fault.New(fault.InvalidInput, "count %d: 1 to %d", req.Count, cubeapi.MaxBatch)
	}
	var parts []*part
	if err == nil {
		parts, err = svc.clone(r, req)
	}
	svc.createEnded(began, err)
	answer := showBatch(cubeapi.BatchAll, parts)
	switch {
	case err != nil && len(parts) > 0:
		serve.WriteErrorWith(w, r, err, answer)
	case err != nil:
		refuseCreate(w, r, err)
	default:
		answer.Envelope = cubeapi.OK(httpapi.ResponseID(r, req.RequestID))
		answer.Warnings = httpapi.UnknownFieldWarnings(unknown)
		serve.WriteJSON(w, http.StatusOK, answer)
	}
}

func (svc *Service) clone(r *http.Request, req cubeapi.CloneRequest) ([]*part, error) {
	ctx := r.Context()
	s, err := svc.DB.Sandbox(ctx, sandbox.ID(req.SandboxID))
	if err != nil {
		return nil, err
	}
	made := cubeapi.SandboxBatchRequest{Count: max(1, req.Count), Mode: cubeapi.BatchAll}
	made.Labels = maps.Clone(s.Metadata)
	who, err := tenantOf(r, &made.SandboxCreateRequest)
	if err != nil {
		return nil, err
	}
	taken := cubeapi.SnapshotRequest{SandboxID: req.SandboxID, Memory: req.Memory, Name: "clone"}
	if req.RequestID != "" {
		taken.RequestID, made.RequestID = "clone:"+req.RequestID, req.RequestID
		if err := spec.CheckRequestID(taken.RequestID); err != nil {
			return nil, err
		}
	}
	// Should this process end meanwhile, the time of the snapshot ends by itself.
	n, err := svc.Lifecycle.CreateSnapshot(ctx, taken, svc.Timings.CloneSnapshotTTL)
	if err != nil {
		return nil, err
	}
	if err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		return audit.Record(ctx, tx, audit.ActionSandboxClone, req.SandboxID, "snapshot", string(n.ID), "count", strconv.Itoa(made.Count))
	}); err != nil {
		return nil, err
	}
	made.SnapshotID = string(n.ID)
	parts, err := svc.createBatch(ctx, who, &made)
	if req.RequestID == "" || err != nil { // else the request may come again
		svc.dropClone(ctx, n.ID)
	}
	return parts, err
}

// dropClone forgets what clones were made of, whether or not the caller is
// still there.
func (svc *Service) dropClone(ctx context.Context, id sandbox.SnapshotID) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), hostconn.CallTimeout)
	defer cancel()
	late, err := svc.Lifecycle.DeleteSnapshot(ctx, id)
	if err = errors.Join(late, err); err != nil {
		svc.Log.WarnContext(ctx, "what clones were made of is deleted later", slog.String("snapshot_id", string(id)), slog.String("error", err.Error()))
	}
}
