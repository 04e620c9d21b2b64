package create

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// errImagePending is the cause of the error of a plan whose image has no template yet. Only a dry run reports it.
var errImagePending = errors.New("a dry run builds nothing, so it needs a template_id")

// imageTemplates maps the images of a create to their templates. It travels in the context, under templatesKey. The
// request itself keeps naming the image, so that a repeated request is equal to it even after the tag has moved.
type imageTemplates map[imageKey]template.ID

type (
	imageKey     struct{ reference, instanceType string }
	templatesKey struct{}
)

// withImageTemplate replaces the image of a request with its template, if it has one. Rows thus have the same
// content as those of any other create.
func withImageTemplate(ctx context.Context, r client.SandboxCreateRequest) client.SandboxCreateRequest {
	if ids, ok := ctx.Value(templatesKey{}).(imageTemplates); ok && r.Image != "" {
		r.TemplateID = string(ids[imageKey{r.Image, r.InstanceType}])
		r.Image = ""
	}
	return r
}

func checkImageFields(r *client.SandboxCreateRequest) error {
	switch {
	case r.Image == "" && r.RegistryUsername+r.RegistryPassword != "":
		return fault.New(fault.InvalidInput, "registry_username and registry_password require image")
	case r.Image != "" && r.TemplateID+r.SnapshotID+r.Annotations[client.AnnotationTemplate] != "":
		return fault.New(fault.InvalidInput, "image cannot be combined with template_id or snapshot_id")
	}
	return nil
}

// takeImage notes the image of a request, if any. It removes the credentials, so that they are neither stored nor hashed.
func (w *waitable) takeImage(r *client.SandboxCreateRequest) error {
	if err := checkImageFields(r); err != nil || r.Image == "" {
		return err
	}
	image := spec.Image{Reference: r.Image, InstanceType: r.InstanceType, Username: r.RegistryUsername, Password: r.RegistryPassword}
	r.RegistryUsername = ""
	r.RegistryPassword = ""
	if !slices.Contains(w.images, image) {
		w.images = append(w.images, image)
	}
	return nil
}

// takeMemberImages notes the images of a batch's members, and removes their credentials.
func (w *waitable) takeMemberImages(req *client.SandboxBatchRequest) error {
	if req.Image != "" && len(req.Requests) > 0 {
		return fault.New(fault.InvalidInput, "image: set it on each of requests, not on the batch")
	}
	for i := range req.Requests {
		if err := w.takeImage(&req.Requests[i]); err != nil {
			return fmt.Errorf("requests[%d]: %w", i, err)
		}
	}
	return nil
}

// pendingImage returns the error of a plan whose image has no template yet. That is errImagePending, unless the request
// would be invalid or forbidden with any template. It also sets the least size that the sandbox will have.
func (p *plan) pendingImage(ctx context.Context, tx *store.Tx) error {
	_, writable := p.volumes().Check(ctx, tx)
	for _, err := range []error{writable, p.resolveVersions(ctx, tx, nil)} {
		if errors.Is(err, fault.VolumeNotFound) { // Other obstacles may be gone by the end of the build.
			return err
		}
	}
	// The template of an image sets nothing that needs a grant, and no size but that of the disk.
	trial := *p
	blank := spec.StoredTemplate{FromImageRequest: client.FromImageRequest{WritableLayerSize: "1Gi"}}
	trial.template = template.Definition{Tenant: p.owner, Request: []byte("{}")}
	var err error
	if trial.spec, err = spec.Resolve(template.ImageConfig{}, blank, p.req); err != nil {
		return err
	}
	p.row.Resources = trial.spec.Resources
	if p.req.WritableLayerSize == "" {
		p.row.Resources.DiskBytes = 0
	}
	return cmp.Or(trial.checkGrants(ctx, tx), fault.Wrap(fault.Unsupported, errImagePending, "image"))
}

// checkLimits rejects a create that exceeds even an unused quota. Of a best-effort batch, one member must fit.
func (w *waitable) checkLimits(ctx context.Context, plans []*plan) error {
	var sum quota.Demand
	for _, p := range plans {
		one := quota.ForCreate(p.row.Resources)
		sum = sum.Add(one, 1)
		if w.bestEffort && quota.CheckLimits(ctx, one) == nil {
			return nil
		}
	}
	return quota.CheckLimits(ctx, sum)
}

// createWhenBuilt runs a create once the templates of its images are built and there is room for it. The builds count
// toward its wait.
func (svc *Service) createWhenBuilt(r *http.Request, w *waitable) error {
	if len(w.images) == 0 {
		return svc.createWhenRoom(r, w)
	}
	ctx, start := r.Context(), time.Now()
	// Neither a repeated request nor a refused one needs the registry.
	repeated, err := svc.isRepeated(ctx, w.requestID)
	if err != nil {
		return err
	}
	if repeated {
		if err := svc.explainRevoked(ctx, w.requestID, w.create(ctx, nil)); !errors.Is(err, errImagePending) && !lacksRoom(err) {
			return err
		}
	}
	if err := svc.storeVersions(ctx, w.readOnly); err != nil { // A plan needs the versions of its read-only volumes.
		return err
	}
	plans, err := w.plan(ctx)
	if !errors.Is(err, errImagePending) {
		return err
	}
	if err := w.checkLimits(ctx, plans); err != nil {
		return err
	}
	return svc.buildAndCreate(r, w, start)
}

