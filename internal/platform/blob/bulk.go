package blob

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path"

	"github.com/minio/minio-go/v7"

	"github.com/paddock-dev/paddock/internal/platform/diskspace"
)

// Bulk is for many objects whose integrity the caller checks. It computes no digests, and needs at
// most one request for each call.
type Bulk interface {
	// Has reports whether key exists. A missing bucket has no keys.
	Has(ctx context.Context, key string) (bool, error)
	// Get returns the data at key and its size. The caller must close it.
	Get(ctx context.Context, key string) (io.ReadCloser, int64, error)
	// Set replaces the data at key atomically. Until Sync, a power failure can undo it.
	Set(ctx context.Context, key string, data []byte) error
	// Sync makes the keys durable, also if another process has set them.
	Sync(keys ...string) error
	Streamer
}

// Has implements Bulk.
func (d *Dir) Has(_ context.Context, key string) (bool, error) {
	if err := d.ns.check(key); err != nil {
		return false, err
	}
	_, err := os.Stat(d.Location(key))
	if d.isMissing(err) {
		return false, nil
	}
	return err == nil, d.wrapError(err, key)
}

// Get implements Bulk.
func (d *Dir) Get(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	data, info, err := d.Open(ctx, key)
	return data, info.Size, err
}

// Set implements Bulk.
func (d *Dir) Set(_ context.Context, key string, data []byte) error {
	if err := d.ns.check(key); err != nil {
		return err
	}
	if err := diskspace.Check(d.path, int64(len(data))); len(data) > 0 && err != nil {
		return d.wrapError(err, key)
	}
	return d.wrapError(d.stage(key, os.Rename, func(f *os.File) error {
		_, err := f.Write(data)
		return err
	}), key)
}

// Sync implements Bulk.
func (d *Dir) Sync(keys ...string) error {
	synced := map[string]bool{}
	for _, key := range keys {
		if dir := path.Dir(key); !synced[dir] {
			if err := d.syncParents(key); err != nil {
				return d.wrapError(err, key)
			}
			synced[dir] = true
		}
	}
	return nil
}

// Has implements Bulk.
func (s *S3) Has(ctx context.Context, key string) (bool, error) {
	if err := s.ns.check(key); err != nil {
		return false, err
	}
	_, err := s.head(ctx, key)
	if isMissing(err) {
		return false, nil
	}
	return err == nil, s.wrapError(err, key)
}

// Get implements Bulk.
func (s *S3) Get(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	if err := s.ns.check(key); err != nil {
		return nil, 0, err
	}
	body, info, err := s.get(ctx, key, minio.GetObjectOptions{})
	if err == nil && info.Size < 0 {
		err = errors.Join(errors.New("the response has no Content-Length"), body.Close())
	}
	return body, info.Size, s.wrapError(err, key)
}

// Set implements Bulk.
func (s *S3) Set(ctx context.Context, key string, data []byte) error {
	if err := s.ns.check(key); err != nil {
		return err
	}
	return s.set(ctx, key, bytes.Clone(data))
}

// Sync does nothing, because S3 acknowledges only durable writes.
func (s *S3) Sync(...string) error { return nil }
