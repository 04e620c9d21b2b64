package spec

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// e2bUser is the user that E2B's clients expect.
const e2bUser = "user"

// Resolved is the specification of a sandbox: its request merged with its template and image. It has
// no ID, token or host, and is not stored.
type Resolved struct {
	Driver    string         // empty for the host's default
	Resources host.Resources // DiskBytes is the size of the writable layer
	ShmBytes  int64          // 0: DefaultShmBytes
	GPUTypes  []string       // the acceptable types of Resources.GPUs; empty: any
	OpenFiles uint64         // 0: the driver's default

	Hostname      string // empty for the sandbox's ID
	Command       []string
	Envs          map[string]string
	WorkingDir    string
	User          string
	PreferredUser string         // replaces User, except for Command, if the image has it
	Probe         *sandbox.Probe // nil: the template has none

	Privileges *hostpb.Privileges // nil for the defaults
	Mounts     []*hostpb.HostMount

	MergedSecurity bool // The request has changed the template's security context.

	Network  *client.NetworkConfig
	Egress   *hostpb.Egress // the part of Network that the host enforces
	Ports    []int32
	Resolver *hostpb.Resolver

	Downloads *hostpb.Downloads // nil unless one of its volumes is a recording

	Labels      map[string]string
	Annotations map[string]string

	CheckpointTerms *hostpb.CheckpointTerms // nil unless the template declares them
	PreloadKey      string
}

// Resolve merges an image, a template and a validated request. For the program, the environment, the
// disk and the labels the request wins; for the rest, see Security, Resources and netpolicy.Merge. The result
// may share maps and slices with the arguments.
func Resolve(image template.ImageConfig, t StoredTemplate, req client.SandboxCreateRequest) (Resolved, error) {
	r := Resolved{
		OpenFiles: openFiles(t.Overrides, req.Containers), Resolver: resolver(t.Overrides, req.Containers),
		Mounts: Mounts(t.Overrides, req.Containers), Network: netpolicy.Merge(t.Network, req.Network),
		Labels: Overlay(t.Labels, req.Labels), Annotations: req.Annotations, PreloadKey: req.Annotations[client.AnnotationPreloadKey],
	}
	r.Egress = netpolicy.WithOverrides(netpolicy.ToProto(r.Network), netpolicy.OverrideOf(t.Network, req.Network))
	if o := t.Overrides; o != nil {
		r.Probe = Probe(o.Probe)
		r.Annotations = MergeAnnotations(req.Annotations, o.Annotations)
	}
	r.setProgram(image, t.Overrides, req.Containers)
	added := r.setEnvs(image, t.Overrides, req)
	r.CheckpointTerms = r.checkpointTerms(added)

	disk, err := sandbox.Bytes(cmp.Or(req.WritableLayerSize, t.WritableLayerSize), "Gi")
	if err != nil {
		return r, err
	}
	if err := r.setSecurity(image, t, req); err != nil {
		return r, err
	}
	if err := checkNamedVolumes(req.NamedVolumes, r.Mounts); err != nil {
		return r, err
	}
	r.Downloads = downloadsOf(req.NamedVolumes)
	if r.Ports, err = MergePorts(t, r.Annotations, req.Ports); err != nil {
		return r, err
	}
	var requested *client.ResourceSpec
	for _, c := range req.Containers {
		requested = c.Resources
		if err := r.confine(c); err != nil {
			return r, err
		}
	}
	if r.Resources, err = Resources(t.Overrides, requested, disk); err != nil {
		return r, err
	}
	gpu := GPU(t.Overrides, req.Containers)
	r.Resources.GPUs = gpu.Count
	r.GPUTypes = gpu.Types
	r.ShmBytes, err = ShmSize(t.Overrides, req.Containers)
	return r, cmp.Or(err, checkGPUUse(gpu, r.Driver, r.Privileges))
}