// buildAndCreate waits for a create's images, and then for room. Nothing protects their templates meanwhile, so it
// starts over if a user deletes one.
func (svc *Service) buildAndCreate(r *http.Request, w *waitable, start time.Time) (failure error) {
	ctx, wait := r.Context(), w.wait
	var tried imageTemplates
	for {
		ids, err := svc.awaitImages(ctx, w, cmp.Or(wait, svc.FetchTimeout)-apicall.Elapsed(r.Header)-time.Since(start))
		w.waited = time.Since(start)
		if err != nil {
			return err
		}
		if maps.Equal(ids, tried) { // These templates have not changed, so the failure is about another template of the batch.
			return failure
		}
		if wait > 0 {
			w.wait = max(wait-w.waited, 1)
		} else if w.waited > time.Second { // The caller's key may have changed during the build, as it may during a wait for room.
			caller, err := svc.Authorize(r, httpapi.Write)
			if err != nil {
				return err
			}
			ctx = auth.WithPrincipal(r.Context(), caller)
		}
		tried = ids
		failure = svc.createWhenRoom(r.WithContext(context.WithValue(ctx, templatesKey{}, ids)), w)
		if !errors.Is(failure, fault.TemplateNotFound) && !errors.Is(failure, fault.TemplateNotReady) {
			return failure
		}
	}
}

// awaitImages returns the templates of a create's images, or the first failure.
func (svc *Service) awaitImages(ctx context.Context, w *waitable, limit time.Duration) (ids imageTemplates, err error) {
	leave, err := svc.admitImages(w.queue, len(w.images))
	if err != nil {
		return nil, err
	}
	defer leave()
	step, end := telemetry.Step(ctx, "create.image")
	defer func() { end(err) }()
	serving, stop := serve.UntilShutdown(step)
	defer stop()
	bounded, cancel := context.WithTimeout(serving, limit)
	defer cancel()
	group, building := errgroup.WithContext(bounded)
	var mu sync.Mutex
	ids = imageTemplates{}
	for _, image := range w.images {
		group.Go(func() error {
			id, err := svc.awaitImage(building, image, w.wait > 0)
			if errors.Is(err, context.DeadlineExceeded) && bounded.Err() != nil {
				return imageExpired(image, err)
			}
			mu.Lock()
			defer mu.Unlock()
			ids[imageKey{image.Reference, image.InstanceType}] = id
			return err
		})
	}
	if err = group.Wait(); err != nil && serving.Err() != nil && ctx.Err() == nil {
		err = fault.New(fault.ServerStopping, "the master stopped while the create waited for its image")
	}
	return ids, err
}

// awaitImage returns the template of an image. A create that may wait also waits out the registry's rate limit.
func (svc *Service) awaitImage(ctx context.Context, image spec.Image, mayWait bool) (template.ID, error) {
	var limited error
	for delays := backoff.New(2*time.Second, time.Minute); ; {
		id, err := svc.ImageTemplate(ctx, image)
		if mayWait && errors.Is(err, fault.RegistryRateLimited) {
			delay := delays.Next()
			limited = err
			err = backoff.Sleep(ctx, delay/2+rand.N(delay/2))
			if err == nil {
				continue
			}
		}
		if limited != nil && errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("%s: %w", limited.Error(), context.DeadlineExceeded)
		}
		return id, err
	}
}

func imageExpired(image spec.Image, cause error) error {
	why := strings.TrimSuffix(cause.Error(), ": "+context.DeadlineExceeded.Error())
	return &fault.Error{
		Code: fault.WaitExpired, Message: fmt.Sprintf("image %.200q was not ready in time: %s", image.Reference, why),
		Remedy: "repeat the create, or wait longer",
	}
}

// imageWaits counts the images that creates wait for.
type imageWaits struct {
	mu      sync.Mutex
	byQueue map[string]int
	total   int
}

// admitImages applies the limits of the admission queue to a wait for n images.
func (svc *Service) admitImages(queue string, n int) (leave func(), _ error) {
	c, limits := &svc.imageWaits, svc.Placer.Rules.Load().Queue()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch own := c.byQueue[queue]; {
	case own > 0 && own+n > limits.PerTenant:
		return nil, svc.Placer.Admission.Shed(scheduler.ShedTenant, "%d creates of tenant %q already wait for their images", own, queue)
	case c.total > 0 && c.total+n > limits.Total:
		return nil, svc.Placer.Admission.Shed(scheduler.ShedTotal, "%d creates already wait for their images", c.total)
	case c.byQueue == nil:
		c.byQueue = map[string]int{}
	}
	c.byQueue[queue] += n
	c.total += n
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.total -= n
		c.byQueue[queue] -= n
		if c.byQueue[queue] == 0 {
			delete(c.byQueue, queue)
		}
	}, nil
}
