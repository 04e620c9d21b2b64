package templates

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

func jobView(j template.Job) *client.Job {
	started := map[string]int64{}
	for p, t := range j.PhaseTimes {
		started[roleapi.Phases.WireName(p)] = t.UnixMilli()
	}
	k, _ := spec.DecodeTemplate(j.Request) // an undecodable request must not hide its job
	return &client.Job{
		Resources: templateSizes(k.FromImageRequest), Warnings: jobWarnings(j),
		JobID: string(j.ID), TemplateID: string(j.TemplateID), RequestID: j.RequestID, AttemptNo: j.AttemptNo, RetryOfJobID: string(j.RetryOf), Operation: roleapi.Operations.WireName(j.Operation),
		RedoMode: roleapi.RedoModes.WireName(j.Plan.RedoMode), RedoScope: j.Plan.Scope, ResumePhase: roleapi.Phases.WireName(j.Plan.ResumePhase),
		ArtifactID: string(j.ArtifactID), SpecFingerprint: j.Spec, Priority: j.Priority, Status: roleapi.JobStatus[j.State], Phase: roleapi.Phases.WireName(j.Phase), Progress: j.Progress, ErrorMessage: j.Error, ErrorCode: j.ErrorCode,
		ErrorRemedy:       fault.Of(fault.FromName(j.ErrorCode, 0, "")).Remedy,
		ExpectedNodeCount: j.Expected, ReadyNodeCount: j.Ready, FailedNodeCount: j.Failed, Alias: j.Alias, SourceImageRef: j.ImageRef, SourceImageDigest: j.Digest,
		PullTotalBytes: j.Pull.TotalBytes, PullDoneBytes: j.Pull.DoneBytes, PullTotalLayers: j.Pull.TotalLayers, PullDoneLayers: j.Pull.DoneLayers, PullBytesPerSecond: j.Pull.BytesPerSecond,
		PhaseStartedMS: started, CreatedAt: httpapi.Timestamp(j.CreatedAt), UpdatedAt: httpapi.Timestamp(j.ChangedAt),
	}
}

func artifactView(a template.Artifact) *client.Artifact {
	return &client.Artifact{ArtifactID: string(a.ID), ContentKey: a.ContentKey, SourceImageRef: a.ImageRef, SourceImageDigest: a.Digest, Ext4SHA256: a.SHA256, Ext4SizeBytes: a.SizeBytes, Status: roleapi.ArtifactStatus.WireName(a.State), LastError: a.Error}
}

func templateView(d template.Definition) client.Template {
	info := d.ImageRef
	if d.Digest != "" && !strings.HasSuffix(info, "@"+d.Digest) {
		info += "@" + d.Digest
	}
	k, _ := spec.DecodeTemplate(d.Request) // an undecodable request must not hide its template
	return client.Template{
		TemplateID: string(d.ID), Tenant: d.Tenant, Shared: d.Shared, Alias: d.Alias, DisplayName: d.Alias, InstanceType: d.InstanceType, Version: "v2", Status: roleapi.TemplateStatus.WireName(d.State), LastError: d.Error,
		ArtifactID: string(d.ArtifactID), CreatedAt: httpapi.Timestamp(d.CreatedAt), ImageInfo: info, JobID: string(d.JobID), Driver: k.Driver, Distribution: k.Distribution, Resources: templateSizes(k.FromImageRequest),
		IsImage: k.Commit != nil || k.Build != nil && k.Build.AsImage,
	}
}

func templateViews(ctx context.Context, tx *store.Tx, list []template.Definition) ([]client.Template, error) {
	ids := make([]template.ArtifactID, 0, len(list))
	names := make([]template.ID, 0, len(list))
	for _, d := range list {
		ids, names = append(ids, d.ArtifactID), append(names, d.ID)
	}
	backends, backendsErr := templatedb.Backends(ctx, tx, ids)
	sizes, sizesErr := templatedb.Sizes(ctx, tx, ids)
	tags, tagsErr := templatedb.TagsByTemplate(ctx, tx, callerTenant(ctx), names)
	pulled, pulledErr := templatedb.ImageTemplates(ctx, tx, names)
	page := make([]client.Template, 0, len(list))
	for _, d := range list {
		t := templateView(d)
		t.Backend, t.Tags, t.IsImage = backends[d.ArtifactID], tags[d.ID], t.IsImage || slices.Contains(pulled, d.ID)
		t.SizeBytes, _ = strconv.ParseInt(sizes[d.ArtifactID], 10, 64) // 0 without an artifact
		if !auth.PrincipalOf(ctx).Sees(d.Tenant) {
			t.Tenant, t.JobID, t.ArtifactID, t.Backend, t.LastError = "", "", "", "", ""
		}
		page = append(page, t)
	}
	return page, cmp.Or(backendsErr, sizesErr, tagsErr, pulledErr)
}

