package spec

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// Size is an amount of CPU and memory. A field that is 0 is not set. It is a stored format.
type Size struct {
	MilliCPU int64 `json:"milli_cpu"`
	MemBytes int64 `json:"mem_bytes"`
}

// ParseSize parses two quantities, each of which may be empty.
func ParseSize(cpu, mem string) (s Size, err error) {
	if cpu != "" {
		if s.MilliCPU, err = sandbox.MilliCPU(cpu); err != nil {
			return s, fmt.Errorf("cpu: %w", err)
		}
		if s.MilliCPU < minMilliCPU || s.MilliCPU > maxMilliCPU {
			return s, fault.New(fault.InvalidInput, "cpu %.64q: must be %dm to %dm", cpu, minMilliCPU, maxMilliCPU)
		}
	}
	if mem != "" {
		if s.MemBytes, err = sandbox.Bytes(mem, "Mi"); err != nil {
			return s, fmt.Errorf("mem: %w", err)
		}
		if s.MemBytes < minMem || s.MemBytes > maxMem {
			return s, fault.New(fault.InvalidInput, "mem %.64q: must be 64Mi to 1Pi", mem)
		}
	}
	return s, nil
}

// ReportedSize returns the size in a host's report, or none if no sandbox can have it.
func ReportedSize(r *hostpb.Resources) Size {
	s := Size{r.GetMilliCpu(), r.GetMemBytes()}
	if s.MilliCPU < minMilliCPU || s.MilliCPU > maxMilliCPU || s.MemBytes < minMem || s.MemBytes > maxMem {
		return Size{}
	}
	return s
}

// Over returns r with the fields that s sets.
func (s Size) Over(r host.Resources) host.Resources {
	r.MilliCPU = cmp.Or(s.MilliCPU, r.MilliCPU)
	r.MemBytes = cmp.Or(s.MemBytes, r.MemBytes)
	return r
}

// Maximum returns the maximum size that a template declares.
func Maximum(t *client.ContainerOverride) (Size, error) {
	if t == nil || t.MaxResources == nil {
		return Size{}, nil
	}
	s, err := ParseSize(t.MaxResources.CPU, t.MaxResources.Mem)
	if err != nil {
		return s, fmt.Errorf("max_resources.%w", err)
	}
	return s, nil
}

// CheckMaximum rejects a size that exceeds a template's maximum.
func CheckMaximum(t *client.ContainerOverride, size host.Resources) error {
	declared, err := Maximum(t)
	limit := declared.Over(size)
	if err != nil || size.Fits(limit) {
		return err
	}
	got, most := sandbox.FormatCPU(size.MilliCPU), sandbox.FormatCPU(limit.MilliCPU)
	if size.MemBytes > limit.MemBytes {
		got = sandbox.FormatBytes(size.MemBytes) + " of memory"
		most = sandbox.FormatBytes(limit.MemBytes)
	}
	return &fault.Error{
		Code: fault.InvalidInput, Message: "a size of " + got + " exceeds the template's maximum of " + most,
		Remedy: "set a lower --cpu or --memory, or build the template with a higher --max-cpu or --max-memory",
	}
}

// choices returns the part of a request for which a template declares a maximum.
func choices(t *client.ContainerOverride, requested *client.ResourceSpec) *client.ResourceSpec {
	if t.MaxResources == nil || requested == nil {
		return nil
	}
	var chosen client.ResourceSpec
	if t.MaxResources.CPU != "" {
		chosen.CPU = requested.CPU
	}
	if t.MaxResources.Mem != "" {
		chosen.Mem = requested.Mem
	}
	return &chosen
}

// CheckSize rejects a create that would not get a size that it asks for, unless that size is only a default.
func CheckSize(req client.SandboxCreateRequest, got host.Resources) error {
	fixed := func(name, requested, actual string) error {
		return &fault.Error{
			Code: fault.InvalidInput, Message: fmt.Sprintf("%s %.64s: the template or snapshot sets %s", name, requested, actual),
			Remedy: "leave the size out and resize the sandbox, or build the template with --max-" + name,
		}
	}
	for _, c := range req.Containers {
		q := cmp.Or(c.Resources, &client.ResourceSpec{})
		if n, err := sandbox.MilliCPU(q.CPU); err == nil && n != got.MilliCPU && !q.DefaultCPU {
			return fixed("cpu", q.CPU, sandbox.FormatCPU(got.MilliCPU))
		}
		if n, err := sandbox.Bytes(q.Mem, "Mi"); err == nil && n != got.MemBytes && !q.DefaultMem {
			return fixed("memory", q.Mem, sandbox.FormatBytes(got.MemBytes))
		}
	}
	return nil
}

// WithSize returns a StoredSnapshot with the size that the host reports for the snapshot, which differs
// from that of the create after a resize. The size also replaces the requested one, which creates inherit.
func WithSize(stored []byte, reported *hostpb.Resources) ([]byte, error) {
	size := ReportedSize(reported)
	if size == (Size{}) {
		return stored, nil
	}
	var s StoredSnapshot
	if err := json.Unmarshal(stored, &s); err != nil {
		return nil, fault.Wrap(fault.Internal, err, "stored request of a snapshot")
	}
	if len(s.Containers) == 0 {
		s.Containers = []client.Container{{}}
	}
	requested := size.quantities()
	if old := s.Containers[0].Resources; old != nil {
		requested.Shm = old.Shm
		requested.GPU = old.GPU
	}
	s.Size = size
	s.Containers[0].Resources = requested
	return json.Marshal(s)
}

// ReplaceSize puts a snapshot's size, if it has one, in place of the values that t sets.
func (t StoredTemplate) ReplaceSize(s Size) {
	if s == (Size{}) || t.Overrides == nil || t.Overrides.Resources == nil {
		return
	}
	own, saved := t.Overrides.Resources, s.quantities()
	if own.CPU != "" {
		own.CPU = saved.CPU
	}
	if own.Mem != "" {
		own.Mem = saved.Mem
	}
}

func (s Size) quantities() *client.ResourceSpec {
	return &client.ResourceSpec{CPU: fmt.Sprintf("%dm", s.MilliCPU), Mem: fmt.Sprintf("%dB", s.MemBytes)}
}
