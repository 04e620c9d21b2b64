package images_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/images"
)

// newCacheHost returns a host whose cache holds two results of testImage(_, 8), and never evicts busy.
func newCacheHost(t *testing.T, dir string, busy map[string]bool) *testHost {
	h := &testHost{t: t, dir: dir}
	h.Store = images.New(images.Options{Dir: dir, Log: slog.New(slog.DiscardHandler), Cache: images.Cache{
		Limit: 20 * chunk,
		Reclaim: func(_ context.Context, bytes int64) bool {
			oldest, evictable := h.Evictable(busy)
			if evictable < bytes {
				return false
			}
			_, err := h.Evict(oldest)
			return err == nil
		},
	}})
	check(t, h.Sweep())
	t.Cleanup(h.Wait)
	return h
}

func numbered(n int) string { return fmt.Sprintf("rfs-%024d", n) }

func (h *testHost) cache(o *origin, n int) error {
	r := o.request(numbered(n))
	r.Cached = true
	_, err := h.Ensure(h.t.Context(), r)
	return err
}

func (h *testHost) assertStored(want string) {
	h.t.Helper()
	ids, err := h.List()
	check(h.t, err)
	if got := strings.NewReplacer("rfs-", "", "0", "").Replace(strings.Join(ids, " ")); got != want {
		h.t.Fatalf("stored: %s, want %s", got, want)
	}
}

func TestCacheEvictsTheLeastRecentlyUsed(t *testing.T) {
	o, busy := newOrigin(t, testImage(1, 8)), map[string]bool{}
	h := newCacheHost(t, t.TempDir(), busy)
	check(t, errors.Join(h.cache(o, 1), h.cache(o, 2)))
	h.Use(numbered(1))
	h = newCacheHost(t, h.dir, busy) // a restart
	check(t, h.cache(o, 3))
	h.assertStored("1 3")

	// An eager template takes an artifact out of the cache, and an on-demand one does not put it back.
	_, err := h.ensure(o.request(numbered(1)))
	check(t, errors.Join(err, h.cache(o, 1)))
	h = newCacheHost(t, h.dir, busy)
	busy[numbered(3)] = true
	check(t, errors.Join(h.cache(o, 4), h.cache(o, 5)))
	h.assertStored("1 3 5")
	h.assertImage(numbered(5), o.image)
}

func TestFailedFetchLeavesTheCacheUnchanged(t *testing.T) {
	h := newCacheHost(t, t.TempDir(), map[string]bool{numbered(1): true})
	check(t, h.cache(newOrigin(t, testImage(1, 8)), 1))
	files, usage := h.files(), h.CacheUsage()
	down, corrupt := newOrigin(t, testImage(2, 8)), newOrigin(t, testImage(3, 8))
	down.set(func(o *origin) {
		o.override = func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }
	})
	corrupt.set(func(o *origin) {
		o.override = func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(down.image) }
	})
	for o, want := range map[*origin]*fault.Code{
		down: fault.PeerUnavailable, corrupt: fault.ArtifactCorrupt,
		newOrigin(t, testImage(4, 18)): fault.InsufficientCapacity, newOrigin(t, testImage(5, 30)): fault.TemplateCacheFull,
	} {
		if err := h.cache(o, 2); fault.Of(err) != want || h.files() != files || h.CacheUsage() != usage {
			t.Errorf("got %v, want %s; files: %s; usage: %+v", err, want.Name, h.files(), h.CacheUsage())
		}
	}
}

func TestConcurrentFetchesTakeTurnsInASmallCache(t *testing.T) {
	o, h := newOrigin(t, testImage(1, 16)), newCacheHost(t, t.TempDir(), nil)
	var all sync.WaitGroup
	for n := range 6 {
		all.Go(func() {
			err := h.cache(o, n)
			if u := h.CacheUsage(); err != nil || u.Bytes > u.Limit {
				t.Errorf("%+v, %v", u, err)
			}
		})
	}
	all.Wait()
}
