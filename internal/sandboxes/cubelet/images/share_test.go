package images_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/images"
	"github.com/paddock-dev/paddock/test/service"
)

// onReflinks runs each test in a directory of its own on XFS and on Btrfs.
func onReflinks(t *testing.T, tests map[string]func(t *testing.T, dir string)) {
	for _, kind := range []string{"xfs", "btrfs"} {
		t.Run(kind, func(t *testing.T) {
			disk := filepath.Join(t.TempDir(), "disk")
			service.MountDisk(t, disk, kind, 320<<20)
			for name, test := range tests {
				t.Run(name, func(t *testing.T) {
					dir, err := os.MkdirTemp(disk, "")
					check(t, err)
					test(t, dir)
				})
			}
		})
	}
}

func TestSharedBlocks(t *testing.T) {
	onReflinks(t, map[string]func(*testing.T, string){
		"are stored and counted once": sharedBlocksCountOnce,
		"survive evictions":           sharedBlocksSurviveEvictions,
		"are never damaged ones":      damagedBlocksAreNotShared,
		"are fetched once":            concurrentSiblingsFetchOnce,
		"survive kills":               sharedBlocksSurviveKills,
		"survive a full disk":         sharedBlocksSurviveAFullDisk,
	})
}

// sibling returns base with one chunk of its own in place of the second.
func sibling(base []byte, n byte) []byte {
	b := slices.Clone(base)
	copy(b[chunk:2*chunk], testImage(100+n, 8))
	return b
}

// onDisk returns the size of an image's chunks that are not zeros.
func onDisk(b []byte) int64 { return missing(b) + chunk } // two are identical

func sharedBlocksCountOnce(t *testing.T, dir string) {
	if !images.SharesBlocks(dir) {
		t.Fatal("the file system is said to have no reflinks")
	}
	base, h := testImage(1, 12), newCacheHost(t, dir, nil)
	for n := range byte(5) { // without sharing, only one would fit
		o := newOrigin(t, sibling(base, n))
		if check(t, h.cache(o, 1+int(n))); n > 0 && o.served() != chunk {
			t.Errorf("sibling %d downloaded %d bytes", n, o.served())
		}
	}
	h.assertStored("1 2 3 4 5")
	for _, h := range []*testHost{h, newCacheHost(t, dir, nil)} { // also after a restart
		_, all := h.Evictable(nil)
		_, others := h.Evictable(map[string]bool{numbered(3): true})
		if used := h.CacheUsage().Bytes; used != onDisk(base)+4*chunk || all != used || others != 4*chunk {
			t.Errorf("the cache holds %d bytes, of which evictions free %d, or %d if one image stays", used, all, others)
		}
	}
	_, err := h.ensure(newOrigin(t, sibling(base, 0)).request(numbered(1)))
	if used := h.CacheUsage().Bytes; err != nil || used != 4*chunk {
		t.Errorf("with an eager template that has the base, the cache holds %d bytes: %v", used, err)
	}
}

func sharedBlocksSurviveEvictions(t *testing.T, dir string) {
	base, h := testImage(1, 18), newCacheHost(t, dir, nil)
	for n := range byte(12) { // the first is evicted, and then others that got their blocks from it
		o := newOrigin(t, sibling(base, n))
		check(t, h.cache(o, 1+int(n)))
		h.assertImage(numbered(1+int(n)), o.image)
		if u := h.CacheUsage(); n > 0 && o.served() != chunk || u.Bytes > u.Limit {
			t.Errorf("sibling %d downloaded %d bytes; the cache has %+v", n, o.served(), u)
		}
	}
	h.assertStored("8 9 1 11 12")
	h.assertImage(numbered(8), sibling(base, 7))
	other := newOrigin(t, testImage(2, 18)) // needs the space of the base
	check(t, h.cache(other, 13))
	h.assertStored("13")
}

