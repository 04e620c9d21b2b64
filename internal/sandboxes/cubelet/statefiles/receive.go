package statefiles

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// Receive writes and syncs the files of the state that a link offers. It skips those that paths lacks.
// After an error, the caller removes them.
func Receive(ctx context.Context, link *statelink.Link, state statelink.State, paths map[*hostpb.StateFile]string) error {
	var files []*os.File
	defer func() {
		for _, f := range files {
			_ = f.Close() // it has been synced, or will be removed
		}
	}()
	for f, index := range state.EachFile() {
		file, err := create(paths[f], index)
		if files = append(files, file); err != nil {
			return err
		}
	}
	if err := fill(ctx, link, state, placesOf(state, files)); err != nil {
		return err
	}
	for i, f := range state.GetFiles() {
		if file := files[i]; file != nil {
			// The time dates a layer, and spares a shared memory image a full verification.
			err := os.Chtimes(file.Name(), time.Time{}, f.GetModifiedAt().AsTime())
			if err == nil && f.GetPath() == savedstate.LayerFile {
				err = savedstate.AddChecksum(ctx, file.Name())
			}
			if err := errors.Join(err, file.Sync()); err != nil {
				return err
			}
		}
	}
	return nil
}

func create(path string, index chunks.Index) (*os.File, error) {
	if path == "" {
		return nil, nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	size, _ := index.Size()
	return f, f.Truncate(size)
}

// fill fetches each chunk once, and writes it to all of its places.
func fill(ctx context.Context, link *statelink.Link, state statelink.State, places []place[*os.File]) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(statelink.Window)
	for _, positions := range state.Wants() {
		positions = slices.DeleteFunc(positions, func(p int32) bool { return places[p].file == nil })
		if len(positions) == 0 || running.Err() != nil {
			continue
		}
		group.Go(func() error {
			packed, err := link.Fetch(int(positions[0]))
			if err != nil {
				return err
			}
			return state.Index[positions[0]].Unpack(packed, func(data []byte) error {
				for _, p := range positions {
					if err := write(places[p], data); err != nil {
						return err
					}
				}
				return nil
			})
		})
	}
	if err := group.Wait(); errors.Is(err, chunks.ErrMismatch) {
		return fault.Wrap(fault.DurableCopyDamaged, err, "a received chunk")
	} else if err != nil {
		return err
	}
	return ctx.Err()
}

// write also starts the writeback of earlier data, so that the disk works during the transfer.
func write(p place[*os.File], data []byte) error {
	const step = 16 << 20
	_, err := p.file.WriteAt(data, p.offset)
	if n := p.offset / step; n > 0 && (p.offset+int64(len(data)))/step > n {
		_ = unix.SyncFileRange(int(p.file.Fd()), (n-1)*step, step, unix.SYNC_FILE_RANGE_WRITE) // Sync reports errors
	}
	return err
}
