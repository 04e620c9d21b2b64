// Package substrate creates and removes the sandboxes and volumes of Workspaces through the
// master's public API. Every call is safe to repeat, and finds earlier work by its identity.
package substrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

// The labels of a Workspace's sandbox.
const (
	LabelWorkspace = "paddock.dev/workspace"
	LabelRun       = "paddock.dev/run"
	LabelEffect    = "paddock.dev/effect" // the ensure effect, whose id is also the create's request id
)

const guestPort = 49983

// Substrate is the master as a controller sees it. It is safe for concurrent use.
type Substrate struct {
	Master   *client.Client
	Defaults config.Controller
}

// Request describes the sandbox of one ensure effect.
type Request struct {
	EffectID    string
	WorkspaceID string
	Spec        *supportpb.GetWorkspaceSpecResponse
	// Repeated means that an earlier attempt may have created the sandbox.
	Repeated bool
}

// Owns reports whether id can be a sandbox of the master. Another controller's Substrate uses other ids.
func Owns(id string) bool { return sandbox.CheckID(id) == nil }

// VolumeName returns the name of the volume that holds a Workspace's checkout.
func VolumeName(workspaceID string) string { return "workspace-" + workspaceID }

// Ensure returns the effect's sandbox, and creates it if necessary. The access token may be empty.
// It fails with fault.SandboxGone if the sandbox was created and has terminated since.
func (s *Substrate) Ensure(ctx context.Context, r Request) (*client.Sandbox, error) {
	box, err := s.findOrCreate(ctx, r)
	if err != nil {
		return nil, err
	}
	cpu, memory := r.Spec.GetCpuMillis(), r.Spec.GetMemoryBytes()
	if cpu != 0 && box.MilliCPU != cpu || memory != 0 && kibibytes(box.MemBytes) != kibibytes(memory) {
		return nil, &fault.Error{
			Code:    fault.InvalidInput,
			Message: fmt.Sprintf("template %s sets its own size, so the sandbox would have %dm CPU and %d MiB of memory", s.template(r), box.MilliCPU, box.MemBytes>>20),
			Remedy:  "do not name a size, or use a template that was built without --cpu and --memory",
		}
	}
	return box, fail.Point("controller.sandbox.created")
}

func (s *Substrate) findOrCreate(ctx context.Context, r Request) (*client.Sandbox, error) {
	master, err := s.creator(ctx, r)
	if err != nil {
		return nil, err
	}
	if r.Repeated { // the settings may have changed, and then the repeated create would conflict
		found, err := master.ListSandboxes(ctx, client.SandboxQuery{Labels: map[string]string{LabelEffect: r.EffectID}})
		if err != nil {
			return nil, err
		}
		for _, box := range found {
			if box.Status == client.SandboxRunning {
				return &box, nil
			}
		}
	}
	request, err := s.createRequest(r)
	if err != nil {
		return nil, err
	}
	if len(request.NamedVolumes) > 0 {
		if err := s.ensureVolume(ctx, master, r); err != nil {
			return nil, err
		}
	}
	created, err := master.CreateSandbox(ctx, request)
	switch {
	case errors.Is(err, fault.TemplateNotFound):
		return nil, templateNotFound(r, request.TemplateID)
	case errors.Is(err, fault.SandboxNotFound), errors.Is(err, fault.RequestRevoked):
		return nil, fault.Wrap(fault.SandboxGone, err, "the sandbox was deleted while it was being set up")
	case errors.Is(err, fault.NoCapacity), errors.Is(err, fault.NoHost):
		return nil, cmp.Or(s.checkFits(ctx, r), err)
	case err != nil:
		return nil, err
	case created.Sandbox == nil:
		return nil, fault.New(fault.PeerUnavailable, "the master's response to a create has no sandbox")
	}
	return created.Sandbox, nil
}

