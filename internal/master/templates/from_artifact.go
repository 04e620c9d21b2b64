package templates

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/grants"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/decode"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	// createWait is how long a create waits for distribution. The job continues afterwards.
	createWait         = 10 * time.Minute
	maxJobPollInterval = 250 * time.Millisecond
	runtimeHandler     = "cube"
	namespace          = "default"
	mediaExt4          = "ext4"
	versionTwo         = "v2"
)

// serveTemplateCreate creates a template from an existing artifact and responds when its hosts have
// it.
func (svc *Service) serveTemplateCreate(w http.ResponseWriter, r *http.Request) {
	var req client.TemplateCreateRequest
	unknown, err := serve.ReadJSONWarn(r, httpapi.MaxBodyBytes, &req)
	if err == nil && len(unknown) > 0 {
		err = fault.New(fault.Unsupported, "%s: unknown template field", strings.Join(unknown, ", "))
	}
	var resp client.TemplateResponse
	if err == nil {
		req.RequestID = httpapi.ResponseID(r, req.RequestID)
		resp.Envelope = roleapi.OK(req.RequestID)
		var j template.Job
		if j, err = svc.createTemplate(r.Context(), req); err == nil {
			err = svc.DB.View(r.Context(), func(tx *store.Tx) error {
				d, err := templatedb.GetDefinition(r.Context(), tx, j.TemplateID)
				if err == nil {
					resp.Template, err = templateDetail(r.Context(), tx, d, true)
				}
				return err
			})
		}
		if j.Error != "" {
			resp.Warnings = []string{j.Error}
		}
		resp.Warnings = append(resp.Warnings, svc.sizeWarnings(r.Context(), j.Request)...)
	}
	svc.nameOwners(r.Context(), &resp.Template)
	serve.Reply(w, r, resp, err)
}

// createTemplate submits a job that starts at distribution, and waits for it. Crash recovery,
// delete and redo therefore work as they do for a built template.
func (svc *Service) createTemplate(ctx context.Context, req client.TemplateCreateRequest) (template.Job, error) {
	k, err := toBuildRequest(req)
	if err == nil {
		err = normalizeSpec(&k.FromImageRequest)
	}
	if err == nil {
		err = checkMaximum(k.Overrides)
	}
	if err != nil {
		return template.Job{}, err
	}
	j, err := svc.storeCreate(ctx, k)
	if err != nil {
		return j, err
	}
	if err := svc.Failpoint("master.template.after_commit"); err != nil {
		return j, err
	}
	if j.State == template.JobDistributing {
		svc.startDistribution(ctx, j.ID)
	}
	return svc.awaitJob(ctx, j.ID)
}

// storeCreate stores the job. A repeated request returns the original job.
func (svc *Service) storeCreate(ctx context.Context, k spec.StoredTemplate) (j template.Job, err error) {
	fresh := template.Job{
		ID: template.JobID(id.New(template.JobPrefix)), TemplateID: template.ID(id.New(template.IDPrefix)), RequestID: k.RequestID, Operation: template.OpCreate, AttemptNo: 1,
		Tenant: callerTenant(ctx), Requester: callerTenant(ctx), Alias: k.Alias, Phase: template.PhaseDistributing, ArtifactID: template.ArtifactID(k.ArtifactID), PhaseTimes: template.PhaseTimes{},
	}
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		old, found, err := templatedb.JobByRequest(ctx, tx, fresh.Requester, k.RequestID, template.OpCreate)
		if err != nil {
			return err
		}
		if found {
			j = old
			return checkSameCreate(old, k)
		}
		a, err := visibleArtifact(ctx, tx, fresh.ArtifactID)
		if err == nil {
			err = checkServable(a)
		}
		if err == nil {
			err = checkClaims(k, a)
		}
		if err == nil {
			err = checkAliasMove(ctx, tx, k.Alias)
		}
		if err == nil {
			err = grants.CheckBuild(ctx, tx, k.FromImageRequest)
		}
		if err != nil {
			return err
		}
		k := k
		k.SourceImageRef = a.ImageRef
		fresh.ImageRef, fresh.Digest = a.ImageRef, a.Digest
		if fresh.Request, err = json.Marshal(k); err != nil {
			return err
		}
		if err := svc.checkHosts(ctx, tx, k.FromImageRequest); err != nil {
			return err
		}
		all, err := sandboxdb.ListHosts(ctx, tx)
		if err != nil {
			return err
		}
		hosts, err := svc.Distributor.targetHosts(all, k.FromImageRequest, tx.Now)
		if err != nil {
			return err
		}
		// Bump the version, so that a concurrent release of the artifact conflicts.
		if _, err := templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactStored); err != nil {
			return err
		}
		if j, err = insertJob(ctx, tx, fresh); err != nil {
			return err
		}
		enterPhase(&j, template.PhaseDistributing, progressDistributing, tx)
		j.Expected = len(hosts)
		if j, err = templatedb.MoveJob(ctx, tx, j, template.OnJobResumed); err != nil {
			return err
		}
		return errors.Join(audit.Record(ctx, tx, audit.ActionTemplateCreate, string(j.TemplateID), "job", string(j.ID), "artifact", string(a.ID), "alias", j.Alias),
			logJob(ctx, tx, j.ID, "using artifact %s for template %s", a.ID, j.TemplateID))
	})
	return j, err
}

