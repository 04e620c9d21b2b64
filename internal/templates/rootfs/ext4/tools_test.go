package ext4_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/ext4"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

// item is an entry of a test tree. Parents must precede their children.
type item struct {
	path string
	meta ext4.Meta
	// body returns the contents. If segs is set, only those ranges are stored and the reader must implement
	// io.ReaderAt.
	body func() io.Reader
	size int64
	segs []ext4.Segment
	link string // hard link target
}

func text(s string) (func() io.Reader, int64) {
	return func() io.Reader { return strings.NewReader(s) }, int64(len(s))
}

func file(path string, mode uint32, s string) item {
	body, n := text(s)
	return item{path: path, meta: ext4.Meta{Mode: 0o100000 | mode, Mtime: noon}, body: body, size: n}
}

func dir(path string) item {
	return item{path: path, meta: ext4.Meta{Mode: 0o040755, Mtime: noon}}
}

var noon = time.Date(2024, 2, 29, 12, 0, 0, 123456789, time.UTC)

var testOptions = ext4.Options{
	UUID:     [16]byte{0x12, 0x34, 0x56, 0x78, 0x9A, 0xBC, 0x4D, 0xEF, 0x81, 0x23, 1, 2, 3, 4, 5, 6},
	HashSeed: [16]byte{0xDE, 0xAD, 0xBE, 0xEF, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12},
	Label:    "test",
	Time:     time.Unix(1700000000, 0),
}

// stored returns a reader for the stored bytes of the item.
func (it item) stored() io.Reader {
	body := it.body()
	if it.segs == nil {
		return body
	}
	var parts []io.Reader
	for _, s := range it.segs {
		parts = append(parts, io.NewSectionReader(body.(io.ReaderAt), s.Offset, s.Length))
	}
	return io.MultiReader(parts...)
}

// write creates an image of items, in order.
func write(t testing.TB, items []item, o ext4.Options) (string, ext4.Layout) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "image.ext4")
	f, err := os.Create(path)
	must(t, err)
	defer f.Close()
	l, _ := writeTo(t, f, items, o)
	return path, l
}

// writeTo is like write, but also returns the first block after the contents.
func writeTo(t testing.TB, f ext4.File, items []item, o ext4.Options) (l ext4.Layout, end int64) {
	t.Helper()
	w, err := ext4.New(f, o)
	must(t, err)
	datas := allocateAll(t, w, items)
	end = 128
	for _, d := range datas {
		end += d.Blocks()
	}
	s := w.Stream()
	for i, it := range items {
		if it.body != nil {
			must(t, s.Copy(datas[i], it.stored()))
		}
	}
	must(t, s.Close())
	addAll(t, w, items, datas)
	l, err = w.Finish()
	must(t, err)
	return l, end
}

// create starts an image in a new file.
func create(t testing.TB, path string) *ext4.Writer {
	t.Helper()
	f, err := os.Create(path)
	must(t, err)
	t.Cleanup(func() { f.Close() })
	w, err := ext4.New(f, testOptions)
	must(t, err)
	return w
}

func allocateAll(t testing.TB, w *ext4.Writer, items []item) []ext4.Data {
	t.Helper()
	out := make([]ext4.Data, len(items))
	for i, it := range items {
		if it.body != nil {
			d, err := w.Allocate(it.size, it.segs)
			must(t, err)
			out[i] = d
		}
	}
	return out
}

func addAll(t testing.TB, w *ext4.Writer, items []item, datas []ext4.Data) {
	t.Helper()
	nodes := map[string]ext4.Node{"": ext4.Root}
	for i, it := range items {
		if it.path == "" {
			must(t, w.SetRoot(it.meta))
			continue
		}
		up, name := filepath.Split(it.path)
		parent, ok := nodes[strings.TrimSuffix(up, "/")]
		if !ok {
			t.Fatalf("%s: its parent comes later", it.path)
		}
		if it.link != "" {
			must(t, w.Link(parent, name, nodes[it.link]))
			nodes[it.path] = nodes[it.link]
			continue
		}
		m := it.meta
		m.Data = datas[i]
		n, err := w.Add(parent, name, m)
		must(t, err)
		nodes[it.path] = n
	}
}