func templateNotFound(r Request, template string) error {
	option := "the setting controller.template"
	if r.Spec.GetRunId() != "" {
		option = "--template or " + option
	}
	return &fault.Error{
		Code: fault.TemplateNotFound, Message: fmt.Sprintf("template %q does not exist", template),
		Remedy: "choose one from `paddock tpl list` with " + option + ", or build it from an image with git: " + buildCommand("IMAGE", template),
	}
}

func (s *Substrate) template(r Request) string {
	return cmp.Or(r.Spec.GetTemplate(), s.Defaults.Template)
}

func (s *Substrate) createRequest(r Request) (client.SandboxCreateRequest, error) {
	cpu := cmp.Or(r.Spec.GetCpuMillis(), int64(s.Defaults.CPUMillis))
	memory := cmp.Or(r.Spec.GetMemoryBytes(), int64(s.Defaults.MemoryMiB)<<20)
	request := client.SandboxCreateRequest{
		RequestID: r.EffectID, TemplateID: s.template(r), Namespace: r.Spec.GetTenantId(),
		Timeout: new(int64(-1)), Throwaway: true, // the controller replaces a sandbox that has crashed
		Secure: new(true), // otherwise the agent could call the guest and become root
		Labels: map[string]string{LabelEffect: r.EffectID, LabelWorkspace: r.WorkspaceID},
		Containers: []client.Container{{Resources: &client.ResourceSpec{
			CPU: strconv.FormatInt(cpu, 10) + "m", Mem: strconv.FormatInt(kibibytes(memory), 10) + "Ki",
			DefaultCPU: r.Spec.GetCpuMillis() == 0, DefaultMem: r.Spec.GetMemoryBytes() == 0,
		}}},
	}
	if run := r.Spec.GetRunId(); run != "" {
		request.Labels[LabelRun] = run // without a volume, it can come from the warm pool
		if key := r.Spec.GetPreloadKey(); key != "" {
			request.Annotations = map[string]string{client.AnnotationPreloadKey: key}
		}
		if disk := r.Spec.GetDiskBytes(); disk != 0 {
			request.WritableLayerSize = strconv.FormatInt(kibibytes(disk), 10) + "Ki"
		}
	} else {
		request.NamedVolumes = []client.NamedVolumeMount{{Name: VolumeName(r.WorkspaceID), Path: nodelink.WorkspaceDir}}
	}
	var err error
	request.Network, err = netpolicy.Decode(r.Spec.GetNetwork())
	return request, err
}

func kibibytes(n int64) int64 { return (n + 1023) >> 10 }

// checkFits returns an error if the requested size exceeds every host, so that waiting is futile.
func (s *Substrate) checkFits(ctx context.Context, r Request) error {
	hosts, err := s.Master.ListHosts(ctx)
	if err != nil || len(hosts) == 0 {
		return nil //nolint:nilerr // nothing is known, so the create is retried
	}
	for _, h := range hosts {
		unreported := h.Allocatable == client.Resources{}
		if unreported || h.Allocatable.MilliCPU >= r.Spec.GetCpuMillis() && h.Allocatable.MemBytes >= r.Spec.GetMemoryBytes() && h.Allocatable.DiskBytes >= r.Spec.GetDiskBytes() {
			return nil
		}
	}
	return &fault.Error{
		Code: fault.InvalidInput, Message: "the requested size is larger than every host",
		Remedy: "request less CPU, memory or disk; `paddock host list` shows what the hosts have",
	}
}

func (s *Substrate) ensureVolume(ctx context.Context, master *client.Client, r Request) error {
	size := cmp.Or(r.Spec.GetDiskBytes(), int64(s.Defaults.VolumeMiB)<<20)
	_, err := master.CreateVolume(ctx, client.VolumeCreateRequest{Name: VolumeName(r.WorkspaceID), SizeBytes: size})
	if err != nil && !errors.Is(err, fault.AlreadyExists) { // it keeps its size when the setting changes
		return err
	}
	return fail.Point("controller.volume.created")
}