// HostRequest returns the call that creates such a sandbox. The caller adds its identity and its sources.
func (r *Resolved) HostRequest() *hostpb.CreateSandboxRequest {
	size := r.Resources
	return &hostpb.CreateSandboxRequest{
		Driver: r.Driver, WritableBytes: size.DiskBytes, ShmBytes: r.ShmBytes, OpenFiles: r.OpenFiles,
		Resources: &hostpb.Resources{
			MilliCpu: size.MilliCPU, MemBytes: size.MemBytes, DiskBytes: size.DiskBytes, Slots: size.Slots, Gpus: size.GPUs,
		},
		Hostname: r.Hostname, Command: r.Command, Envs: r.Envs, WorkingDir: r.WorkingDir, User: r.User,
		PreferredUser: r.PreferredUser, Probe: probeProto(r.Probe),
		Privileges: r.Privileges, Mounts: r.Mounts, Egress: r.Egress, ExposedPorts: HostPorts(r.Ports), Resolver: r.Resolver,
		Downloads: r.Downloads,
		Metadata:  r.Labels, CheckpointTerms: r.CheckpointTerms, PreloadKey: r.PreloadKey,
	}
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

func (r *Resolved) setProgram(image template.ImageConfig, t *client.ContainerOverride, requested []client.Container) {
	run, dir := program{image.Entrypoint, image.Cmd}, image.WorkingDir
	if t != nil {
		run = run.with(t.Command, t.Args)
		dir = cmp.Or(t.WorkingDir, dir)
	}
	for _, c := range requested {
		run = run.with(c.Command, c.Args)
		dir = cmp.Or(c.WorkingDir, dir)
	}
	r.Command = run.args
	r.WorkingDir = dir
	if len(run.entrypoint) > 0 {
		r.Command = slices.Concat(run.entrypoint, run.args)
	}
	if slices.ContainsFunc(requested, func(c client.Container) bool { return c.NoStart }) {
		r.Command = nil
		r.Probe = nil
	}
}

// setEnvs merges the environment, and returns the names that only the request has.
func (r *Resolved) setEnvs(image template.ImageConfig, t *client.ContainerOverride, req client.SandboxCreateRequest) (added []string) {
	r.Envs = make(map[string]string, len(req.Envs))
	for _, kv := range image.Env {
		if k, v, ok := strings.Cut(kv, "="); ok && k != "" {
			r.Envs[k] = v
		}
	}
	if t != nil {
		for _, e := range t.Envs {
			r.Envs[e.Key] = e.Value
		}
	}
	set := func(name, value string) {
		if _, known := r.Envs[name]; !known {
			added = append(added, name)
		}
		r.Envs[name] = value
	}
	for _, c := range req.Containers {
		for _, e := range c.Envs {
			set(e.Key, e.Value)
		}
	}
	for name, value := range req.Envs {
		set(name, value)
	}
	return added
}

// setSecurity sets what depends on the security context: the driver, the user and the privileges.
func (r *Resolved) setSecurity(image template.ImageConfig, t StoredTemplate, req client.SandboxCreateRequest) (err error) {
	security, err := Security(t.Overrides, req.Containers)
	if err != nil {
		return err
	}
	base := TemplateSecurity(t.Overrides)
	r.MergedSecurity = base != nil && !reflect.DeepEqual(security, base)
	if r.Driver, err = Driver(cmp.Or(req.Driver, t.Driver), security); err != nil {
		return err
	}
	user, err := User(security)
	if err != nil {
		return err
	}
	r.User = cmp.Or(user, image.User)
	if user == "" && req.E2B != nil {
		r.PreferredUser = e2bUser
		if req.E2B.CubeSandbox {
			r.PreferredUser = "root"
		}
	}
	r.Privileges, err = Privileges(security)
	return err
}

// Overlay returns a with the entries of b added or replaced.
func Overlay(a, b map[string]string) map[string]string {
	if len(a) == 0 {
		return b
	}
	all := maps.Clone(a)
	maps.Copy(all, b)
	return all
}
