package statefiles

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/packs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// Receiver writes the files of the state that a link offers.
type Receiver struct {
	Link  *statelink.Link
	State statelink.State
	Paths map[*hostpb.StateFile]string // it skips the other files
	Store *http.Client                 // for the links of State.Packs

	// Related has the directories of this host's states that may have the same pages. Those are shared, and the chunks
	// that NamingKey identifies among them are not fetched.
	Related   []string
	NamingKey config.Secret

	files  map[*hostpb.StateFile]*os.File
	areas  map[*hostpb.StateFile]*packs.Arrival
	places []place[io.WriterAt] // without a file if nothing is to be written
}

// Receive writes the files, and syncs all but the areas. After an error, the caller removes them.
func (r *Receiver) Receive(ctx context.Context) error {
	r.files, r.areas = map[*hostpb.StateFile]*os.File{}, map[*hostpb.StateFile]*packs.Arrival{}
	defer r.close()
	var targets []io.WriterAt
	for f, index := range r.State.EachFile() {
		target, err := r.create(f, index)
		if targets = append(targets, target); err != nil {
			return err
		}
	}
	r.places = placesOf(r.State, targets)
	err := r.fillLocally(ctx)
	if err == nil {
		err = r.fetch(ctx)
	}
	if errors.Is(err, chunks.ErrMismatch) {
		return fault.Wrap(fault.DurableCopyDamaged, err, "a received chunk")
	} else if err != nil {
		return err
	}
	return r.finish(ctx)
}

func (r *Receiver) close() {
	for _, f := range r.files {
		_ = f.Close() // it has been synced, or will be removed
	}
	for _, a := range r.areas {
		a.Close()
	}
}

func (r *Receiver) create(f *hostpb.StateFile, index chunks.Index) (io.WriterAt, error) {
	path := r.Paths[f]
	size, _ := index.Size()
	if path == "" {
		return nil, nil
	}
	if len(f.GetArea()) > 0 {
		dir := filepath.Dir(path)
		target := basesFor(filepath.Base(dir), r.Related, r.State.GetSavedAt().AsTime())
		target.Dir = dir
		a, err := packs.Expect(target, f.GetArea(), size, filepath.Base(dir) == savedstate.FilesDir)
		if err == nil {
			r.areas[f] = a
		}
		return a, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	r.files[f] = file
	return flushing{file}, file.Truncate(size)
}

// fetch gets each chunk that is still needed once, from the store or else from the master.
func (r *Receiver) fetch(ctx context.Context) error {
	wants := r.State.Wants()
	for i := range wants {
		wants[i] = slices.DeleteFunc(wants[i], func(p int32) bool { return r.places[p].file == nil })
	}
	wants, err := r.readPacks(ctx, slices.DeleteFunc(wants, func(positions []int32) bool { return len(positions) == 0 }))
	if err != nil {
		return err
	}
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(statelink.Window)
	for _, positions := range wants {
		if running.Err() != nil {
			break
		}
		group.Go(func() error {
			packed, err := r.Link.Fetch(int(positions[0]))
			if err != nil {
				return err
			}
			return r.write(positions, packed)
		})
	}
	return cmp.Or(group.Wait(), ctx.Err())
}

// write puts a chunk in all of its places.
func (r *Receiver) write(positions []int32, packed []byte) error {
	return r.State.Index[positions[0]].Unpack(packed, func(data []byte) error {
		for _, p := range positions {
			if _, err := r.places[p].file.WriteAt(data, r.places[p].offset); err != nil {
				return err
			}
		}
		return nil
	})
}

func (r *Receiver) finish(ctx context.Context) error {
	for f, file := range r.files {
		// The time dates the saved files, and spares a shared memory image a full verification.
		err := os.Chtimes(file.Name(), time.Time{}, f.GetModifiedAt().AsTime())
		if err == nil && f.GetPath() == savedstate.LayerFile {
			err = savedstate.AddChecksum(ctx, file.Name())
		}
		if err := errors.Join(err, file.Sync()); err != nil {
			return err
		}
	}
	for _, a := range r.areas {
		if err := a.Finish(ctx); err != nil {
			return err
		}
	}
	return nil
}

// flushing starts the writeback of earlier data, so that the disk works during the transfer.
type flushing struct{ file *os.File }

func (f flushing) WriteAt(data []byte, offset int64) (int, error) {
	const step = 16 << 20
	written, err := f.file.WriteAt(data, offset)
	if n := offset / step; n > 0 && (offset+int64(len(data)))/step > n {
		_ = unix.SyncFileRange(int(f.file.Fd()), (n-1)*step, step, unix.SYNC_FILE_RANGE_WRITE) // Sync reports errors
	}
	return written, err
}
