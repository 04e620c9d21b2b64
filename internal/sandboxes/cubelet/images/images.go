// Package images stores the artifacts of one host. A file gets its final name only when it is complete and
// verified.
//
// Artifacts are assembled from chunks, taken first from other local artifacts, then from peer hosts and
// finally from the origin store. No source is trusted: each chunk is verified against the manifest, and the
// manifest against the SHA-256 in the request. If the request has none, the whole file is verified instead.
// A chunk that the host has verified once is checked by its CRC when it is copied.
//
// Where the file system has reflinks, images share the blocks of their common chunks, and the cache counts those once.
//
// Artifacts of on-demand templates form a bounded cache. The package knows nothing about how images are
// used, so the caller decides which of them to evict.
package images

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/directio"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/sketch"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/durable"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	imageSuffix    = ".ext4"
	metadataSuffix = ".json"     // metadata of the verified image
	manifestSuffix = ".chunks"   // chunk manifest
	wholeSuffix    = ".download" // unverified sequential download
	partSuffix     = ".part"     // sparse file of verified chunks
	cachedSuffix   = ".fetch"    // either kind for a cached artifact; never resumed, because it would occupy the cache

	maxDownloads  = 2
	maxReaders    = 16             // streams to other hosts
	partRetention = 24 * time.Hour // for abandoned partial downloads
)

var sha256Pattern = lazyregexp.New(`^[0-9a-f]{64}$`)

// Options configures a Store.
type Options struct {
	Dir   string // must exist; the Store owns all files in it
	Log   *slog.Logger
	Token config.Secret // authenticates hosts to each other without TLS
	TLS   *mtls.Keyring // nil disables TLS
	// AllowedRedirects lists the object stores, as host:port, that a download may be redirected to even though
	// their addresses are private.
	AllowedRedirects []string
	Cache            Cache
}

// Store holds the artifacts of one host. It is safe for concurrent use.
type Store struct {
	dir     string
	log     *slog.Logger
	token   config.Secret
	tls     *mtls.Keyring
	clients *httpClients
	slots   chan struct{} // semaphore for downloads
	readers chan struct{} // semaphore for streams to peers
	stall   stallTimeouts
	cache   Cache
	shares  bool // files can share blocks
	work    sync.WaitGroup

	mu      sync.Mutex
	flights map[string]*flight
	cached  map[string]*cacheEntry
	stored  map[string]storedImage // cached or not
	counter blockCounter
}

// stallTimeouts limit how long a transfer may go without receiving data.
type stallTimeouts struct{ origin, peer time.Duration }

// Traffic counts an artifact's bytes by source.
type Traffic struct {
	Wire  int64 // received over the network
	Peers int64 // the part of Wire that came from peers
	Local int64 // copied from local artifacts
}

func (t *Traffic) add(o Traffic) {
	t.Wire, t.Peers, t.Local = t.Wire+o.Wire, t.Peers+o.Peers, t.Local+o.Local
}

// flight is one download that several callers may wait for.
type flight struct {
	want    metadata
	waiting int
	abort   context.CancelFunc
	done    chan struct{}
	got     Traffic
	err     error

	reserved int64 // bytes of the cache
	hold     bool  // a create is waiting

	// Only if files can share blocks:
	blocks  footprint             // those that it shares with other images
	fetches map[artifact.Sum]bool // the other chunks, once it no longer waits for another download
}

// metadata describes a verified image.
type metadata struct {
	SHA256 string `json:"sha256"`
	Size   int64  `json:"size_bytes"`
	// PeerKey verifies the tokens that peers present.
	PeerKey string `json:"peer_key,omitempty"`
	// Cached allows eviction.
	Cached bool `json:"cached,omitempty"`
	// Sketch is a sample of its chunks. It is empty without a manifest, and up to 0.4.0.
	Sketch sketch.Sketch `json:"sketch,omitempty"`
}

func (p metadata) same(o metadata) bool { return p.SHA256 == o.SHA256 && p.Size == o.Size }

// New returns a Store for o.Dir. Call Sweep before using it.
func New(o Options) *Store {
	return &Store{
		dir: o.Dir, log: o.Log, token: o.Token, tls: o.TLS, clients: newHTTPClients(o.TLS.ClientTLS(), o.AllowedRedirects), stall: stallTimeouts{origin: 30 * time.Second, peer: 10 * time.Second},
		slots: make(chan struct{}, maxDownloads), readers: make(chan struct{}, maxReaders), flights: map[string]*flight{},
		cache: o.Cache, cached: map[string]*cacheEntry{}, stored: map[string]storedImage{},
	}
}

// Path returns the path of an artifact's image, which may not exist.
func (s *Store) Path(id string) string { return filepath.Join(s.dir, id+imageSuffix) }

