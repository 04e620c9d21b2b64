package blobcache_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/blobcache"
	"github.com/paddock-dev/paddock/test/testkit"
)

// If BLOBCACHE_TASK is set, the test binary acts as a helper process.
func TestMain(m *testing.M) {
	task, dir := os.Getenv("BLOBCACHE_TASK"), os.Getenv("BLOBCACHE_DIR")
	if task == "" {
		os.Exit(m.Run())
	}
	if err := runTask(task, dir); err != nil {
		fmt.Println("error", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// runTask runs in the helper process. It prints "ready" or "done" at each stopping point and continues when
// it reads a line from stdin.
func runTask(task, dir string) error {
	steps := bufio.NewReader(os.Stdin)
	step := func() { _, _ = steps.ReadString('\n') } // also returns at EOF
	c, err := blobcache.Open(blobcache.Options{Dir: dir, Quota: 2000})
	if err != nil {
		return err
	}
	ctx, a := context.Background(), layerOf('a', 1000)
	switch task {
	case "fill": // the third layer forces an eviction
		for seed := byte('a'); seed < 'd'; seed++ {
			l := layerOf(seed, 1000)
			b, err := c.Get(ctx, l.digest, l.size(), l.fetch)
			if err != nil {
				return err
			}
			if err := b.Close(); err != nil {
				return err
			}
		}
	case "pin":
		b, err := c.Get(ctx, a.digest, a.size(), a.fetch)
		if err != nil {
			return err
		}
		fmt.Println("ready")
		step()
		all, err := read(b)
		if err := errors.Join(err, b.Close()); err != nil || len(all) != 1000 {
			return fmt.Errorf("read %d bytes: %w", len(all), err)
		}
	case "fetch slowly":
		_, err := c.Get(ctx, a.digest, a.size(), func(ctx context.Context, w io.Writer) error {
			if _, err := w.Write(a.bytes[:500]); err != nil {
				return err
			}
			fmt.Println("ready")
			step()
			_, err := w.Write(a.bytes[500:])
			return err
		})
		if err != nil {
			return err
		}
	}
	fmt.Println("done")
	step() // keep the pins until the parent is done
	return c.Close()
}

// helperProcess is another process that uses the cache directory.
type helperProcess struct {
	cmd   *exec.Cmd
	in    io.WriteCloser
	lines *bufio.Scanner
	once  sync.Once
	err   error
}

func startHelper(t *testing.T, task, dir, failpoints string) *helperProcess {
	t.Helper()
	o := &helperProcess{cmd: exec.Command(os.Args[0])}
	o.cmd.Env = append(os.Environ(), "BLOBCACHE_TASK="+task, "BLOBCACHE_DIR="+dir, fail.Variable+"="+failpoints)
	o.cmd.Stderr = os.Stderr
	in, err := o.cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := o.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	o.in, o.lines = in, bufio.NewScanner(out)
	if err := o.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = o.kill() })
	return o
}

// expectLine checks the helper's next line of output.
func (o *helperProcess) expectLine(t *testing.T, want string) {
	t.Helper()
	if !o.lines.Scan() || o.lines.Text() != want {
		t.Fatalf("the other process printed %q, want %q", o.lines.Text(), want)
	}
}

func (o *helperProcess) step(t *testing.T) {
	t.Helper()
	if _, err := io.WriteString(o.in, "\n"); err != nil {
		t.Fatal(err)
	}
}

// wait lets the helper run to completion.
func (o *helperProcess) wait() error {
	o.once.Do(func() {
		_ = o.in.Close()
		for o.lines.Scan() {
		}
		o.err = o.cmd.Wait()
	})
	return o.err
}

func (o *helperProcess) kill() error {
	_ = o.cmd.Process.Kill() // it may have exited
	return o.wait()
}

func TestAnotherProcessPins(t *testing.T) {
	dir := t.TempDir()
	a, b, d := layerOf('a', 1000), layerOf('b', 1000), layerOf('d', 1000)
	o := startHelper(t, "pin", dir, "")
	o.expectLine(t, "ready")
	c := open(t, dir, 1000)
	getAndClose(t, c, a, mustNotFetch(t))
	getAndClose(t, c, b, b.fetch)
	getAndClose(t, c, d, d.fetch)
	if n := blobs(t, dir); !slices.Contains(n, a.digest) {
		t.Errorf("a layer pinned by another process was evicted: %v", n)
	}
	if err := o.wait(); err != nil {
		t.Errorf("the other process: %v", err)
	}
	getAndClose(t, c, b, b.fetch)
	if n := blobs(t, dir); len(n) != 1 || n[0] != b.digest {
		t.Errorf("cached %v, want the most recently used layer", n)
	}
}

func TestAnotherProcessFetches(t *testing.T) {
	for name, c := range map[string]struct {
		kill    bool
		fetches int32
	}{
		"and is waited for": {false, 0},
		"and is killed":     {true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			dir, a := t.TempDir(), layerOf('a', 1000)
			o := startHelper(t, "fetch slowly", dir, "")
			o.expectLine(t, "ready")
			cache := open(t, dir, 0) // the sweep must not remove the helper's partial file
			var n atomic.Int32
			got := make(chan error, 1)
			go func() {
				b, err := cache.Get(t.Context(), a.digest, a.size(), a.countingFetch(&n))
				if err == nil {
					var all []byte
					if all, err = read(b); len(all) != 1000 {
						err = errors.Join(err, fmt.Errorf("%d bytes", len(all)))
					}
					err = errors.Join(err, b.Close())
				}
				got <- err
			}()
			testkit.Eventually(t, "the callers to wait for the download", func() bool { return cache.Waiting(a.digest, a.size()) == 1 })
			if c.kill {
				_ = o.kill() // the error only reports the signal
			} else {
				o.step(t)
				o.expectLine(t, "done") // the helper's pin must not block other readers
			}
			if err := <-got; err != nil {
				t.Error(err)
			}
			if n.Load() != c.fetches {
				t.Errorf("%d fetches, want %d", n.Load(), c.fetches)
			}
			checkNoPartials(t, dir)
			_ = o.kill()
		})
	}
}

