package cubelet

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// mayShare reports whether s may use the pages of its memory image without copying them. Shared
// pages are a timing channel, so they stay within a tenant. A resume is the only user of its image, and
// must free its disk space.
func (c *Cubelet) mayShare(s *Instance) bool {
	return c.cfg.Cubelet.ShareMemory && s.status.Phase != journal.Resuming && s.source.BelongsTo(s.spec.Tenant)
}

// footprint is the size of a running sandbox.
type footprint struct {
	memory, files int64 // including what it shares
	written       int64 // the part of files that takes disk space of its own
}

// image estimates the size of a memory image, which includes the files.
func (f footprint) image() int64 { return f.files + f.memory }

// footprint measures s. It overestimates the shared part unless s reports it within wait.
func (s *Instance) footprint(wait time.Duration) (f footprint) {
	if d, ok := s.driver.(runtime.Sharer); ok {
		ctx, cancel := context.WithTimeout(context.Background(), wait)
		defer cancel()
		f.memory, f.files = d.Shared(ctx, s.box)
	}
	// The cgroup also counts the pages of the image that this sandbox has read from disk.
	own, written := s.group.Usage().MemBytes, s.writtenBytes()
	return footprint{
		memory: max(own, min(own+f.memory, s.spec.Resources.MemBytes)), files: max(written, min(written+f.files, s.spec.Writable)), written: written,
	}
}

func (s *Instance) endedOnDamage() bool {
	d, ok := s.driver.(runtime.Sharer)
	return ok && d.EndedOnDamage(s.box)
}

// orDamage makes fault.MemoryImageDamaged the outermost code of a failed start that the image caused.
func (s *Instance) orDamage(err error) error {
	if err != nil && (errors.Is(err, fault.MemoryImageDamaged) || s.endedOnDamage()) {
		return fault.Wrap(fault.MemoryImageDamaged, err, "restore")
	}
	return err
}
