package chunks

import (
	"context"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/blob"
)

const (
	keysPerPage = 1000 // of a listing
	// Each request of a scan beyond freeRequests delays the next scan by restPerRequest.
	freeRequests   = 50
	restPerRequest = time.Minute
)

// scans paces the work whose cost grows with the whole store.
type scans struct {
	mu   sync.Mutex
	last time.Time
	rest time.Duration
}

// scanIfDue collects loose chunks, and adds the work that the queue does not locate to jobs. It runs daily,
// and sooner after the removal of a file whose manifest named no family.
func (s *Store) scanIfDue(ctx context.Context, jobs map[string]job, always bool) (Collected, error) {
	s.scans.mu.Lock()
	defer s.scans.mu.Unlock()
	if since := time.Since(s.scans.last); !always && since < EraseAfter && (len(jobs[anyFamily].entries) == 0 || since < s.scans.rest) {
		return Collected{}, nil
	}
	entries, err := s.removed(ctx, jobs[anyFamily].entries)
	if err != nil {
		return Collected{}, err
	}
	meter := &meteredStore{Store: s.blobs}
	metered := New(meter, s.faults)
	if err := metered.scanFamilies(ctx, entries, jobs); err != nil {
		return Collected{}, err
	}
	loose, err := metered.Collect(ctx)
	s.scans.last, s.scans.rest = time.Now(), time.Duration(meter.keys.Load()/keysPerPage+meter.reads.Load()-freeRequests)*restPerRequest
	if err != nil {
		return loose, err
	}
	return loose, s.dequeue(ctx, entries)
}

// scanFamilies finds the families of removed files. It also finds those with only packs, which a store may
// complete after their write was canceled.
func (s *Store) scanFamilies(ctx context.Context, entries []entry, jobs map[string]job) error {
	removed, inUse, found := map[string]bool{}, map[string]bool{}, false
	for _, e := range entries {
		removed[e.file] = true
	}
	orphans := map[string]string{} // for each family, a file that wrote one of its packs
	err := s.blobs.List(ctx, familiesDir, func(key string, i blob.Info) error {
		family := path.Base(path.Dir(key))
		name, _, _ := strings.Cut(path.Base(key), ".")
		if !strings.HasSuffix(key, ".refs") {
			if removed[writerOf(name)] || time.Since(i.Modified) > abandonedAfter {
				orphans[family] = writerOf(name)
			}
			return nil
		}
		if inUse[family] = true; !removed[name] {
			return nil
		}
		found = true
		return s.enqueue(ctx, name, family)
	})
	for family, file := range orphans {
		if err == nil && !inUse[family] {
			found, err = true, s.enqueue(ctx, file, family)
		}
	}
	if err != nil || !found {
		return err
	}
	more, err := s.listQueue(ctx)
	if err == nil {
		maps.Copy(jobs, more)
	}
	return err
}

// Remains returns the packed files that are older than EraseAfter and have no manifest. The store has lost
// either that or the record of their removal, and only the caller can tell which.
func (s *Store) Remains(ctx context.Context) ([]string, error) {
	files := map[string]bool{}
	err := s.blobs.List(ctx, familiesDir, func(key string, i blob.Info) error {
		if name, _, _ := strings.Cut(path.Base(key), "."); strings.HasSuffix(key, ".refs") && time.Since(i.Modified) > EraseAfter {
			files[name] = true
		}
		return nil
	})
	if err == nil && len(files) > 0 {
		err = s.blobs.List(ctx, "", func(key string, _ blob.Info) error {
			delete(files, strings.TrimSuffix(key, ManifestSuffix))
			return nil
		})
	}
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(files)), nil
}

// Requeue lets CollectSealed free one of the Remains, unless its manifest has returned.
func (s *Store) Requeue(ctx context.Context, name string) error {
	return s.enqueue(ctx, name, anyFamily)
}

// meteredStore counts the work of a scan that is not caused by garbage.
type meteredStore struct {
	blob.Store
	keys, reads atomic.Int64
}

func (m *meteredStore) Get(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	m.reads.Add(1)
	return m.Store.Get(ctx, key)
}

func (m *meteredStore) List(ctx context.Context, dir string, each func(string, blob.Info) error) error {
	return m.Store.List(ctx, dir, func(key string, i blob.Info) error {
		m.keys.Add(1)
		return each(key, i)
	})
}