// checkSameCreate rejects a different request that reuses an ID. It ignores the artifact's source
// image.
func checkSameCreate(old template.Job, k spec.StoredTemplate) error {
	was, err := spec.DecodeTemplate(old.Request)
	if err != nil {
		return err
	}
	k.SourceImageRef = was.SourceImageRef
	stored, err := json.Marshal(k)
	if err != nil {
		return err
	}
	return checkSameRequest(old, stored)
}

// awaitJob polls a job, with backoff, until it ends. A failed job returns its error.
func (svc *Service) awaitJob(ctx context.Context, id template.JobID) (template.Job, error) {
	ctx, cancel := context.WithTimeout(ctx, createWait)
	defer cancel()
	poll := backoff.New(masterdb.MinPollInterval, maxJobPollInterval)
	for {
		j, err := svc.DB.Job(ctx, id)
		switch {
		case ctx.Err() != nil:
			return j, fault.Wrap(fault.DeadlineExceeded, ctx.Err(), "job %s is still running", id)
		case err != nil:
			return j, err
		case j.State == template.JobFailed:
			return j, fault.FromName(j.ErrorCode, 0, fmt.Sprintf("job %s: %s", id, strings.TrimSuffix(j.Error, ": "+j.ErrorCode)))
		case j.State == template.JobReady:
			return j, nil
		}
		_ = poll.Wait(ctx) // the next iteration reports the timeout
	}
}

// toBuildRequest converts a create request to a build request for an existing artifact, and rejects
// unsupported fields.
func toBuildRequest(r client.TemplateCreateRequest) (k spec.StoredTemplate, err error) {
	if err := checkCreateRequest(r); err != nil {
		return k, err
	}
	c := r.Containers[0]
	o := c.ContainerOverride
	k.Labels, k.ArtifactID, k.Claims = r.Labels, c.Image.Image, c.Image.Annotations
	k.FromImageRequest = client.FromImageRequest{
		RequestID: r.RequestID, Alias: r.Alias, DisplayName: r.DisplayName, InstanceType: r.InstanceType, NetworkType: r.NetworkType, DistributionScope: r.Scope,
		Network: r.Network, LegacyNetwork: r.LegacyNetwork, WritableLayerSize: c.Image.WritableLayerSize, Driver: r.Driver, Distribution: r.Distribution,
	}
	// The writable layer's size can be set in four places, which must agree.
	for place, size := range map[string]string{"annotations": r.Annotations[client.AnnotationWritable], "image.annotations": c.Image.Annotations[client.AnnotationWritable], "volumes": ""} {
		if place == "volumes" {
			if size, err = rootfsVolume(r.Volumes); err != nil {
				return k, err
			}
		}
		if k.WritableLayerSize, err = spec.MergeAlias("writable_layer_size", k.WritableLayerSize, place, size); err != nil {
			return k, err
		}
	}
	o.VolumeMounts = slices.DeleteFunc(slices.Clone(o.VolumeMounts), func(v client.VolumeMount) bool {
		return v.Name == client.VolumeRootfs && path.Clean(v.ContainerPath) == "/"
	})
	if len(o.VolumeMounts) == 0 {
		o.VolumeMounts = nil
	}
	if k.ExposedPorts, err = spec.ParsePorts(r.Annotations[client.AnnotationPorts]); err != nil {
		return k, err
	}
	if o.Annotations, err = mergeAnnotations(r.Annotations, o.Annotations); err != nil {
		return k, err
	}
	k.Overrides = &o
	return k, nil
}

