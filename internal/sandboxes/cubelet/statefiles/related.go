package statefiles

import (
	"context"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/packs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// basesFor chooses, among the states that have an area, the one that was saved closest to a time, and the closest on its
// other side.
func basesFor(area string, states []string, saved time.Time) packs.Target {
	var dirs [2]string // before and after
	var gaps [2]time.Duration
	for _, state := range states {
		dir, gap, side := filepath.Join(state, area), savedstate.LayerTime(savedstate.Files(state)).Sub(saved), 0
		if gap > 0 {
			side = 1
		}
		if savedstate.IsPacked(state) && savedstate.IsDir(dir) && (dirs[side] == "" || gap.Abs() < gaps[side]) {
			dirs[side], gaps[side] = dir, gap.Abs()
		}
	}
	if dirs[0] == "" || dirs[1] != "" && gaps[1] < gaps[0] {
		return packs.Target{Base: dirs[1], Origin: dirs[0]}
	}
	return packs.Target{Base: dirs[0], Origin: dirs[1]}
}

// fillLocally completes the parts of areas that need no download: those that this host has, and runs of zeros, which in
// an area are pages like any other.
func (r *Receiver) fillLocally(ctx context.Context) error {
	name, err := namer(r.NamingKey)
	if err != nil {
		return err
	}
	group, running := errgroup.WithContext(ctx)
	for first := range readers {
		group.Go(func() error {
			buffer := make([]byte, chunks.MaxChunk)
			for i := first; i < len(r.places) && running.Err() == nil; i += readers {
				if area, ok := r.places[i].file.(*packs.Arrival); ok {
					if err := r.fillPosition(area, i, buffer, name); err != nil {
						return err
					}
				}
			}
			return running.Err()
		})
	}
	return group.Wait()
}

func (r *Receiver) fillPosition(area *packs.Arrival, position int, buffer []byte, name func([]byte) chunks.Name) error {
	c, at := r.State.Index[position], &r.places[position]
	for done := int64(0); done < int64(c.Size); done += chunks.MaxChunk {
		part := buffer[:min(int64(c.Size)-done, chunks.MaxChunk)]
		if area.Reuse(at.offset+done, part, func() bool { return c.Matches(part, name) }) {
			at.file = nil
		} else if c.Hole() {
			clear(part)
			if _, err := area.WriteAt(part, at.offset+done); err != nil {
				return err
			}
		}
	}
	return nil
}