func (s *Store) metadataPath(id string) string { return filepath.Join(s.dir, id+metadataSuffix) }
func (s *Store) manifestPath(id string) string { return filepath.Join(s.dir, id+manifestSuffix) }

// List returns the sorted IDs of the stored artifacts.
func (s *Store) List() ([]string, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, err
	}
	ids := []string{}
	for _, e := range entries {
		if id, ok := strings.CutSuffix(e.Name(), imageSuffix); ok {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids, nil
}

// Sweep removes incomplete downloads of an earlier process, and images without matching metadata, which are
// truncated or foreign. It keeps verified chunks younger than partRetention so that their download can
// resume. It also loads the index of the cache.
func (s *Store) Sweep() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shares = SharesBlocks(s.dir)
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range entries {
		id, keep := "", false
		for _, suffix := range []string{imageSuffix, metadataSuffix, manifestSuffix} {
			if name, ok := strings.CutSuffix(e.Name(), suffix); ok {
				id = name
			}
		}
		if id != "" {
			p, ok := s.lookup(id)
			keep = ok && p.Size > 0
		} else if strings.HasSuffix(e.Name(), partSuffix) {
			info, err := e.Info()
			keep = err == nil && time.Since(info.ModTime()) < partRetention
		}
		if !keep {
			errs = append(errs, os.Remove(filepath.Join(s.dir, e.Name())))
		} else if e.Name() == id+imageSuffix {
			s.stored[id] = s.measure(id)
			s.indexLocked(id)
		}
	}
	return errors.Join(errs...)
}

// pruneParts removes partial downloads older than partRetention.
func (s *Store) pruneParts() error {
	parts, err := filepath.Glob(filepath.Join(s.dir, "*"+partSuffix))
	errs := []error{err}
	for _, path := range parts {
		if info, err := os.Stat(path); err == nil && time.Since(info.ModTime()) > partRetention {
			errs = append(errs, ignore.NotExist(os.Remove(path)))
		}
	}
	return errors.Join(errs...)
}

// lookup returns the metadata of a stored image. It checks only the image's size, because hashing every
// image at startup would take minutes.
func (s *Store) lookup(id string) (metadata, bool) {
	var p metadata
	b, err := os.ReadFile(s.metadataPath(id))
	if err != nil || json.Unmarshal(b, &p) != nil {
		return p, false
	}
	info, err := os.Stat(s.Path(id))
	return p, err == nil && info.Size() == p.Size
}

// SHA256 returns the digest of a stored artifact, or "" if the host lacks it.
func (s *Store) SHA256(id string) string {
	if p, ok := s.lookup(id); ok {
		return p.SHA256
	}
	return ""
}

// Ensure downloads an artifact unless it is already stored, and returns the traffic by source. Concurrent
// calls for an artifact share one download, which is canceled only if all of them are.
func (s *Store) Ensure(ctx context.Context, r *hostpb.EnsureArtifactRequest) (Traffic, error) {
	id, want := r.GetArtifactId(), metadata{SHA256: r.GetSha256(), Size: r.GetSizeBytes(), PeerKey: r.GetPeerKey(), Cached: r.GetCached()}
	if err := template.CheckID(id); err != nil {
		return Traffic{}, err
	}
	if !sha256Pattern.MatchString(want.SHA256) || want.Size <= 0 {
		return Traffic{}, fault.New(fault.InvalidInput, "artifact %s: sha256 and size are required", id)
	}
	for {
		f, stored, err := s.join(ctx, r, want)
		if stored || err != nil {
			return Traffic{}, err
		}
		select {
		case <-f.done:
		case <-ctx.Done():
			s.leave(f)
			return Traffic{}, ctx.Err()
		}
		if errors.Is(f.err, errAbandoned) || !f.want.same(want) || f.want.Cached && !want.Cached {
			continue // earlier callers canceled it, or fetched another version or only for the cache
		}
		return f.got, f.err
	}
}

var errAbandoned = errors.New("all callers canceled the download")

// join starts or joins the download of an artifact, or reports that it is already stored.
func (s *Store) join(ctx context.Context, r *hostpb.EnsureArtifactRequest, want metadata) (f *flight, stored bool, err error) {
	id := r.GetArtifactId()
	s.mu.Lock()
	defer s.mu.Unlock()
	if f, ok := s.flights[id]; ok {
		f.waiting++
		f.hold = f.hold || r.GetHold()
		return f, false, nil
	}
	p, ok := s.lookup(id)
	if ok && !p.Cached {
		want.Cached = false // an eager template shares the artifact
	}
	if ok && p.same(want) {
		if want.Sketch = p.Sketch; p != want { // registered again with another key, or for an eager template
			err = s.writeMetadata(id, want)
			s.indexLocked(id)
		}
		s.touchLocked(id, r.GetHold())
		return nil, true, err
	}
	own, abort := context.WithCancel(context.WithoutCancel(ctx))
	f = &flight{want: want, waiting: 1, hold: r.GetHold(), abort: abort, done: make(chan struct{})}
	s.flights[id] = f
	s.work.Go(func() {
		defer abort()
		f.got, f.err = s.admit(own, r, want)
		if own.Err() != nil && f.err != nil {
			f.err = fmt.Errorf("%w: %w", errAbandoned, f.err)
		}
		measured := s.measure(id)
		s.mu.Lock()
		delete(s.flights, id)
		s.stored[id] = measured
		s.indexLocked(id)
		s.touchLocked(id, f.hold)
		s.mu.Unlock()
		close(f.done)
	})
	return f, false, nil
}