// unpublishedView describes a template that exists only as a running or failed job.
func unpublishedView(j template.Job) client.Template {
	d := template.Definition{ID: j.TemplateID, Tenant: j.Tenant, State: template.Creating, ArtifactID: j.ArtifactID, JobID: j.ID, ImageRef: j.ImageRef, Digest: j.Digest, CreatedAt: j.CreatedAt}
	if !j.State.Active() {
		d.State, d.Error = template.Failed, j.Error
	}
	if k, err := spec.DecodeTemplate(j.Request); err == nil {
		d.InstanceType, d.Request = k.InstanceType, j.Request
	}
	t := templateView(d)
	t.RequestedAlias = j.Alias
	return t
}

// jobResponse is the response to a call that submitted or changed a job, or failed with err.
func (svc *Service) jobResponse(r *http.Request, id string, j template.Job, err error, warnings ...string) (client.JobResponse, error) {
	if err != nil {
		return client.JobResponse{}, err
	}
	warnings = append(warnings, svc.sizeWarnings(r.Context(), j.Request)...)
	return client.JobResponse{Envelope: httpapi.OK(r, id, warnings...), Job: jobView(j)}, nil
}

// changeTemplate runs change in a transaction, and responds with the template that it returns.
func (svc *Service) changeTemplate(r *http.Request, change func(tx *store.Tx) (template.Definition, error)) (client.TemplateResponse, error) {
	resp := client.TemplateResponse{Envelope: httpapi.OK(r, "")}
	err := svc.DB.UpdateWithRetry(r.Context(), func(tx *store.Tx) error {
		d, err := change(tx)
		if err == nil {
			resp.Template, err = templateDetail(r.Context(), tx, d, false)
		}
		return err
	})
	svc.nameOwners(r.Context(), &resp.Template)
	return resp, err
}

// templateDetail describes a template with its replicas. Only its owner and operators see those, and
// the request.
func templateDetail(ctx context.Context, tx *store.Tx, d template.Definition, request bool) (client.Template, error) {
	page, err := templateViews(ctx, tx, []template.Definition{d})
	if err != nil {
		return client.Template{}, err
	}
	t := page[0]
	if !auth.PrincipalOf(ctx).Sees(d.Tenant) {
		return t, nil
	}
	if request {
		if t.CreateRequest, err = visibleRequest(ctx, d.Request); err != nil {
			return t, err
		}
		a, err := templatedb.GetArtifact(ctx, tx, d.ArtifactID)
		if err != nil && !errors.Is(err, fault.ArtifactNotFound) {
			return t, err
		}
		if a.Users != nil || a.Devcontainer != "" || a.HealthCheck != "" || a.StopSignal != "" || len(a.Labels) > 0 {
			t.Image = &client.TemplateImage{
				User: a.User, Users: a.Users, DevcontainerMetadata: a.Devcontainer, HealthCheck: healthCheckOf(a.HealthCheck), Labels: a.Labels, StopSignal: a.StopSignal,
			}
		}
	}
	if d.State == template.Deleting {
		if t.PendingHosts, err = pendingHosts(ctx, tx, d.ArtifactID); err != nil {
			return t, err
		}
	}
	list, err := replicasOf(ctx, tx, d)
	for _, p := range list {
		view := client.Replica{NodeID: string(p.HostID), Status: roleapi.ReplicaStatus(p.State), Phase: roleapi.ReplicaPhaseOf(p), ArtifactID: string(p.ArtifactID), LastJobID: string(p.JobID), LastErrorPhase: roleapi.ReplicaErrorPhase(p), CleanupRequired: p.State != template.ReplicaReady, ErrorMessage: p.Error}
		f, hostErr := sandboxdb.GetHost(ctx, tx, p.HostID)
		if hostErr != nil && !errors.Is(hostErr, fault.HostUnknown) {
			return t, hostErr
		}
		view.NodeIP, view.InstanceType = hostAddress(ctx, f.IP), f.InstanceType
		t.Replicas = append(t.Replicas, view)
	}
	return t, err
}