func checkCreateRequest(r client.TemplateCreateRequest) error {
	switch {
	case r.SnapshotDir != "":
		return fault.New(fault.Unsupported, "snapshot_dir: a template is created from an artifact, not from a snapshot")
	case len(r.Containers) != 1:
		return fault.New(fault.InvalidInput, "%d containers: exactly one is required", len(r.Containers))
	case r.InsID != "" || r.InsIP != "":
		return fault.New(fault.Unsupported, "ins_id, ins_ip: use distribution_scope to select hosts")
	case r.Timeout != nil && *r.Timeout != spec.NoTimeout && *r.Timeout != 0:
		return fault.New(fault.Unsupported, "timeout %d: templates have no timeout; set it when creating a sandbox", *r.Timeout)
	case r.RuntimeHandler != "" && r.RuntimeHandler != runtimeHandler:
		return fault.New(fault.Unsupported, "runtime_handler %.64q: only %s is supported", r.RuntimeHandler, runtimeHandler)
	case r.Namespace != "" && r.Namespace != namespace:
		return fault.New(fault.Unsupported, "namespace %.64q: only %s is supported", r.Namespace, namespace)
	}
	image := r.Containers[0].Image
	if err := template.CheckID(image.Image); err != nil {
		return fault.Wrap(fault.InvalidInput, err, "containers[0].image.image: must be an artifact ID; to build a template from an image, use %s", roleapi.PathFromImage)
	}
	if image.StorageMedia != "" && image.StorageMedia != mediaExt4 {
		return fault.New(fault.Unsupported, "storage_media %.64q: only %s is supported", image.StorageMedia, mediaExt4)
	}
	for key := range image.Annotations {
		switch key {
		case roleapi.AnnotationArtifact, roleapi.AnnotationSHA256, roleapi.AnnotationSize, client.AnnotationWritable:
		default:
			return fault.New(fault.Unsupported, "image.annotations %.128q", key)
		}
	}
	return checkLabels(r.Labels)
}

func checkLabels(labels map[string]string) error {
	if len(labels) > spec.MaxAnnotations {
		return fault.New(fault.InvalidInput, "%d labels exceed the limit of %d", len(labels), spec.MaxAnnotations)
	}
	for name, v := range labels {
		if name == "" || len(name)+len(v) > spec.MaxAnnotationBytes || !spec.IsName(name) || !spec.IsText(v) {
			return fault.New(fault.InvalidInput, "label %.64q: name and value must be text of at most %d bytes in total", name, spec.MaxAnnotationBytes)
		}
	}
	return nil
}

// checkClaims rejects a request whose annotations describe a different artifact.
func checkClaims(k spec.StoredTemplate, a template.Artifact) error {
	for key, have := range map[string]string{roleapi.AnnotationArtifact: string(a.ID), roleapi.AnnotationSHA256: a.SHA256, roleapi.AnnotationSize: strconv.FormatInt(a.SizeBytes, 10)} {
		if want, ok := k.Claims[key]; ok && want != have {
			return fault.New(fault.InvalidInput, "%s %.128q: artifact %s has %s", key, want, a.ID, have)
		}
	}
	return nil
}

// rootfsVolume returns the size of the writable layer and rejects any other volume.
func rootfsVolume(volumes []client.Volume) (size string, err error) {
	for _, v := range volumes {
		dir, ok := v.Source["empty_dir"]
		if v.Name != client.VolumeRootfs || !ok || len(v.Source) > 1 {
			return "", fault.New(fault.Unsupported, "volumes %.64q: the only supported volume is %s, an empty_dir", v.Name, client.VolumeRootfs)
		}
		var e client.EmptyDir
		unknown, err := decode.JSON(dir, &e)
		if err != nil {
			return "", fmt.Errorf("volumes %s: empty_dir: %w", v.Name, err)
		}
		if e.Medium != 0 || len(unknown) > 0 {
			return "", fault.New(fault.Unsupported, "volumes %s: empty_dir supports only size_limit and medium 0", v.Name)
		}
		if size, err = spec.MergeAlias("size_limit", size, "size_limit", e.SizeLimit); err != nil {
			return "", err
		}
	}
	return size, nil
}

// mergeAnnotations returns the annotations to store. It drops those that are handled elsewhere and
// rejects those that request an unsupported feature.
func mergeAnnotations(list, more map[string]string) (map[string]string, error) {
	all := map[string]string{}
	maps.Copy(all, more)
	for name, v := range list {
		switch {
		case name == client.AnnotationPorts || name == client.AnnotationWritable:
		case (name == roleapi.AnnotationVersion || name == roleapi.AnnotationVersion2) && v == versionTwo:
		case strings.HasPrefix(name, "cube.") || strings.HasPrefix(name, "com.cube.") || strings.HasPrefix(name, "com.node") || strings.HasPrefix(name, "com.netid") || name == "host-mount":
			return nil, fault.New(fault.Unsupported, "annotations %.128q", name)
		default:
			all[name] = v
		}
	}
	if len(all) == 0 {
		return nil, nil
	}
	return all, nil
}
