// Package transfer moves saved state between hosts and the object store. A stored copy is immutable,
// complete in itself and encrypted for its tenant. The caller records which copy is current.
package transfer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// s3Prefix separates the copies from the chunks of templates, which have their own collector.
const s3Prefix = "saved-state"

var manifestKey = lazyregexp.New(`^[a-z0-9-]{1,128}\.(manifest|keys|record|deleted)$`)

var namespace = blob.Namespace{
	Noun: "saved state", DirSetting: "artifact_store.state_dir", Unavailable: fault.StoreUnavailable,
	CheckKey: func(key string) error {
		if key == "chunks" || chunks.IsKey(key) || chunks.IsPackKey(key) || manifestKey.MatchString(key) || runtimeKey.MatchString(key) {
			return nil
		}
		return fault.New(fault.InvalidInput, "saved state key %.200q", key)
	},
	Missing: func(key, store string) error {
		return fault.New(fault.DurableCopyMissing, "%s is not in %s", key, store)
	},
}

// Config contains the dependencies of a Service.
type Config struct {
	Store config.ArtifactStore
	Hosts *hostconn.Pool
	// Keys returns secrets that are independent for each purpose and tenant: the current one first, and the
	// original one last.
	Keys func(ctx context.Context, purpose, tenant string) ([]config.Secret, error)
	Log  *slog.Logger
	// CheckIdentity, if set, may reject the store before each operation.
	CheckIdentity func(ctx context.Context, identity string) error
}

// Service is safe for concurrent use, also by several masters that share the store.
type Service struct {
	cfg Config
	// A resume never waits for an upload.
	uploads, installs chan struct{}
	bucket            atomic.Pointer[string] // the identity of a bucket that was seen to exist
	links             links

	mu    sync.Mutex
	blobs blob.Store // nil until the first use
	store *chunks.Store
}

// New returns a Service. It does no I/O, so a master starts without its store.
func New(c Config) *Service {
	return &Service{cfg: c, uploads: make(chan struct{}, MaxTransfers), installs: make(chan struct{}, MaxTransfers)}
}

// NewName returns a name for one upload.
func NewName() string { return id.New("copy-") }

func (s *Service) connect(ctx context.Context) (blob.Store, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.blobs == nil {
		blobs, err := openBlobs(ctx, s.cfg.Store)
		if err != nil {
			return nil, fault.Wrap(fault.StoreUnavailable, err, "the store of saved state")
		}
		s.blobs = blobs
		s.store = chunks.New(blobs, chunks.Faults{
			Missing: fault.DurableCopyMissing, Corrupt: fault.DurableCopyDamaged, Unavailable: fault.StoreUnavailable,
		})
	}
	return s.blobs, nil
}

func (s *Service) open(ctx context.Context) (blob.Store, *chunks.Store, error) {
	blobs, err := s.connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	identity, err := s.identity(ctx, blobs)
	if err == nil && s.cfg.CheckIdentity != nil {
		err = s.cfg.CheckIdentity(ctx, identity)
	}
	if err != nil {
		return nil, nil, err
	}
	return blobs, s.store, nil
}

// identity asks for a bucket only once after each Check. Reads and listings notice if it goes.
func (s *Service) identity(ctx context.Context, blobs blob.Store) (string, error) {
	if known := s.bucket.Load(); known != nil {
		return *known, nil
	}
	identity, err := blobs.Identity(ctx)
	if err == nil && blobs.Backend() == "s3" {
		s.bucket.Store(&identity)
	}
	return identity, err
}

func openBlobs(ctx context.Context, c config.ArtifactStore) (blob.Store, error) {
	if c.Backend == "s3" {
		c.S3.Prefix = path.Join(c.S3.Prefix, s3Prefix)
		return blob.NewS3(c.S3, namespace)
	}
	dir, err := blob.OpenDir(c.StateDir, namespace)
	if err != nil {
		return nil, err
	}
	if err := dir.EnsureIdentity(); err != nil {
		return nil, err
	}
	if _, err := dir.Identity(ctx); err != nil { // The disk is full, so try again at the next use.
		return nil, err
	}
	return dir, atomicfile.SyncDir(filepath.Dir(filepath.Clean(c.StateDir)))
}

// Check returns an error if the store is unreachable, or Config.CheckIdentity rejects it.
func (s *Service) Check(ctx context.Context) error {
	s.bucket.Store(nil)
	_, _, err := s.open(ctx)
	return err
}

// Delete removes a copy if it exists. Collect frees its chunks.
func (s *Service) Delete(ctx context.Context, name string) error {
	_, store, err := s.open(ctx)
	if err != nil {
		return err
	}
	return store.RemoveSealed(ctx, name, false)
}

// List calls each for every copy.
func (s *Service) List(ctx context.Context, each func(name string, stored time.Time) error) error {
	blobs, _, err := s.open(ctx)
	if err != nil {
		return err
	}
	return blobs.List(ctx, "", func(key string, i blob.Info) error {
		if name, ok := strings.CutSuffix(key, chunks.ManifestSuffix); ok {
			return each(name, i.Modified)
		}
		return nil
	})
}

// Remains returns the names of old copies that have packs but no manifest, and so cannot be read.
func (s *Service) Remains(ctx context.Context) ([]string, error) {
	_, store, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	return store.Remains(ctx)
}

// Requeue lets Collect free one of the Remains, unless its manifest has returned.
func (s *Service) Requeue(ctx context.Context, name string) error {
	_, store, err := s.open(ctx)
	if err != nil {
		return err
	}
	return store.Requeue(ctx, name)
}

// Collect removes the chunks that no copy and no upload needs. It may put off some for chunks.EraseAfter, or
// until an upload ends, so it must also be called regularly when nothing was deleted.
func (s *Service) Collect(ctx context.Context) (chunks.Collected, error) {
	_, store, err := s.open(ctx)
	if err != nil {
		return chunks.Collected{}, err
	}
	removed, err := store.CollectSealed(ctx, false)
	if errors.Is(err, fault.DurableCopyDamaged) {
		err = fmt.Errorf("%w; some space is not freed until you restore or remove that object", err)
	}
	return removed, err
}
