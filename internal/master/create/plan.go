package create

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/master/grants"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/placement"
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
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// plan is a create request merged with its template.
type plan struct {
	owner    string // the tenant of the sandbox
	req      client.SandboxCreateRequest
	template template.Definition
	artifact template.Artifact
	writable int64
	command  []string
	envs     map[string]string
	ports    []int32
	row      sandbox.Sandbox
	repeated bool // the row belongs to an earlier request with the same ID

	rules       *placement.Rules
	request     scheduler.Request // before resolveConstraints
	annotations map[string]string // merged
	rejected    *placement.Choice // the decision that found no host
	queue       string            // for fair admission; see queueOf

	addedEnvs []string // names in envs that the template lacks

	onDemand   *client.FromImageRequest // the template's request, if hosts fetch it at first use
	fetched    time.Duration            // spent waiting for that
	leaveQueue func()                   // frees the create's place in the admission queue; may be nil

	ownWritable int64 // of a build's sandbox; 0 means the template's

	portable      *portable // nil unless its saved state can move between hosts
	templateScope []string  // the hosts that may have the template; empty: all

	from sandbox.Snapshot // zero unless created from a snapshot
	// The snapshot's network, if the request gives none. Like an update, it replaces the template's.
	policyFrom, portsFrom *spec.StoredNetwork
	// The hosts that the snapshot's sandbox was confined to, if the request names none. They need no grant.
	scopeFrom    []string
	affinityFrom *client.Affinity

	driver           string // empty for the host's default
	workingDir, user string
	preferredUser    string         // replaces user, except for the start command, if the image has it
	probe            *sandbox.Probe // nil: the template has none

	policy     *client.NetworkConfig // merged
	checkNames bool
	secrets    *egress.Service
	egress     *hostpb.Egress
	resolver   *hostpb.Resolver
	openFiles  uint64
	shmBytes   int64 // 0: the host's default

	openGuest bool // no guest token unless the request asks for one

	privileges   *hostpb.Privileges // nil for the defaults
	mounts       []*hostpb.HostMount
	volumeMounts []*hostpb.VolumeMount // set when a host is chosen
}

// newPlan starts the plan of a sandbox that belongs to the caller's tenant. auth.open_guests is for
// clients that are older than tenants, so it applies only to the operator's.
func (svc *Service) newPlan(ctx context.Context, req client.SandboxCreateRequest, rules *placement.Rules) *plan {
	owner := auth.PrincipalOf(ctx).Tenant
	return &plan{owner: owner, req: req, rules: rules, secrets: svc.Egress, checkNames: svc.Egress.CheckNames, openGuest: svc.GuestsOpen && owner == tenant.OperatorOwner}
}

