package transfer

import (
	"context"
	"io"
	"os"
	"path"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
)

// These objects let a restored database catch up with the store.
const (
	recordSuffix    = ".record"  // after a copy's name: what the database knew of it, encrypted
	tombstoneSuffix = ".deleted" // after the ID of a deleted object; empty

	recordPurpose = "saved state records"
	maxRecord     = 32 << 20
)

// Exists reports whether the store is a bucket, or a directory that has been created.
func (s *Service) Exists() bool {
	_, err := os.Stat(s.cfg.Store.StateDir)
	return s.cfg.Store.Backend == "s3" || err == nil
}

// Records is the store without the check of its identity, which is left to the caller.
type Records struct {
	blob.Owned
	blobs blob.Store
	cfg   *Config
}

// Records returns the store's records.
func (s *Service) Records(ctx context.Context) (Records, error) {
	blobs, err := s.connect(ctx)
	return Records{blobs, blobs, &s.cfg}, err
}

// Identity returns what Config.CheckIdentity gets, without a request.
func (r Records) Identity(ctx context.Context) (string, error) {
	name, err := r.Name(ctx)
	return strings.TrimPrefix(name, LocationOf("")), err
}

// LocationOf returns the Name of the store with that identity.
func LocationOf(identity string) string { return namespace.Noun + " store " + identity }

// CheckWrite fails if the store refuses writes.
func (r Records) CheckWrite(ctx context.Context) error { return r.blobs.CheckWrite(ctx) }

func (r Records) set(ctx context.Context, key string, data []byte) error {
	if err := r.blobs.Set(ctx, key, data); err != nil {
		return err
	}
	return r.blobs.Sync(key)
}

// Put stores the record of a copy.
func (r Records) Put(ctx context.Context, name string, record []byte) error {
	materials, err := r.cfg.Keys(ctx, recordPurpose, "")
	if err != nil {
		return err
	}
	key, err := secrets.Derive(materials[0], recordPurpose)
	if err != nil {
		return err
	}
	return r.set(ctx, name+recordSuffix, key.SealBytes(nil, record, []byte(name)))
}

// Get returns the record of a copy. A copy from version 0.3.0 has none, which is fault.DurableCopyMissing.
func (r Records) Get(ctx context.Context, name string) ([]byte, error) {
	materials, err := r.cfg.Keys(ctx, recordPurpose, "")
	if err != nil {
		return nil, err
	}
	body, _, err := r.blobs.Get(ctx, name+recordSuffix)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	sealed, err := io.ReadAll(io.LimitReader(body, maxRecord))
	if err != nil {
		return nil, fault.Wrap(fault.StoreUnavailable, err, "the record of %s", name)
	}
	for _, material := range materials {
		key, err := secrets.Derive(material, recordPurpose)
		if err != nil {
			return nil, err
		}
		if record, ok := key.OpenBytes(nil, sealed, []byte(name)); ok {
			return record, nil
		}
	}
	return nil, fault.New(fault.DurableCopyDamaged, "the record of %s is damaged or has another encryption key", name)
}

// Remove removes the record of a copy, if it has one.
func (r Records) Remove(ctx context.Context, name string) error {
	return r.blobs.Remove(ctx, name+recordSuffix)
}

// PutTombstone records that an object was deleted.
func (r Records) PutTombstone(ctx context.Context, id string) error {
	return r.set(ctx, id+tombstoneSuffix, nil)
}

// RemoveTombstone undoes PutTombstone.
func (r Records) RemoveTombstone(ctx context.Context, id string) error {
	return r.blobs.Remove(ctx, id+tombstoneSuffix)
}

// Listing has the times at which copies and records were stored, by name, and those of tombstones, by ID.
type Listing struct {
	Copies, Records, Tombstones map[string]time.Time
}

// List lists everything but chunks.
func (r Records) List(ctx context.Context) (Listing, error) {
	l := Listing{map[string]time.Time{}, map[string]time.Time{}, map[string]time.Time{}}
	bySuffix := map[string]map[string]time.Time{chunks.ManifestSuffix: l.Copies, recordSuffix: l.Records, tombstoneSuffix: l.Tombstones}
	return l, r.blobs.List(ctx, "", func(key string, i blob.Info) error {
		if suffix := path.Ext(key); bySuffix[suffix] != nil {
			bySuffix[suffix][strings.TrimSuffix(key, suffix)] = i.Modified
		}
		return nil
	})
}