var must = testkit.Must

// run runs a program and returns what it printed.
func run(t testing.TB, name string, args ...string) (string, error) {
	t.Helper()
	tier.Integration(t)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C", "PATH=/usr/sbin:/sbin:"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		t.Fatalf("%s is not installed: apt-get install e2fsprogs mount", name)
	}
	return string(out), err
}

// cleanFsckLine matches the lines that e2fsck prints for a clean image.
var cleanFsckLine = regexp.MustCompile(`^(e2fsck \d.*|Pass \d[A-Z]?: .*|[^ ]+: \d+/\d+ files \(.*\), \d+/\d+ blocks|)$`)

// tool returns the path of an e2fsprogs program, from $E2FSPROGS if that is set.
func tool(name string) string {
	if dir := os.Getenv("E2FSPROGS"); dir != "" {
		return filepath.Join(dir, name)
	}
	return name
}

// fsck fails the test if e2fsck reports any problem.
func fsck(t testing.TB, path string) {
	t.Helper()
	fsckWith(t, tool("e2fsck"), path)
}

func fsckWith(t testing.TB, prog, path string) {
	t.Helper()
	out, err := run(t, prog, "-fn", path)
	if err != nil {
		t.Fatalf("e2fsck -fn: %v\n%s", err, out)
	}
	for line := range strings.Lines(out) {
		if !cleanFsckLine.MatchString(strings.TrimSuffix(line, "\n")) {
			t.Errorf("e2fsck -fn complains: %s", line)
		}
	}
}

// mount mounts an image read-only until the test ends.
func mount(t testing.TB, path string) string {
	t.Helper()
	at, end := mountAs(t, path, syscall.MS_RDONLY)
	t.Cleanup(end)
	return at
}

// mountAs mounts an image until end is called.
func mountAs(t testing.TB, path string, flags uintptr) (at string, end func()) {
	t.Helper()
	at = t.TempDir()
	// `mount -o loop` would reuse the device of an earlier mount that another mount namespace
	// still holds, along with its cached blocks and its read-only mode.
	args := []string{"--find", "--show", path}
	if flags&syscall.MS_RDONLY != 0 {
		args = append(args, "--read-only")
	}
	out, err := run(t, "losetup", args...)
	if err != nil {
		t.Fatalf("losetup: %v\n%s", err, out)
	}
	device := strings.TrimSpace(out)
	mountErr := syscall.Mount(device, at, "ext4", flags, "")
	out, err = run(t, "losetup", "--detach", device) // takes effect after the unmount
	if err := errors.Join(mountErr, err); err != nil {
		t.Fatalf("mount %s: %v\n%s", path, err, out)
	}
	return at, func() {
		// Unmounting writes nothing back while another mount namespace has a copy of the mount,
		// but a read-only remount does. Both are busy while a child that a parallel test has just
		// forked holds this test's open files.
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		unmount := func() error {
			if err := syscall.Mount("", at, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""); err != nil {
				return err
			}
			return syscall.Unmount(at, 0)
		}
		err := unmount()
		for retry := backoff.New(time.Millisecond, time.Second); errors.Is(err, syscall.EBUSY) && retry.Wait(ctx) == nil; {
			err = unmount()
		}
		if err != nil {
			t.Errorf("unmount %s: %v", at, err)
		}
	}
}

// pattern returns a source of n pseudorandom bytes.
func pattern(seed uint64, n int64) func() io.Reader {
	return func() io.Reader { return io.LimitReader(&noise{state: seed*2 + 1}, n) }
}

type noise struct {
	state uint64
	rest  []byte
	word  [8]byte
}

func (g *noise) Read(p []byte) (int, error) {
	n := copy(p, g.rest)
	g.rest = g.rest[n:]
	for ; n < len(p); n += copy(p[n:], g.word[:]) {
		g.state ^= g.state << 13
		g.state ^= g.state >> 7
		g.state ^= g.state << 17
		binary.LittleEndian.PutUint64(g.word[:], g.state)
		g.rest = g.word[min(8, len(p)-n):]
	}
	return n, nil
}
