package templates

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// commitRequestPrefix starts the request ID of a snapshot taken for a commit.
const commitRequestPrefix = "commit:"

const maxCommitConfig = 256 << 10 // bytes

// serveCommit creates a template from the disk of a sandbox or snapshot. It submits a build with
// the snapshot as its image, and responds with the job.
func (svc *Service) serveCommit(r *http.Request, req client.CommitRequest) (resp client.JobResponse, err error) {
	req.RequestID = httpapi.ResponseID(r, req.RequestID)
	if err := checkCommit(req); err != nil {
		return resp, err
	}
	j, err := svc.commit(r.Context(), req)
	return svc.jobResponse(r, req.RequestID, j, err)
}

func checkCommit(r client.CommitRequest) error {
	if err := spec.CheckRequestID(r.RequestID); err != nil {
		return err
	}
	if r.Alias != "" {
		if err := template.CheckAlias(r.Alias); err != nil {
			return err
		}
	}
	switch {
	case r.Image != nil && (len(r.Image.Config) > maxCommitConfig || !json.Valid([]byte(r.Image.Config))):
		return fault.New(fault.InvalidInput, "image.config must be JSON of at most %d KiB", maxCommitConfig>>10)
	case (r.SandboxID == "") == (r.SnapshotID == ""):
		return fault.New(fault.InvalidInput, "exactly one of sandbox_id and snapshot_id is required")
	case r.SnapshotID != "":
		return spec.CheckSnapshotRef(r.SnapshotID)
	}
	return spec.CheckSandboxID(r.SandboxID)
}

// commit submits the job. For a sandbox it first takes a disk-only snapshot, because the job may be
// queued or restarted and must see the same data each time. That snapshot is deleted when the build
// ends or its TTL expires.
func (svc *Service) commit(ctx context.Context, req client.CommitRequest) (template.Job, error) {
	if j, found, err := svc.findCommitJob(ctx, req); err != nil || found {
		return j, err
	}
	// submit checks this too, but only after the snapshot has been taken.
	if err := svc.DB.View(ctx, func(tx *store.Tx) error { return checkAliasMove(ctx, tx, req.Alias) }); err != nil {
		return template.Job{}, err
	}
	id, err := svc.snapshotToCommit(ctx, req)
	if err != nil {
		return template.Job{}, err
	}
	var build client.FromImageRequest
	var owner string
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		n, err := masterdb.ReadySnapshot(ctx, tx, id)
		if err != nil {
			return err
		}
		d, err := templatedb.GetDefinition(ctx, tx, n.TemplateID)
		if err != nil {
			return err
		}
		k, err := spec.DecodeTemplate(d.Request)
		if err != nil {
			return err
		}
		was, err := spec.DecodeSnapshot(n)
		if err != nil {
			return err
		}
		// Inherit the other settings from the snapshot's template. A custom guest agent is not
		// stored, so the default one replaces it.
		build, owner = k.FromImageRequest, n.Tenant
		build.RequestID, build.Alias, build.SourceImageRef, build.EnvdSHA256, build.Priority, build.DistributionScope = req.RequestID, req.Alias, client.SnapshotRefPrefix+string(n.ID), "", 0, nil
		build.Build, build.WritableLayerSize = nil, cmp.Or(was.WritableLayerSize, build.WritableLayerSize)
		build.Commit = req.Image
		if req.Image != nil && build.Overrides != nil {
			o := build.Overrides
			o.Command, o.Args, o.Envs, o.WorkingDir, o.Probe = nil, nil, nil, "", nil
		}
		return audit.Record(audit.For(ctx, owner), tx, audit.ActionSandboxCommit, string(n.SandboxID), "snapshot", string(n.ID), "alias", req.Alias)
	})
	if err == nil {
		err = normalizeSpec(&build)
	}
	if err != nil {
		return template.Job{}, err
	}
	j, err := svc.submit(ctx, owner, build)
	if errors.Is(err, fault.QuotaExceeded) && req.SandboxID != "" {
		_ = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { // if this fails, the snapshot expires
			return svc.releaseCommitSnapshot(ctx, tx, template.Job{ImageRef: build.SourceImageRef})
		})
		svc.Outbox.Notify(outbox.TopicSnapshot)
	}
	return j, err
}

