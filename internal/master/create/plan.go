package create

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/master/grants"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/volumes"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// plan is the create of one sandbox: its sources, its specification and its placement.
type plan struct {
	owner    string // the tenant of the sandbox
	caller   auth.Principal
	req      client.SandboxCreateRequest
	template template.Definition
	artifact template.Artifact
	spec     spec.Resolved // set by merge
	row      sandbox.Sandbox
	waits    bool // It is a single create that waits again if it finds no room.
	repeated bool // The row belongs to an earlier request with the same ID.

	rules    *placement.Rules
	request  scheduler.Request // without the parts that depend on the current fleet
	rejected *placement.Choice // the decision that found no host
	queue    string            // the key under which it takes turns for admission

	onDemand   *client.FromImageRequest // the template's request, if hosts fetch it at first use
	fetched    time.Duration            // the time that it has waited for fetches
	leaveQueue func()                   // It frees the create's place in the admission queue, and may be nil.

	ownWritable int64 // the disk size of a build's sandbox; 0 means the template's

	portable      *portable // nil unless its saved state can move between hosts
	templateScope []string  // the hosts that may have the template; empty: all

	from        sandbox.Snapshot             // zero unless created from a snapshot
	asked       *client.SandboxCreateRequest // req as it was before it inherited the snapshot's settings; nil until it has
	networkFrom networkSource
	// The hosts that the snapshot's sandbox was confined to, if the request names none. They need no grant.
	scopeFrom    []string
	affinityFrom *client.Affinity
	sizeFrom     spec.Size // the snapshot's, which replaces the template's

	checkNames bool
	secrets    *egress.Service
	openGuest  bool // no guest token unless the request asks for one

	volumeMounts []*hostpb.VolumeMount // set when a host is chosen
	readOnly     []readOnlyMount       // set by resolveVersions

	newVolumes     []sandbox.Volume // that the create makes
	newVolumeBytes int64
}

// newPlan starts the plan of a sandbox that belongs to the caller's tenant. auth.open_guests is for
// clients that are older than tenants, so it applies only to the operator's.
func (svc *Service) newPlan(ctx context.Context, req client.SandboxCreateRequest, rules *placement.Rules) *plan {
	owner := auth.PrincipalOf(ctx).Tenant
	return &plan{
		owner: owner, caller: auth.PrincipalOf(ctx), req: withImageTemplate(ctx, req), rules: rules, secrets: svc.Egress,
		checkNames: svc.Egress.CheckNames, openGuest: svc.GuestsOpen && owner == tenant.OperatorOwner,
	}
}

// hostRequest returns the call that creates the sandbox on a host.
func (p *plan) hostRequest() *hostpb.CreateSandboxRequest {
	r, l := p.spec.HostRequest(), p.row.Lifecycle
	r.SandboxId = string(p.row.ID)
	r.Tenant = cmp.Or(p.owner, "operator")
	r.Record = spec.SandboxRecord(p.row).Encode()
	r.TemplateId = string(p.template.ID)
	r.ArtifactId = string(p.artifact.ID)
	r.SnapshotId = string(p.from.ID)
	r.Volumes = p.volumeMounts
	r.AccessToken = l.AccessToken
	r.Generation = int64(l.Generation)
	r.NetworkRevision = l.Revision
	r.ReadOnlyVolumes = p.readOnlyVolumes()
	r.IdlePauseMs = max(p.req.IdlePauseMS, 0)
	r.Throwaway = p.req.Throwaway
	return r
}

// artifactID returns the sandbox's artifact. A snapshot's may be older than its template's.
func (p *plan) artifactID() template.ArtifactID {
	return cmp.Or(p.from.ArtifactID, p.template.ArtifactID)
}

// templateKey identifies a lookup of a template, whose result depends on who asks.
type templateKey struct {
	caller auth.Principal
	name   string
}

// templateLookup keeps a missing template from being an error of Memoize, which would fail the other calls of its group.
type templateLookup struct {
	template.Definition
	missing error
}

// read resolves the template and the snapshot, if any.
func (p *plan) read(ctx context.Context, tx *store.Tx) (err error) {
	if p.req.SnapshotID != "" {
		return p.readSnapshot(ctx, tx)
	}
	if p.req.Image != "" {
		return p.pendingImage(ctx, tx)
	}
	name := p.templateName()
	if name == "" {
		return fault.New(fault.InvalidInput, "template_id is missing")
	}
	found, err := store.Memoize(tx, templateKey{auth.PrincipalOf(ctx), name}, func() (templateLookup, error) {
		d, err := masterdb.Template(ctx, tx, name)
		if errors.Is(err, fault.TemplateNotFound) {
			return templateLookup{missing: err}, nil
		}
		return templateLookup{Definition: d}, err
	})
	p.template = found.Definition
	return cmp.Or(err, found.missing)
}

