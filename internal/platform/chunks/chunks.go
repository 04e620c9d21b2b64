// Package chunks stores large files as manifests over shared, content-addressed chunks.
//
// It uses these keys of a blob store:
//
//	NAME.manifest                 the chunks of a file, in order; written last
//	chunks/H/SHA256               a chunk, plain or compressed; H is the first digit of its sum
//	chunks/pending/NAME.ID.draft  the manifest of a file that is being written
//	chunks/pending/ID.sweep       present while a collector removes chunks
//
// A [Sealed] file is encrypted, and its chunks have keyed names in place of SHA-256 sums. They are either
// loose, as above, or in packs, which use these keys; see [Store.CollectSealed]:
//
//	packs/data/FAMILY/NAME_N.SLOTS.pack         chunks that the write of NAME added
//	packs/data/FAMILY/NAME.LINEAGE.SERIAL.refs  the packs and slots that NAME uses
//	packs/data/FAMILY/NAME.dead                 no new write may build on those refs
//	packs/writers/NAME.draft                    the families of a write in progress
//	packs/queue/FAMILY.NAME.ID                  NAME was removed
//	packs/queue/FAMILY.late.ID                  a pack may still arrive from a failed request
//	packs/queue/FAMILY.trim                     the family has garbage that can wait
//
// A plain file can use those packs too; see [Store.PutInPacks].
//
// Any number of processes may read, write and collect at once. They need no lock, only a store whose
// listings show every completed write; see [Store.Collect].
package chunks

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

const (
	// ManifestSuffix turns the name of a file into the key of its manifest.
	ManifestSuffix = ".manifest"

	chunksDir   = "chunks"
	pendingDir  = chunksDir + "/pending"
	draftSuffix = ".draft"
	sweepSuffix = ".sweep"

	workers        = 16 // concurrent requests of one call
	cleanupTimeout = 10 * time.Second
)

var keyPattern = lazyregexp.New(`^chunks/([0-9a-f]/[0-9a-f]+|pending(/[a-z0-9._-]+)?)$`)

// IsKey reports whether key is one of this package's keys below the top level, which the namespace of the
// blob store must accept.
func IsKey(key string) bool { return keyPattern.MatchString(key) }

var packKeyPattern = lazyregexp.New(`^packs/(writers|queue|data(/[0-9a-f]+)?)(/[a-z0-9._-]+)?$`)

// IsPackKey is like IsKey, for the keys of packed files.
func IsPackKey(key string) bool { return packKeyPattern.MatchString(key) }

// IsPending reports whether a key, or its last element, only marks an operation in progress.
func IsPending(key string) bool {
	return strings.HasSuffix(key, draftSuffix) || strings.HasSuffix(key, sweepSuffix)
}

// Faults are the codes that a Store returns.
type Faults struct {
	Missing     *fault.Code // no such file; the blob store must use it for a missing key
	Corrupt     *fault.Code // a manifest or a chunk is damaged, or a chunk is missing
	Unavailable *fault.Code
}

// Store holds files by name. A name is a key without a slash. It is safe for concurrent use.
type Store struct {
	blobs   blob.Store
	faults  Faults
	guesses guesses[[2]uint32] // by size and CRC
	recent  guesses[[32]byte]  // by fingerprint
	scans   scans
	damaged sync.Map // the names of the packs that this process has found damaged; no write reuses them
}

// New returns the chunk store in blobs.
func New(blobs blob.Store, faults Faults) *Store { return &Store{blobs: blobs, faults: faults} }

// local reports whether reading a chunk is cheap.
func (s *Store) local() bool { return s.blobs.Backend() == "dir" }

// Remove removes a file if it exists, and makes its unfinished writes fail. Collect frees their chunks.
func (s *Store) Remove(ctx context.Context, name string) error {
	err := s.blobs.List(ctx, pendingDir, func(key string, _ blob.Info) error {
		rest, ok := strings.CutPrefix(key, pendingDir+"/"+name+".")
		if !ok || strings.Count(rest, ".") != 1 {
			return nil
		}
		return s.blobs.Remove(ctx, key)
	})
	if err != nil {
		return err
	}
	return s.blobs.Remove(ctx, name+ManifestSuffix)
}

// removePending removes a draft or a sweep marker, even if ctx is done.
func (s *Store) removePending(ctx context.Context, key string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	_ = s.blobs.Remove(ctx, key) // otherwise it expires
}

// readFull fills b from the object at key.
func (s *Store) readFull(ctx context.Context, key string, r io.Reader, b []byte) error {
	_, err := io.ReadFull(r, b)
	if err == nil || errors.Is(err, ctx.Err()) {
		return err
	}
	return fault.New(s.faults.Unavailable, "read %s: %v", s.blobs.Location(key), err) // callers must not see io.EOF
}

// each calls do for 0 to n-1 concurrently, and stops at the first error.
func each(ctx context.Context, n int, do func(i int) error) error {
	return eachOf(ctx, n, workers, do)
}

// eachOf is like each, with at most limit calls at once.
func eachOf(ctx context.Context, n, limit int, do func(i int) error) error {
	var next atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	for range min(n, limit) {
		group.Go(func() error {
			for i := int(next.Add(1)); i <= n; i = int(next.Add(1)) {
				if err := ctx.Err(); err != nil {
					return err
				}
				if err := do(i - 1); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}