// Terminate removes the sandbox of an ensure effect. After a nil result its host has confirmed the
// end, and the master rejects any create of that effect, even one that is still in flight.
func (s *Substrate) Terminate(ctx context.Context, tenant, effectID string) error {
	for _, owner := range s.owners(tenant) {
		if err := owner.DeleteSandboxByRequestID(ctx, effectID); err != nil {
			return err
		}
	}
	return fail.Point("controller.sandbox.deleted")
}

// DeleteData removes a Workspace's volume, if it has one.
func (s *Substrate) DeleteData(ctx context.Context, tenant, workspaceID string) error {
	for _, owner := range s.owners(tenant) {
		if err := owner.DeleteVolume(ctx, VolumeName(workspaceID)); err != nil && !errors.Is(err, fault.VolumeNotFound) {
			return err
		}
	}
	return fail.Point("controller.volume.deleted")
}

// AccessToken returns the token of a sandbox's guest. It fails with fault.SandboxGone only if the
// master says that the sandbox cannot continue from its latest state; an unreachable host proves nothing.
func (s *Substrate) AccessToken(ctx context.Context, id string) (string, error) {
	const remedy = "start a new run, or start the Workspace again; `paddock audit` shows who deleted a sandbox"
	box, err := s.Master.GetSandboxWithTokens(ctx, id)
	switch {
	case errors.Is(err, fault.SandboxNotFound):
		return "", &fault.Error{Code: fault.SandboxGone, Message: "sandbox " + id + " no longer exists", Remedy: remedy}
	case err != nil:
		return "", err
	case box == nil:
		return "", fault.New(fault.PeerUnavailable, "the master's response has no sandbox %s", id)
	case box.Status == client.SandboxTerminating || box.Status == client.SandboxTerminated:
		return "", &fault.Error{Code: fault.SandboxGone, Message: fmt.Sprintf("sandbox %s was deleted or lost while it was in use (reason: %s)", id, box.Reason), Remedy: remedy}
	case box.Status == client.SandboxPaused && box.HostID == "" && box.Durable != nil && box.Durable.Status == client.DurableOutdated:
		// The Node in that copy would repeat a part of its session.
		return "", &fault.Error{Code: fault.SandboxGone, Message: "sandbox " + id + " was lost with its host while it was in use", Remedy: "start a new run, or start the Workspace again"}
	}
	return box.AccessToken, nil
}

// MayHaveFile reports false if a sandbox is known to have no file at a path.
func (s *Substrate) MayHaveFile(ctx context.Context, id, path string) bool {
	file, err := s.Master.OpenFile(ctx, id, path)
	if err != nil {
		return fault.Of(err).Class != fault.ClassNotFound
	}
	_ = file.Close() // nothing was read
	return true
}

// DialGuest connects to a sandbox's guest. The connection closes when ctx ends.
func (s *Substrate) DialGuest(ctx context.Context, id string) (io.ReadWriteCloser, error) {
	conn, err := s.Master.DialPort(ctx, id, guestPort)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// OutdatedGuest returns the error for a sandbox whose guest cannot do a task. It names the command that
// builds the sandbox's template again.
func (s *Substrate) OutdatedGuest(ctx context.Context, id, task string) error {
	var t client.Template
	if box, err := s.Master.GetSandbox(ctx, id); err == nil && box != nil {
		t, _ = s.Master.GetTemplate(ctx, box.TemplateID) // without it, the command has placeholders
	}
	command := buildCommand(cmp.Or(t.ImageInfo, "IMAGE"), cmp.Or(t.Alias, "NAME"))
	return &fault.Error{
		Code:    fault.GuestOutdated,
		Message: fmt.Sprintf("template %s has a guest agent that cannot %s; build it again with %s", cmp.Or(t.Alias, t.TemplateID, "of sandbox "+id), task, command),
		Remedy:  "run " + command + " with the options of its first build except --envd, and try again",
	}
}

func buildCommand(image, alias string) string {
	return "`paddock tpl create-from-image --image " + image + " --alias " + alias + "`"
}
