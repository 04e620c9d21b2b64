package cubelet

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// mayShare reports whether s may use the pages of its memory image without copying them. Shared
// pages are a timing channel, so they stay within a tenant. A resume keeps its image only if that serves the
// next save too, and takes no disk space that is reserved.
func (s *Runner) mayShare(packed bool) bool {
	if s.status.Phase == journal.Resuming && (!packed || s.ledger.diskLeft(room.Autosave) < s.status.Saved.Bytes) {
		return false
	}
	return s.env.cfg.Cubelet.ShareMemory && s.source.BelongsTo(s.spec.Tenant)
}

// footprint is the size of a running sandbox.
type footprint struct {
	memory, files int64 // including what it shares
	written       int64 // the part of files that takes disk space of its own
}

// image estimates the size of a memory image, which includes the files.
func (f footprint) image() int64 { return f.files + f.memory }

// footprint measures s. It overestimates the shared part unless s reports it within wait.
func (s *Runner) footprint(wait time.Duration) (f footprint) {
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	f.memory, f.files = s.driver.Shared(ctx, s.box)
	// The cgroup also counts the pages of the image that this sandbox has read from disk.
	own, written := s.group.Usage().MemBytes, s.writtenBytes()
	return footprint{
		memory: max(own, min(own+f.memory, s.size().MemBytes)),
		files:  max(written, min(written+f.files, s.spec.Writable)), written: written,
	}
}

func (s *Runner) endedOnDamage() bool { return s.driver.EndedOnDamage(s.box) }

// orDamage makes fault.MemoryImageDamaged the outermost code of a failed start that the image caused.
func (s *Runner) orDamage(ctx context.Context, err error) error {
	if err != nil && (errors.Is(err, fault.MemoryImageDamaged) || s.endedOnDamage()) {
		return fault.Wrap(fault.MemoryImageDamaged, err, "restore")
	}
	if err == nil || s.source == nil || s.source.Cached || errors.Is(err, fault.ProbeFailed) {
		return err
	}
	// A missing file can fail a start before the driver has verified anything.
	if damage := s.env.verifySource(ctx, s.spec.Driver, s.source, true); ctx.Err() == nil && errors.Is(damage, fault.MemoryImageDamaged) {
		return fmt.Errorf("%w; %w", damage, err)
	}
	return err
}
