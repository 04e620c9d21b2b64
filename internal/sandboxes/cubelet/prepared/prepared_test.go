package prepared

import (
	"cmp"
	"errors"
	"io"
	"os"
	"slices"
	"sync"
	"testing"
	"time"
)

func open(t *testing.T) *Cache {
	c, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestOneOrderForAllKinds(t *testing.T) {
	c := open(t)
	var all []*Image
	for _, o := range []Options{{Kind: Checkpoint, Pinned: true}, {Kind: Checkpoint}, {Kind: Booted}, {Kind: Checkpoint}, {Kind: Booted, Template: "t"}} {
		i := c.Add(o)
		i.Commit(100)
		i.Release()
		all = append(all, i)
	}
	expect := func(want ...int) {
		t.Helper()
		for n, i := range all {
			if i.Cached() != slices.Contains(want, n) {
				t.Errorf("image %d is cached: %t, want only %v", n, i.Cached(), want)
			}
		}
	}
	all[1].Use()
	c.Trim(400, time.Now())
	expect(0, 1, 2, 3, 4)
	c.Trim(399, time.Now())
	expect(0, 1, 3, 4)
	c.EvictOne()
	expect(0, 1, 4)
	c.Forget("t")
	expect(0, 1)
	c.Trim(-1000, time.Now())
	expect(0)
	if c.EvictOne() || c.HasRoom(1) {
		t.Error("a full disk with only a pinned image has room")
	}
}

func TestAcquireCreatesOnceAndKeepsFilesInUse(t *testing.T) {
	c, created := open(t), 0
	acquire := func(key string, failure error) *Image {
		i, err := c.Acquire(t.Context(), Options{Kind: Booted, Key: key}, 1, func(dir string) error {
			created++
			return cmp.Or(os.Mkdir(dir, 0o700), failure)
		})
		if !errors.Is(err, failure) {
			t.Errorf("%v, want %v", err, failure)
		}
		return i
	}
	acquire("a", io.ErrShortWrite)
	var starts sync.WaitGroup
	for range 8 {
		starts.Go(func() { acquire("a", nil).Release() })
	}
	starts.Wait()
	a := acquire("a", nil)
	if created != 2 || c.EvictOne() {
		t.Errorf("created %d times, or evicted while in use", created)
	}
	acquire("b", nil).Release()
	if _, err := os.Stat(a.Dir); err != nil || a.Cached() {
		t.Errorf("an image over the limit is cached: %t, %v", a.Cached(), err)
	}
	a.Release()
	<-a.removed
	if _, err := os.Stat(a.Dir); err == nil {
		t.Error("its files remain")
	}
}