// templateSizes resolves the sizes of a template's request. It returns nil for a
// request without valid sizes.
func templateSizes(r client.FromImageRequest) *client.TemplateResources {
	disk, err := sandbox.Bytes(r.WritableLayerSize, "Gi")
	res, resErr := spec.Resources(r.Overrides, nil, disk)
	shm, shmErr := spec.ShmSize(r.Overrides, nil)
	most, maxErr := spec.Maximum(r.Overrides)
	if cmp.Or(err, resErr, shmErr, maxErr) != nil {
		return nil
	}
	sizes := &client.TemplateResources{MilliCPU: res.MilliCPU, MemBytes: res.MemBytes, DiskBytes: disk, ShmBytes: cmp.Or(shm, spec.DefaultShmBytes), MaxMilliCPU: most.MilliCPU, MaxMemBytes: most.MemBytes}
	if gpu := spec.GPU(r.Overrides, nil); gpu.Count > 0 {
		sizes.GPU = &gpu
	}
	return sizes
}

// sizeWarnings describes what is probably unintended in the sizes of a stored
// template request: a bare number of GiB, or more than any host offers.
func (svc *Service) sizeWarnings(ctx context.Context, stored []byte) (list []string) {
	k, _ := spec.DecodeTemplate(stored) // an undecodable request has no sizes
	size := templateSizes(k.FromImageRequest)
	if size == nil {
		return nil
	}
	if !sandbox.HasUnit(k.WritableLayerSize) {
		list = append(list, fmt.Sprintf("the writable layer size %s has no unit and counts in GiB: each sandbox gets %s", k.WritableLayerSize, sandbox.FormatBytes(size.DiskBytes)))
	}
	hosts, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]host.Record, error) {
		return sandboxdb.ListHosts(ctx, tx)
	})
	if err != nil { // a missing warning must not fail the request
		svc.Log.WarnContext(ctx, "failed to compare the template's sizes with host capacity", slog.String("error", err.Error()))
	}
	hosts = slices.DeleteFunc(hosts, func(f host.Record) bool {
		return !selects(k.FromImageRequest, f) || len(k.DistributionScope) == 0 && !f.Offers(k.Driver)
	})
	if w := oversizeWarning(*size, hosts); w != "" {
		list = append(list, w)
	}
	return list
}

// oversizeWarning explains why not even an empty host could run a sandbox of this
// size. It returns "" if one could, or if there are no hosts to compare with.
func oversizeWarning(size client.TemplateResources, hosts []host.Record) string {
	var nearest []string
	var name host.ID
	for _, f := range hosts {
		has := f.Allocatable
		var lacks []string
		if size.MilliCPU > has.MilliCPU {
			lacks = append(lacks, fmt.Sprintf("%s, not %s", sandbox.FormatCPU(has.MilliCPU), sandbox.FormatCPU(size.MilliCPU)))
		}
		if size.MemBytes > has.MemBytes {
			lacks = append(lacks, fmt.Sprintf("%s of memory, not %s", sandbox.FormatBytes(has.MemBytes), sandbox.FormatBytes(size.MemBytes)))
		}
		if size.DiskBytes > has.DiskBytes {
			lacks = append(lacks, fmt.Sprintf("%s of disk, not %s", sandbox.FormatBytes(has.DiskBytes), sandbox.FormatBytes(size.DiskBytes)))
		}
		if lacks == nil {
			return ""
		}
		if nearest == nil || len(lacks) < len(nearest) {
			nearest, name = lacks, f.ID
		}
	}
	if nearest == nil {
		return ""
	}
	return fmt.Sprintf("no host can fit a sandbox of this template: host %s offers %s", name, strings.Join(nearest, "; "))
}