// checkGrants rejects a merged plan that asks for more than the caller's tenant was granted, or
// for a secret that it cannot use.
func (p *plan) checkGrants(ctx context.Context, tx *store.Tx) error {
	if err := p.secrets.Check(ctx, tx, p.owner, netpolicy.Injections(p.spec.Network)); err != nil {
		return err
	}
	err := cmp.Or(spec.CheckIdlePause(p.req), p.checkDownloads(ctx, tx), p.checkSize(ctx, tx), p.checkMergedSecurity(ctx, tx),
		p.checkConfinement(ctx, tx), egress.CheckUpgrade(ctx, tx, p.spec.Egress))
	if err != nil {
		return err
	}
	return grants.CheckCreate(ctx, tx, p.req, p.template, p.from.HostID, p.spec.Egress)
}

// own returns the request without the settings that it has inherited.
func (p *plan) own() client.SandboxCreateRequest { return *cmp.Or(p.asked, &p.req) }

// checkSize rejects a size that the template or snapshot overrides. E2B's API checks the size itself, in whole CPUs.
func (p *plan) checkSize(ctx context.Context, tx *store.Tx) error {
	refusal := spec.CheckSize(p.own(), p.spec.Resources)
	if refusal == nil || p.own().E2B != nil {
		return nil
	}
	if p.req.Labels["paddock.dev/effect"] != "" { // A controller of 0.6.0 does not mark its defaults.
		if own, err := installdb.Get(ctx, tx); err != nil || !own.Current() {
			return err
		}
	}
	return refusal
}

// checkMergedSecurity rejects a security context beside the template's while a master of 0.6.0, which would ignore it, may run.
func (p *plan) checkMergedSecurity(ctx context.Context, tx *store.Tx) error {
	if !p.spec.MergedSecurity {
		return nil
	}
	if own, err := installdb.Get(ctx, tx); err != nil || own.Current() {
		return err
	}
	return &fault.Error{
		Code: fault.Unsupported, Message: "both the template and the request set a user or privileges, which the previous release cannot combine",
		Remedy: "ask the operator to finish the upgrade with `paddock upgrade finalize`",
	}
}

// checkConfinement rejects a tmpfs or a process limit while a host of 0.6.0 may run, which would drop them from a sandbox that moves to it.
func (p *plan) checkConfinement(ctx context.Context, tx *store.Tx) error {
	if len(p.spec.Privileges.GetTmpfs()) == 0 && p.spec.Privileges.GetMaxProcesses() == 0 {
		return nil
	}
	return installdb.RequireCurrent(ctx, tx, "tmpfs and max_processes")
}

func (p *plan) templateName() string {
	return cmp.Or(p.req.TemplateID, p.req.Annotations[client.AnnotationTemplate])
}

func (p *plan) instanceType() string { return cmp.Or(p.req.InstanceType, p.template.InstanceType) }

// checkCreate validates the parts of a request that do not depend on its template.
func checkCreate(r *client.SandboxCreateRequest) (err error) {
	if err := cmp.Or(spec.CheckRequestID(r.RequestID), checkImageFields(r), spec.CheckNoInherit(r.NoInherit), checkName(r)); err != nil {
		return err
	}
	if r.Network, r.LegacyNetwork, err = spec.NormalizeNetwork(r.Network, r.LegacyNetwork); err != nil {
		return err
	}
	if err := spec.CheckMetadata(r); err != nil {
		return err
	}
	if r.WritableLayerSize != "" {
		if _, err := spec.WritableBytes(r.WritableLayerSize); err != nil {
			return err
		}
	}
	for _, c := range r.Containers {
		err := errors.Join(spec.CheckLimits(c.DNS, c.RLimit, c.Resources),
			spec.CheckSecurity(c.Security), spec.CheckVolumeMounts(c.VolumeMounts))
		if err != nil {
			return err
		}
	}
	switch {
	case len(r.InstanceType) > spec.MaxTypeLength:
		return fault.New(fault.InvalidInput, "instance_type must have at most %d characters", spec.MaxTypeLength)
	case len(r.Containers) > 1:
		return fault.New(fault.InvalidInput, "%d containers: a sandbox has exactly one", len(r.Containers))
	case r.SnapshotID != "" && (r.TemplateID != "" || r.Annotations[client.AnnotationTemplate] != ""):
		return fault.New(fault.InvalidInput, "snapshot_id and template_id cannot both be set")
	case r.SnapshotID != "" && len(r.NamedVolumes) > 0:
		return fault.New(fault.Unsupported,
			"a sandbox that starts from a snapshot cannot mount volumes besides "+
				"the snapshot's own: commit the snapshot to a template first")
	case r.SnapshotID != "" && (r.InsID != "" || r.InsIP != ""):
		return fault.New(fault.InvalidInput,
			"snapshot_id cannot be combined with ins_id or ins_ip: the sandbox runs on the snapshot's host")
	}
	if err := errors.Join(spec.CheckTimeout(r.Timeout), spec.CheckOnTimeout(r.OnTimeout), spec.CheckRetention(*r),
		host.CheckDriver(r.Driver), spec.CheckE2B(r.E2B), spec.CheckIdlePause(*r)); err != nil {
		return err
	}
	if r.SnapshotID != "" {
		if err := spec.CheckSnapshotRef(r.SnapshotID); err != nil {
			return err
		}
	}
	all := make([]client.KeyValue, 0, len(r.Envs))
	for k, v := range r.Envs {
		all = append(all, client.KeyValue{Key: k, Value: v})
	}
	var command, args []string
	for _, c := range r.Containers {
		if c.NoStart && len(c.Command)+len(c.Args) > 0 {
			return fault.New(fault.InvalidInput, "no_start cannot be combined with command or args")
		}
		command = c.Command
		args = c.Args
		all = append(all, c.Envs...)
	}
	return spec.CheckProgram(command, args, all)
}