func TestCancelWhileAnotherProcessFetches(t *testing.T) {
	dir, a := t.TempDir(), layerOf('a', 1000)
	o := startHelper(t, "fetch slowly", dir, "")
	o.expectLine(t, "ready")
	c := open(t, dir, 0)
	ctx, cancel := context.WithCancel(t.Context())
	got := make(chan error, 1)
	go func() {
		_, err := c.Get(ctx, a.digest, a.size(), mustNotFetch(t))
		got <- err
	}()
	testkit.Eventually(t, "the callers to wait for the download", func() bool { return c.Waiting(a.digest, a.size()) == 1 })
	cancel()
	if err := <-got; !errors.Is(err, context.Canceled) {
		t.Errorf("the canceled caller got %v", err)
	}
}

// After a crash at any step, every layer is either complete or absent.
func TestCrashAtEachStep(t *testing.T) {
	steps := []string{"claimed", "reserved", "write", "written", "synced", "renamed", "claimed@3", "reserved@3", "write@3", "synced@3", "renamed@3", "evict", "evicted"}
	for _, step := range steps {
		t.Run(step, func(t *testing.T) {
			dir := t.TempDir()
			name, count, counted := strings.Cut(step, "@")
			point := "blobcache." + name + "=crash"
			if counted {
				point += "@" + count
			}
			o := startHelper(t, "fill", dir, point)
			var killed *exec.ExitError
			if err := o.wait(); !errors.As(err, &killed) || killed.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
				t.Fatalf("want SIGKILL at %s, got %v", point, err)
			}
			c := open(t, dir, 2000)
			checkNoPartials(t, dir)
			for _, digest := range blobs(t, dir) {
				if info, err := os.Stat(filepath.Join(dir, "blobs", digest[7:])); err != nil || info.Size() != 1000 {
					t.Errorf("incomplete layer after the crash: %v, %v", info, err)
				}
			}
			for seed := byte('a'); seed < 'd'; seed++ {
				l := layerOf(seed, 1000)
				b := get(t, c, l, l.fetch)
				check(t, b, l)
				if err := b.Close(); err != nil {
					t.Error(err)
				}
			}
			if n := blobs(t, dir); len(n) != 2 {
				t.Errorf("%d layers, the quota has room for 2", len(n))
			}
		})
	}
}

// Two processes and many callers share a cache that is too small for them.
func TestConcurrentEviction(t *testing.T) {
	dir := t.TempDir()
	o := startHelper(t, "fill", dir, "")
	var done sync.WaitGroup
	for worker := range 8 {
		c := open(t, dir, 2500)
		done.Go(func() {
			for i := range 30 {
				l := layerOf('a'+byte((i*7+worker)%6), 1000)
				b, err := c.Get(t.Context(), l.digest, l.size(), l.fetch)
				if err != nil {
					t.Error(err)
					return
				}
				if got, err := read(b); err != nil || len(got) != 1000 {
					t.Errorf("read %d bytes, %v", len(got), err)
				}
				if err := b.Close(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	done.Wait()
	if err := o.wait(); err != nil {
		t.Error(err)
	}
	open(t, dir, 2500)
	if n := blobs(t, dir); len(n) > 2 {
		t.Errorf("%d layers, the quota has room for 2", len(n))
	}
	checkNoPartials(t, dir)
}