// hostRequest returns the call that creates the sandbox on a host.
func (p *plan) hostRequest() *hostpb.CreateSandboxRequest {
	r := p.row.Resources
	return &hostpb.CreateSandboxRequest{
		SandboxId: string(p.row.ID), TemplateId: string(p.template.ID), ArtifactId: string(p.artifact.ID), WritableBytes: p.writable, Envs: p.envs, Command: p.command, Metadata: p.row.Metadata,
		WorkingDir: p.workingDir, User: p.user, PreferredUser: p.preferredUser, ExposedPorts: p.ports, Egress: p.egress, Resolver: p.resolver, OpenFiles: p.openFiles, Probe: spec.ProbeProto(p.probe),
		Privileges: p.privileges, Mounts: p.mounts, Volumes: p.volumeMounts, ShmBytes: p.shmBytes, Record: spec.SandboxRecord(p.row).Encode(),
		Driver: p.driver, SnapshotId: string(p.from.ID), AccessToken: p.row.Lifecycle.AccessToken, Generation: int64(p.row.Lifecycle.Generation), NetworkRevision: p.row.Lifecycle.Revision,
		Tenant: cmp.Or(p.owner, "operator"), CheckpointTerms: p.checkpointTerms(), PreloadKey: p.req.Annotations[client.AnnotationPreloadKey],
		Resources: &hostpb.Resources{MilliCpu: r.MilliCPU, MemBytes: r.MemBytes, DiskBytes: r.DiskBytes, Slots: r.Slots},
	}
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

// read resolves the template and the snapshot, if any.
func (p *plan) read(ctx context.Context, tx *store.Tx) (err error) {
	if p.req.SnapshotID != "" {
		return p.readSnapshot(ctx, tx)
	}
	name := p.templateName()
	if name == "" {
		return fault.New(fault.InvalidInput, "template_id is missing")
	}
	p.template, err = store.Memoize(tx, templateKey{auth.PrincipalOf(ctx), name}, func() (template.Definition, error) {
		return masterdb.Template(ctx, tx, name)
	})
	return err
}

// checkGrants rejects a merged plan that asks for more than the caller's tenant was granted, or
// for a secret that it cannot use.
func (p *plan) checkGrants(ctx context.Context, tx *store.Tx) error {
	if err := p.secrets.Check(ctx, tx, p.owner, netpolicy.Injections(p.policy)); err != nil {
		return err
	}
	return grants.CheckCreate(ctx, tx, p.req, p.template, p.from.HostID, p.egress)
}

func (p *plan) templateName() string {
	return cmp.Or(p.req.TemplateID, p.req.Annotations[client.AnnotationTemplate])
}

func (p *plan) instanceType() string { return cmp.Or(p.req.InstanceType, p.template.InstanceType) }

// checkCreate validates the parts of a request that do not depend on its template.
func checkCreate(r *client.SandboxCreateRequest) (err error) {
	if err := spec.CheckRequestID(r.RequestID); err != nil {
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
		if err := errors.Join(spec.CheckLimits(c.DNS, c.RLimit, c.Resources), spec.CheckSecurity(c.Security), spec.CheckVolumeMounts(c.VolumeMounts)); err != nil {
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
	case r.SnapshotID != "" && hasVolumes(*r):
		return fault.New(fault.Unsupported, "a sandbox that starts from a snapshot cannot mount volumes: commit the snapshot to a template first")
	case r.SnapshotID != "" && (r.InsID != "" || r.InsIP != ""):
		return fault.New(fault.InvalidInput, "snapshot_id cannot be combined with ins_id or ins_ip: the sandbox runs on the snapshot's host")
	}
	if err := errors.Join(spec.CheckTimeout(r.Timeout), spec.CheckOnTimeout(r.OnTimeout), host.CheckDriver(r.Driver), spec.CheckE2B(r.E2B)); err != nil {
		return err
	}
	if r.SnapshotID != "" {
		if err := spec.CheckSnapshotID(r.SnapshotID); err != nil {
			return err
		}
	}
	all := make([]client.KeyValue, 0, len(r.Envs))
	for k, v := range r.Envs {
		all = append(all, client.KeyValue{Key: k, Value: v})
	}
	var command, args []string
	for _, c := range r.Containers {
		command, args, all = c.Command, c.Args, append(all, c.Envs...)
	}
	return spec.CheckProgram(command, args, all)
}

// program is an entrypoint with its arguments.
type program struct{ entrypoint, args []string }

// with overrides a program as container engines do: a command replaces the entrypoint and drops its
// arguments, and args replace the arguments.
func (p program) with(command, args []string) program {
	if len(command) > 0 {
		p = program{entrypoint: command}
	}
	if len(args) > 0 {
		p.args = args
	}
	return p
}

// merge combines the image, the template and the request. For the program, the environment and the
// disk the request wins; for CPU, memory and labels the template wins.
func (p *plan) merge() error {
	t, err := spec.DecodeTemplate(p.template.Request)
	if err != nil {
		return err
	}
	size, err := sandbox.Bytes(cmp.Or(p.req.WritableLayerSize, t.WritableLayerSize), "Gi")
	if err != nil {
		return err
	}
	p.writable = cmp.Or(p.ownWritable, size)
	image := p.artifact.ImageConfig
	if p.template.ImageRef == template.BuildSandboxImage { // a build wants only the files
		image = template.ImageConfig{}
	}
	// Start from scratch, because the transaction may be retried.
	p.envs, p.ports, p.workingDir, p.user = make(map[string]string, len(p.req.Envs)), nil, image.WorkingDir, image.User
	p.addedEnvs = nil
	p.templateScope = t.DistributionScope

	if p.onDemand = nil; spec.OnDemand(t.FromImageRequest) {
		p.onDemand = new(t.FromImageRequest)
	}
	run := program{image.Entrypoint, image.Cmd}
	for _, kv := range image.Env {
		if k, v, ok := strings.Cut(kv, "="); ok && k != "" {
			p.envs[k] = v
		}
	}
	if o := t.Overrides; o != nil {
		run = run.with(o.Command, o.Args)
		p.workingDir = cmp.Or(o.WorkingDir, p.workingDir)
		for _, e := range o.Envs {
			p.envs[e.Key] = e.Value
		}
		p.probe = spec.Probe(o.Probe)
	}
	var requested *client.ResourceSpec
	security := spec.Security(t.Overrides, p.req.Containers)
	if p.driver, err = spec.Driver(cmp.Or(p.req.Driver, t.Driver), security); err != nil {
		return err
	}
	user, err := spec.User(security)
	if err != nil {
		return err
	}
	p.user = cmp.Or(user, p.user)
	p.applyE2B(t, user != "")
	if p.privileges, err = spec.Privileges(security); err != nil {
		return err
	}
	p.mounts = spec.Mounts(t.Overrides, p.req.Containers)
	if err := spec.CheckNamedVolumes(p.req.NamedVolumes, p.mounts); err != nil {
		return err
	}
	for _, c := range p.req.Containers {
		requested, run, p.workingDir = c.Resources, run.with(c.Command, c.Args), cmp.Or(c.WorkingDir, p.workingDir)
		for _, e := range c.Envs {
			p.setRequestEnv(e.Key, e.Value)
		}
	}
	if p.command = run.args; len(run.entrypoint) > 0 {
		p.command = slices.Concat(run.entrypoint, run.args)
	}
	for name, value := range p.req.Envs {
		p.setRequestEnv(name, value)
	}
	p.annotations = p.req.Annotations
	if t.Overrides != nil {
		p.annotations = spec.MergeAnnotations(p.req.Annotations, t.Overrides.Annotations)
	}
	if p.ports, err = spec.MergePorts(t, p.annotations, p.req.Ports); err != nil {
		return err
	}
	p.resolver, p.openFiles = spec.Resolver(t.Overrides, p.req.Containers), spec.OpenFiles(t.Overrides, p.req.Containers)
	res, err := spec.Resources(t.Overrides, requested, p.writable)
	if err != nil {
		return err
	}
	if p.shmBytes, err = spec.ShmSize(t.Overrides, p.req.Containers); err != nil {
		return err
	}
	stored, err := json.Marshal(p.confined())
	if err != nil {
		return err
	}
	p.row = sandbox.Sandbox{ID: sandbox.ID(id.New(sandbox.IDPrefix)), Tenant: p.owner, TemplateID: p.template.ID, Resources: res, Metadata: overlay(p.req.Labels, t.Labels), Request: stored}
	return p.setLifecycle(t)
}

// setLifecycle fills in the row's timeout, network policy and tokens.
func (p *plan) setLifecycle(t spec.StoredTemplate) (err error) {
	l := &p.row.Lifecycle
	l.Generation, l.OnTimeout, l.AutoResume, l.Snapshot, l.Revision = 1, sandbox.OnTimeout(cmp.Or(p.req.OnTimeout, client.OnTimeoutKill)), p.req.AutoResume, p.from.ID, 1
	if p.req.Timeout != nil {
		l.Timeout = spec.Timeout(*p.req.Timeout)
	}
	policy := netpolicy.Merge(t.Network, p.req.Network)
	p.egress = netpolicy.ToProto(policy)
	if p.policyFrom != nil {
		policy = p.policyFrom.Config
		if p.egress, err = p.policyFrom.DecodeEgress(); err != nil {
			return err
		}
		if p.egress != nil && len(netpolicy.Injections(policy)) == 0 { // see DropInjections
			p.egress.Inject = nil
		}
	}
	p.policy, p.egress = policy, egress.WithFilter(p.egress, p.checkNames)
	if p.portsFrom != nil {
		p.ports = p.portsFrom.Ports
	}
	closed := policy != nil && policy.AllowPublicTraffic != nil && !*policy.AllowPublicTraffic
	secure := !p.openGuest
	if p.req.Secure != nil {
		secure = *p.req.Secure
	}
	if secure || closed { // the guest's port is exempt from the traffic token, so it needs its own
		l.AccessToken = newToken()
	}
	if closed {
		l.TrafficToken = newToken()
	}
	l.Network, err = spec.EncodeNetwork(policy, p.egress, p.ports)
	return err
}

// newToken returns a 256-bit secret.
func newToken() string {
	var b [32]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

func hasVolumes(r client.SandboxCreateRequest) bool { return len(r.NamedVolumes) > 0 }

func (p *plan) volumes() volumes.Mounts {
	return volumes.Mounts{Tenant: p.owner, List: p.req.NamedVolumes}
}
