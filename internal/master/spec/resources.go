package spec

import (
	"fmt"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	defaultMilliCPU = 1000
	defaultMem      = 512 << 20
	minMilliCPU     = 10
	minMem          = 64 << 20

	// These exceed any host and only keep sums from overflowing. The scheduler rejects smaller
	// requests that no host can fit.
	maxMilliCPU = 100_000_000
	maxMem      = 1 << 50
)

const (
	DefaultShmBytes = 64 << 20 // what hosts use when a create names no size
	minShm          = 4 << 10  // one page; a tmpfs of size 0 would be unlimited
)

const (
	minWritable = 16 << 20
	maxWritable = 16 << 40
)

// WritableBytes parses the size of a writable layer.
func WritableBytes(text string) (int64, error) {
	n, err := sandbox.Bytes(text, "Gi")
	if err != nil {
		return 0, fmt.Errorf("writable_layer_size: %w", err)
	}
	if n < minWritable || n > maxWritable {
		return 0, fault.New(fault.InvalidInput, "writable_layer_size %.64s: must be 16Mi to 16Ti", text)
	}
	return n, nil
}

// ShmSize returns the size of /dev/shm: the request's, else the template's, else 0.
// The request wins because /dev/shm only divides memory that the sandbox already has.
func ShmSize(t *client.ContainerOverride, requested []client.Container) (int64, error) {
	var text string
	if t != nil && t.Resources != nil {
		text = t.Resources.Shm
	}
	for _, c := range requested {
		if c.Resources != nil && c.Resources.Shm != "" {
			text = c.Resources.Shm
		}
	}
	if text == "" {
		return 0, nil
	}
	n, err := sandbox.Bytes(text, "Mi")
	if err != nil {
		return 0, fmt.Errorf("containers[0].resources.shm: %w", err)
	}
	if n < minShm || n > maxMem {
		return 0, fault.New(fault.InvalidInput, "containers[0].resources.shm %.64q: must be 4Ki to 1Pi", text)
	}
	return n, nil
}

// Resources returns a sandbox's size: the template's, else the request's, else the default. Where the
// template declares a maximum, the request comes first.
func Resources(o *client.ContainerOverride, requested *client.ResourceSpec, disk int64) (host.Resources, error) {
	res := host.Resources{MilliCPU: defaultMilliCPU, MemBytes: defaultMem, DiskBytes: disk, Slots: 1}
	list := []*client.ResourceSpec{requested}
	if o != nil {
		list = append(list, o.Resources, choices(o, requested))
	}
	for _, q := range list {
		if q == nil {
			continue
		}
		var err error
		if q.CPU != "" {
			if res.MilliCPU, err = sandbox.MilliCPU(q.CPU); err != nil {
				return res, fmt.Errorf("containers[0].resources.cpu: %w", err)
			}
		}
		if q.Mem != "" {
			if res.MemBytes, err = sandbox.Bytes(q.Mem, "Mi"); err != nil {
				return res, fmt.Errorf("containers[0].resources.mem: %w", err)
			}
		}
	}
	if res.MilliCPU < minMilliCPU || res.MilliCPU > maxMilliCPU || res.MemBytes < minMem || res.MemBytes > maxMem {
		return res, fault.New(fault.InvalidInput,
			"%dm CPU and %d bytes of memory: a sandbox needs %dm to %dm CPU and 64Mi to 1Pi memory",
			res.MilliCPU, res.MemBytes, minMilliCPU, maxMilliCPU)
	}
	return res, CheckMaximum(o, res)
}
