package microvm

import (
	"context"
	"os"
	goruntime "runtime"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vmimage"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vminit"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

const maxCPUs = 16

// shape is the hardware of a machine, which cannot change after its boot.
type shape struct {
	// What the sandbox asked for.
	MemBytes      int64 `json:"mem_bytes"`
	WritableBytes int64 `json:"writable_bytes"`
	CPULimit      int64 `json:"cpu_limit"`
	Volumes       int   `json:"volumes"`
	ReadOnly      int   `json:"read_only,omitempty"` // how many of them

	RAMBytes int64 `json:"ram_bytes"`
	CPUs     int64 `json:"cpus"`
	// Journal is false for memory of 0.6.0 or earlier, whose writable disk is unusable after a crash.
	Journal bool `json:"journal,omitempty"`
}

func shapeOf(s runtime.Sandbox) shape {
	const unit = 2 << 20
	cpus := min(max(1, s.CPUs()), int64(goruntime.NumCPU()), maxCPUs)
	ram := s.MemBytes + kernelBytes(s.MemBytes)
	if guest, err := os.Stat(s.Guest); err == nil { // it stays in the machine's memory
		ram += guest.Size()
	}
	readOnly := 0
	for _, disk := range s.Disks {
		if disk.ReadOnly {
			readOnly++
		}
	}
	return shape{
		MemBytes: s.MemBytes, WritableBytes: s.WritableBytes, CPULimit: max(1, s.CPUs()), Volumes: len(s.Disks), ReadOnly: readOnly,
		RAMBytes: ram/unit*unit + cpus*unit, CPUs: cpus, Journal: true,
	}
}

// kernelBytes is the memory that a machine has beyond the sandbox's limit, for its kernel and init.
func kernelBytes(memBytes int64) int64 { return 88<<20 + memBytes/32 }

// Overhead implements runtime.Driver.
func (d *Driver) Overhead(memBytes int64) int64 {
	const qemuBytes = 24 << 20
	return kernelBytes(memBytes) + qemuBytes
}

// Headroom implements runtime.Driver. Beyond Overhead, it has room for page tables, translated code and
// the host's cache of the disks.
func (d *Driver) Headroom(memBytes int64) int64 {
	return d.Overhead(memBytes) + 128<<20 + memBytes/64 + d.Host.translationBytes(memBytes)
}

// translationBytes is the size of the emulator's cache of code. A program that overflows it runs far slower.
func (h Host) translationBytes(memBytes int64) int64 {
	if h.Accel != "tcg" {
		return 0
	}
	return min(max(32<<20, (memBytes-512<<20)/4), 256<<20)
}

// SaveHeadroom implements runtime.Driver. It has room for a memory image that is not yet on disk.
func (d *Driver) SaveHeadroom(memBytes int64) int64 {
	return d.Headroom(memBytes) + memBytes + kernelBytes(memBytes)
}

// Usage implements runtime.Driver.
func (d *Driver) Usage(ctx context.Context, id string) (runtime.Usage, error) {
	last, err := d.call(ctx, id, vminit.Request{}, streams{})
	return last.Usage, err
}

// LimitEvents implements runtime.Driver, without the times.
func (d *Driver) LimitEvents(ctx context.Context, id string) (runtime.LimitEvents, error) {
	u, err := d.Usage(ctx, id)
	return runtime.LimitEvents{OOMKills: u.OOMKills, ForkRefusals: u.PIDRefusals}, err
}

// Resize implements runtime.Driver for the hostname and /dev/shm. The memory and the CPUs must be unchanged.
func (d *Driver) Resize(ctx context.Context, s runtime.Sandbox) error {
	_, err := d.call(ctx, s.ID, identify(s, vminit.Identity{}), streams{})
	return err
}

// Shared implements runtime.Driver with upper bounds.
func (d *Driver) Shared(_ context.Context, s runtime.Sandbox) (memory, files int64) {
	r, _ := d.recordOf(s.ID) // without one, nothing is shared
	return r.SharedMemory, vmimage.Allocated(r.Backing)
}