// merge resolves the specification and builds the row. A retried transaction calls it again.
func (p *plan) merge() error {
	t, err := spec.DecodeTemplate(p.template.Request)
	if err != nil {
		return err
	}
	image := p.artifact.ImageConfig
	if p.template.ImageRef == template.BuildSandboxImage { // A build wants only the files.
		image = template.ImageConfig{}
	}
	p.templateScope = t.DistributionScope
	p.onDemand = nil
	if spec.OnDemand(t.FromImageRequest) {
		p.onDemand = new(t.FromImageRequest)
	}
	t.Network = applicablePolicy(p.networkFrom.restrict(t.Network), p.own())
	p.req.Network = withDefaultInternet(t.Network, p.req) // The request is changed, so that the choice is stored.
	t.ReplaceSize(p.sizeFrom)
	if p.spec, err = spec.Resolve(image, t, p.req); err != nil {
		return err
	}
	if err := p.networkFrom.apply(&p.spec); err != nil {
		return err
	}
	switch {
	case len(p.spec.Ports) == 0 && p.req.E2B == nil:
		p.spec.Ports = spec.NoPorts
	case slices.Equal(p.spec.Ports, spec.NoPorts) && p.own().E2B != nil && !p.networkFrom.ownPorts && p.from.ID != "":
		p.spec.Ports = nil // E2B's clients cannot open a port.
	}
	p.spec.Egress = egress.WithFilter(p.spec.Egress, p.checkNames)
	p.spec.Resources.DiskBytes = cmp.Or(p.ownWritable, p.spec.Resources.DiskBytes)
	stored, err := json.Marshal(p.confined())
	if err != nil {
		return err
	}
	p.row = sandbox.Sandbox{
		ID: sandbox.ID(id.New(sandbox.IDPrefix)), Tenant: p.owner, Name: p.req.Name,
		TemplateID: p.template.ID, Resources: p.spec.Resources, Metadata: p.spec.Labels,
	}
	p.row.SetRequest(stored)
	return p.setLifecycle()
}

// setLifecycle fills in the row's timeout, network policy and tokens.
func (p *plan) setLifecycle() (err error) {
	l := &p.row.Lifecycle
	l.Generation = 1
	l.OnTimeout = sandbox.OnTimeout(cmp.Or(p.req.OnTimeout, client.OnTimeoutKill))
	l.AutoResume = p.req.AutoResume
	l.Snapshot = p.from.ID
	l.Revision = 1
	if p.req.Timeout != nil {
		l.Timeout = spec.Timeout(*p.req.Timeout)
	}
	policy := p.spec.Network
	closed := policy != nil && policy.AllowPublicTraffic != nil && !*policy.AllowPublicTraffic
	secure := !p.openGuest
	if p.req.Secure != nil {
		secure = *p.req.Secure
	}
	if secure || closed { // The guest's port is exempt from the traffic token, so it needs a token of its own.
		l.AccessToken = newToken()
	}
	if closed {
		l.TrafficToken = newToken()
	}
	l.Network, err = spec.EncodeNetwork(policy, p.spec.Egress, p.spec.Ports)
	return err
}

// newToken returns a 256-bit secret.
func newToken() string {
	var b [32]byte
	_, _ = rand.Read(b[:]) // This never fails.
	return hex.EncodeToString(b[:])
}

// hasVolumes reports whether a request mounts a volume for writing.
func hasVolumes(r client.SandboxCreateRequest) bool { return len(spec.Writable(r.NamedVolumes)) > 0 }

// demand returns what the create takes of its tenant's quota.
func (p *plan) demand() quota.Demand {
	return quota.ForCreate(p.row.Resources).Add(quota.Demand{DiskBytes: p.newVolumeBytes}, 1)
}

func (p *plan) volumes() volumes.Mounts {
	return volumes.Mounts{Tenant: p.owner, List: spec.Writable(p.req.NamedVolumes)}
}
