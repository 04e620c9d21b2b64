package artifact

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

// ImageSuffix ends the key of an image.
const ImageSuffix = ".ext4"

// Store is a blob store in which an image is one object or a manifest over shared chunks. Open, Stat,
// PutFile and Remove hide the difference.
type Store struct {
	blob.Store
	// Chunked is the layout of new images. Both layouts are always readable.
	Chunked bool
	// Direct means that hosts may fetch the chunks from the store. New images are then in packs.
	Direct bool

	chunks *chunks.Store
}

func newStore(blobs blob.Store, chunked bool) *Store {
	return &Store{Store: blobs, Chunked: chunked, chunks: chunks.New(blobs, chunks.Faults{Missing: fault.ArtifactNotFound, Corrupt: fault.ArtifactCorrupt, Unavailable: fault.StoreUnavailable})}
}

// Open opens the configured store.
func Open(c config.ArtifactStore) (_ *Store, err error) {
	var blobs blob.Store
	if c.Backend == "s3" {
		blobs, err = NewS3(c.S3)
	} else {
		blobs, err = OpenDir(c.Dir)
	}
	if err != nil {
		return nil, err
	}
	redirects := c.Backend == "s3" && c.S3.Presign
	s := newStore(blobs, c.Layout == "chunks" || c.Layout != "whole" && !redirects)
	s.Direct = redirects && s.Chunked
	return s, nil
}

// FindDir returns the store at path, or nil if the directory does not exist. It modifies nothing.
func FindDir(path string) *Store {
	if dir := blob.FindDir(path, namespace); dir != nil {
		return newStore(dir, false)
	}
	return nil
}

func isImage(key string) bool { return strings.HasSuffix(key, ImageSuffix) }

// Open returns the data at key, which the caller must close. It is a *chunks.File for an image in chunks.
func (s *Store) Open(ctx context.Context, key string) (io.ReadSeekCloser, blob.Info, error) {
	if !isImage(key) {
		return s.Store.Open(ctx, key)
	}
	first, second := s.Store.Open, s.openChunks
	if s.Chunked {
		first, second = second, first
	}
	data, info, err := first(ctx, key)
	if errors.Is(err, fault.ArtifactNotFound) {
		return second(ctx, key)
	}
	return data, info, err
}

func (s *Store) openChunks(ctx context.Context, key string) (io.ReadSeekCloser, blob.Info, error) {
	f, err := s.chunks.Open(ctx, key)
	if err != nil {
		return nil, blob.Info{}, err
	}
	info, err := s.Store.Stat(ctx, key+chunks.ManifestSuffix)
	info.Size = f.Size()
	return f, info, err
}

// Stat returns the metadata of key. It fails with fault.ArtifactCorrupt if an image lacks a chunk, which
// takes a request for each loose chunk to find out.
func (s *Store) Stat(ctx context.Context, key string) (blob.Info, error) {
	if !isImage(key) {
		return s.Store.Stat(ctx, key)
	}
	data, info, err := s.Open(ctx, key)
	if err != nil {
		return info, err
	}
	defer data.Close()
	if f, ok := data.(*chunks.File); ok {
		err = f.Check()
	}
	return info, err
}

// PutFile moves a file into the store, and replaces any data at key.
func (s *Store) PutFile(ctx context.Context, key, file string) error {
	if !s.Chunked || !isImage(key) {
		if err := s.Store.PutFile(ctx, key, file); err != nil || !isImage(key) {
			return err
		}
		return s.removeChunks(ctx, key)
	}
	f, err := os.Open(file)
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "artifact %s", key)
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	p, err := s.Plan(ctx, io.NewSectionReader(f, 0, size), size)
	if err == nil {
		err = s.PutPlanned(ctx, key, f, p)
	}
	if err != nil {
		return err
	}
	return os.Remove(file)
}

// Plan reads an image for PutPlanned.
func (s *Store) Plan(ctx context.Context, image io.Reader, size int64) (chunks.Plan, error) {
	return s.chunks.Plan(ctx, image, size)
}

// PutPlanned stores an image in chunks, and replaces any data at key.
func (s *Store) PutPlanned(ctx context.Context, key string, image io.ReaderAt, p chunks.Plan) error {
	put := s.chunks.PutPlanned
	if s.Direct {
		put = s.chunks.PutInPacks
	}
	if err := put(ctx, key, image, p); err != nil {
		return err
	}
	return s.Store.Remove(ctx, key)
}

// Remove removes key if it exists. An image's chunks stay until Collect.
func (s *Store) Remove(ctx context.Context, key string) error {
	if err := s.Store.Remove(ctx, key); err != nil || !isImage(key) {
		return err
	}
	return s.removeChunks(ctx, key)
}

func (s *Store) removeChunks(ctx context.Context, key string) error {
	if s.Backend() == "dir" {
		return s.chunks.Remove(ctx, key)
	}
	return s.chunks.RemovePlain(ctx, key, !s.Direct)
}

// Collect removes the chunks that no image needs.
func (s *Store) Collect(ctx context.Context) (chunks.Collected, error) {
	if s.Backend() == "dir" {
		return s.chunks.Collect(ctx)
	}
	return s.chunks.CollectSealed(ctx, !s.Direct) // an earlier setting may have left packs
}
