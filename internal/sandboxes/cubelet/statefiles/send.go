// Package statefiles reads and writes the files of saved state that a host transfers.
package statefiles

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/packs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// readers bounds the files or chunks that one transfer reads at once.
var readers = min(runtime.NumCPU(), 4)

// Set is saved state with its open files, which stay readable if they are removed.
type Set struct {
	State   *hostpb.SavedState
	Export  *hostpb.StateExport
	Scratch string       // a directory for temporary files
	Store   *http.Client // for the links that the master gives

	files []io.ReaderAt // in the order of State.Files; each is an *os.File or an *io.SectionReader
	areas []*packs.Area
}

// Close closes the files.
func (s *Set) Close() {
	for _, f := range s.files {
		if f, ok := f.(*os.File); ok {
			_ = f.Close() // it was only read
		}
	}
	for _, a := range s.areas {
		a.Close()
	}
}

// Add adds the file at path. The time of a layer or a list becomes that of the state.
func (s *Set) Add(as *hostpb.StateFile, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return s.addOpen(as, f)
}

func (s *Set) addOpen(as *hostpb.StateFile, f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	s.add(as, f, info.ModTime())
	return nil
}

func (s *Set) add(as *hostpb.StateFile, f io.ReaderAt, modified time.Time) {
	s.files, s.State.Files = append(s.files, f), append(s.State.Files, as)
	if as.ModifiedAt = timestamppb.New(modified); as.GetPath() == savedstate.LayerFile || as.GetPath() == listPath {
		s.State.SavedAt = as.GetModifiedAt()
	}
}

func (s *Set) addDir(dir string) error {
	return fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() || !savedstate.IsData(name) {
			return err
		}
		return s.Add(&hostpb.StateFile{Path: name}, filepath.Join(dir, name))
	})
}

// Send offers the files on a link, until the receiver has what it needs. Whoever changes a file must first
// abort the link, which then sends nothing more.
func (s *Set) Send(ctx context.Context, link *statelink.Link) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	indexes := make([]chunks.Index, len(s.files))
	scans, scanning := errgroup.WithContext(ctx)
	scans.SetLimit(readers)
	for i, f := range s.State.GetFiles() {
		scans.Go(func() error {
			name, err := namer(config.Secret(cmp.Or(s.Export.GetVolumeNamingKeys()[f.GetVolumeId()], s.Export.GetNamingKey())))
			if err != nil {
				return err
			}
			indexes[i], err = scan(scanning, s.files[i], f.GetPath() == savedstate.LayerFile, name)
			f.Chunks = uint32(len(indexes[i]))
			return err
		})
	}
	if err := scans.Wait(); err != nil {
		return err
	}
	state := statelink.State{SavedState: s.State, Index: slices.Concat(indexes...)}
	places := placesOf(state, s.files)
	read := func(position int, use func([]byte) error) error {
		at := places[position]
		err := state.Index[position].Pack(at.file, at.offset, use)
		if errors.Is(err, chunks.ErrMismatch) {
			return fault.New(fault.StateConflict, "a file of %s changed during its upload", s.State.GetId())
		}
		return savedstate.OrDiskFault(err)
	}
	direct := &packSender{ctx: ctx, store: s.Store, state: state, read: read}
	_, err := link.Offer(state, statelink.Sender{Read: read, Readers: readers, Answer: direct.answer})
	return err
}

// namer returns the function that names chunks under a key.
func namer(namingKey config.Secret) (func([]byte) chunks.Name, error) {
	key, err := secrets.Derive(namingKey, "chunk names")
	if err != nil {
		return nil, err
	}
	return key.Fingerprinter()
}

// place locates a chunk.
type place[F any] struct {
	file   F
	offset int64
}

// placesOf returns the place of each position in the index.
func placesOf[F any](state statelink.State, files []F) []place[F] {
	places := make([]place[F], 0, len(state.Index))
	for _, index := range state.EachFile() {
		at := place[F]{file: files[0]}
		for _, r := range index {
			places = append(places, at)
			at.offset += int64(r.Size)
		}
		files = files[1:]
	}
	return places
}