// snapshotToCommit returns the snapshot that a commit names, or takes one of its sandbox.
func (svc *Service) snapshotToCommit(ctx context.Context, req client.CommitRequest) (sandbox.SnapshotID, error) {
	if req.SandboxID == "" {
		return svc.DB.SnapshotID(ctx, req.SnapshotID)
	}
	snapshotReq := client.SnapshotRequest{RequestID: commitRequestPrefix + req.RequestID, SandboxID: req.SandboxID, Name: "commit", Memory: new(false)}
	if err := spec.CheckRequestID(snapshotReq.RequestID); err != nil {
		return "", err
	}
	n, err := svc.Sandboxes.CreateSnapshot(ctx, snapshotReq, svc.Timings.CommitSnapshotTTL)
	return n.ID, err
}

// findCommitJob returns the job of an earlier submission of the same request.
func (svc *Service) findCommitJob(ctx context.Context, req client.CommitRequest) (j template.Job, found bool, err error) {
	err = svc.DB.View(ctx, func(tx *store.Tx) error {
		if j, found, err = templatedb.JobByRequest(ctx, tx, callerTenant(ctx), req.RequestID, template.OpCreate); err != nil || !found {
			return err
		}
		source, ok := snapshotOf(j)
		same := ok && j.Alias == req.Alias
		if n, err := sandboxdb.GetSnapshot(ctx, tx, source); same && err == nil {
			sameName := n.Name != "" && n.Name == req.SnapshotID
			same = string(n.SandboxID) == req.SandboxID || string(n.ID) == req.SnapshotID || sameName
		} else if err != nil && !errors.Is(err, fault.SnapshotNotFound) {
			return err
		}
		if !same {
			return fault.New(fault.SubmissionConflict, "request ID %s was already used for job %s", req.RequestID, j.ID)
		}
		return nil
	})
	return j, found, err
}

// snapshotOf returns a job's source snapshot, if it has one.
func snapshotOf(j template.Job) (sandbox.SnapshotID, bool) {
	ref, ok := strings.CutPrefix(j.ImageRef, client.SnapshotRefPrefix)
	ref, _, _ = strings.Cut(ref, "@")
	return sandbox.SnapshotID(ref), ok
}

// releaseCommitSnapshot deletes the snapshot taken for a commit once its build has succeeded or
// failed. It never deletes a snapshot that a user took.
func (svc *Service) releaseCommitSnapshot(ctx context.Context, tx *store.Tx, j template.Job) error {
	id, ok := snapshotOf(j)
	if !ok {
		return nil
	}
	n, err := sandboxdb.GetSnapshot(ctx, tx, id)
	if errors.Is(err, fault.SnapshotNotFound) || err == nil && (n.ExpiresAt.IsZero() || n.State == sandbox.SnapGone) {
		return nil
	}
	if err == nil {
		_, err = svc.Sandboxes.DeleteSnapshotTx(ctx, tx, n, 0)
	}
	return err
}

// serveSnapshotRoot streams a snapshot's root file system to the template center as a tar archive.
// An error after the first byte aborts the connection.
func (svc *Service) serveSnapshotRoot(w http.ResponseWriter, r *http.Request) error {
	ref := r.URL.Query().Get("snapshot_id")
	if err := spec.CheckSnapshotRef(ref); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	id, err := svc.DB.SnapshotID(ctx, ref)
	if err != nil {
		return err
	}
	n, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (sandbox.Snapshot, error) { return masterdb.ReadySnapshot(ctx, tx, id) })
	if err != nil {
		return err
	}
	if n.HostID, err = svc.SnapshotHost(ctx, n); err != nil {
		return err
	}
	client, err := svc.Hosts.ClientByID(ctx, n.HostID)
	if err != nil {
		return err
	}
	stream, err := client.ExportRoot(ctx, &hostpb.ExportRootRequest{SnapshotId: string(id)})
	if err != nil {
		return hostconn.Error(ctx, err, n.HostID)
	}
	part, err := stream.Recv()
	if err != nil && !errors.Is(err, io.EOF) {
		return hostconn.Error(ctx, err, n.HostID)
	}
	w.Header().Set("Content-Type", "application/x-tar")
	for err == nil {
		if _, writeErr := w.Write(part.GetData()); writeErr != nil {
			return nil // the client disconnected
		}
		part, err = stream.Recv()
	}
	if !errors.Is(err, io.EOF) {
		svc.Log.WarnContext(ctx, "failed to stream the snapshot's root file system", slog.String("snapshot_id", string(id)), slog.String("error", err.Error()))
		panic(http.ErrAbortHandler) // a truncated archive must not look complete
	}
	return nil
}