func damagedBlocksAreNotShared(t *testing.T, dir string) {
	base, h := testImage(1, 12), newTestHost(t, dir)
	for name, keepsTime := range map[string]bool{"a write": false, "decay": true} {
		_, err := h.ensure(newOrigin(t, base).request(id))
		check(t, err)
		before, err := os.Stat(h.Path(id))
		check(t, err)
		f, err := os.OpenFile(h.Path(id), os.O_WRONLY, 0)
		check(t, err)
		_, err = f.WriteAt([]byte("rust"), 7*chunk)
		if check(t, errors.Join(err, f.Close())); keepsTime {
			check(t, os.Chtimes(h.Path(id), time.Time{}, before.ModTime()))
		}
		o := newOrigin(t, sibling(base, 1))
		got, err := h.ensure(o.request(otherID))
		if h.assertImage(otherID, o.image); err != nil || got.Local == 0 {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
		check(t, errors.Join(h.Remove(id), h.Remove(otherID)))
	}
}

func concurrentSiblingsFetchOnce(t *testing.T, dir string) {
	base, h := testImage(1, 40), newTestHost(t, dir)
	first, second := newOrigin(t, sibling(base, 1)), newOrigin(t, sibling(base, 2))
	var both sync.WaitGroup
	var once sync.Once
	first.watch = func(string) {
		once.Do(func() {
			both.Go(func() {
				if _, err := h.ensure(second.request(otherID)); err != nil {
					t.Error(err)
				}
			})
			for !h.HasSearched(otherID) && !t.Failed() {
				<-time.After(time.Millisecond)
			}
		})
	}
	_, err := h.ensure(first.request(id))
	both.Wait()
	if h.assertImage(otherID, second.image); err != nil || second.served() != chunk {
		t.Errorf("the second downloaded %d bytes: %v", second.served(), err)
	}
}

func sharedBlocksSurviveKills(t *testing.T, dir string) {
	base, h := testImage(1, 40), newTestHost(t, dir)
	_, err := h.ensure(newOrigin(t, base).request(id))
	check(t, err)
	o := newOrigin(t, slices.Concat(base[:20*chunk], testImage(2, 20)))
	for _, at := range []string{"chunk=crash", "chunk=crash@5", "verified=crash"} {
		runUntilCrash(t, dir, "cubelet.artifact."+at, o.request(otherID))
		h = newTestHost(t, dir)
		if ids, err := h.List(); err != nil || !slices.Equal(ids, []string{id}) {
			t.Fatalf("after %s, the host has %v: %v", at, ids, err)
		}
	}
	h.assertImage(id, base)
	check(t, h.Remove(id))
	_, err = h.ensure(o.request(otherID))
	check(t, err)
	h.assertImage(otherID, o.image)
}

func sharedBlocksSurviveAFullDisk(t *testing.T, dir string) {
	base, h := testImage(1, 40), newTestHost(t, dir)
	_, err := h.ensure(newOrigin(t, base).request(id))
	check(t, err)
	files, o := h.files(), newOrigin(t, slices.Concat(base[:20*chunk], testImage(2, 100)))
	filler, err := os.CreateTemp(filepath.Dir(dir), "")
	check(t, err)
	defer filler.Close()
	var once sync.Once
	o.watch = func(string) {
		once.Do(func() {
			for at, step := int64(0), int64(64<<20); step >= 1<<20; {
				if unix.Fallocate(int(filler.Fd()), 0, at, step) == nil {
					at += step
				} else {
					step /= 2
				}
			}
		})
	}
	if _, err := h.ensure(o.request(otherID)); !errors.Is(err, fault.DiskFull) || h.files() != files {
		t.Errorf("got %v; files: %s", err, h.files())
	}
	h.assertImage(id, base)
	check(t, errors.Join(filler.Truncate(0), unix.Syncfs(int(filler.Fd()))))
	_, err = h.ensure(o.request(otherID))
	check(t, err)
	h.assertImage(otherID, o.image)
}

// The search for chunks finds a sibling behind more recent images than it reads.
func TestAnOldSiblingIsFound(t *testing.T) {
	base, h := testImage(1, 12), newTestHost(t, t.TempDir())
	other := newOrigin(t, testImage(2, 6))
	for n := range 35 {
		o := other
		if n == 0 {
			o = newOrigin(t, base)
		}
		_, err := h.ensure(o.request(numbered(n)))
		check(t, err)
	}
	o := newOrigin(t, sibling(base, 1))
	if _, err := h.ensure(o.request(id)); err != nil || o.served() != chunk {
		t.Errorf("downloaded %d bytes: %v", o.served(), err)
	}
	if all, distinct := images.Duplication(h.dir); all != (11+34*6+11)*chunk || distinct != (10+5+1)*chunk {
		t.Errorf("the images have %d chunks, and %d distinct ones", all/chunk, distinct/chunk)
	}
}