func (s *Store) leave(f *flight) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.waiting--; f.waiting == 0 {
		f.abort()
	}
}

// Wait waits for all downloads to finish. All calls to Ensure must have returned.
func (s *Store) Wait() {
	s.work.Wait()
	s.clients.close()
}

// admit waits for a download slot and fetches the artifact.
func (s *Store) admit(ctx context.Context, r *hostpb.EnsureArtifactRequest, want metadata) (Traffic, error) {
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-ctx.Done():
		return Traffic{}, ctx.Err()
	}
	if err := s.pruneParts(); err != nil {
		s.log.WarnContext(ctx, "failed to remove old chunks", slog.String("error", err.Error()))
	}
	return s.fetch(ctx, r, want)
}

// fetch assembles the artifact from chunks. It falls back to a whole-file download if the manifest is
// missing or does not match the data.
func (s *Store) fetch(ctx context.Context, r *hostpb.EnsureArtifactRequest, want metadata) (got Traffic, err error) {
	if r.GetManifestUrl() == "" {
		return s.fetchWhole(ctx, r, want)
	}
	man, n, err := s.readManifest(ctx, r, want)
	got.Wire = n
	if err == nil {
		var more Traffic
		more, err = s.assemble(ctx, r, want, man)
		got.add(more)
	}
	if !errors.Is(err, errUnusableManifest) || ctx.Err() != nil {
		return got, err
	}
	s.log.WarnContext(ctx, "failed to assemble the artifact from chunks; downloading the whole file", slog.String("artifact_id", r.GetArtifactId()), slog.String("error", err.Error()))
	more, err := s.fetchWhole(ctx, r, want)
	got.add(more)
	return got, err
}

// finish syncs a verified file. Sandboxes will not read a large one through its pages, so it drops those.
func finish(f *os.File, id string, size int64) error {
	if err := f.Sync(); err != nil {
		return fault.Wrap(fault.DiskFull, err, "artifact %s", id)
	}
	if size >= directio.LargeImage {
		dropPages(f)
	}
	return fail.Point("cubelet.artifact.verified")
}

// commit installs a verified file as the image of id. Running sandboxes keep using the previous file.
func (s *Store) commit(id, part string, p metadata, man *localManifest) error {
	for _, path := range []string{s.Path(id), s.manifestPath(id)} {
		if err := os.Remove(path); ignore.NotExist(err) != nil {
			return fault.Wrap(fault.DataDirUnusable, err, "artifact %s", id)
		}
	}
	if man != nil {
		b, err := json.Marshal(man)
		if err != nil {
			return err
		}
		if err := durable.Replace(s.manifestPath(id), b); err != nil {
			return fault.Wrap(fault.DiskFull, err, "artifact %s", id)
		}
	}
	// Write the metadata first, so that an image never exists without it.
	if err := s.writeMetadata(id, p); err != nil {
		return err
	}
	if err := os.Rename(part, s.Path(id)); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "artifact %s", id)
	}
	return atomicfile.SyncDir(s.dir)
}

func (s *Store) writeMetadata(id string, p metadata) error {
	b, err := json.Marshal(p)
	if err != nil {
		return err
	}
	if err := durable.Replace(s.metadataPath(id), b); err != nil {
		return fault.Wrap(fault.DiskFull, err, "artifact %s", id)
	}
	return nil
}

// Remove removes an artifact's image and partial downloads. A missing artifact is not an error.
func (s *Store) Remove(id string) error {
	if err := template.CheckID(id); err != nil {
		return err
	}
	parts, err := filepath.Glob(s.Path(id) + ".*")
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.removeLocked(id, parts...)
}

func (s *Store) removeLocked(id string, parts ...string) error {
	defer s.indexLocked(id)
	for _, path := range append(parts, s.Path(id), s.manifestPath(id), s.metadataPath(id)) {
		if err := os.Remove(path); ignore.NotExist(err) != nil {
			return fault.Wrap(fault.DataDirUnusable, err, "artifact %s", id)
		}
	}
	return nil
}
