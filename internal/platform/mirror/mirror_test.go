//go:build linux

package mirror

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

type side struct {
	*Tree
	dir     string
	skipped []string
}

func newSide(t testing.TB) *side {
	s := &side{dir: t.TempDir()}
	var err error
	s.Tree, err = Open(s.dir, false, Options{Guarded: true, Skipped: func(name, _ string) { s.skipped = append(s.skipped, name) }})
	testkit.Must(t, err)
	t.Cleanup(s.Close)
	return s
}

func (s *side) path(name string) string { return filepath.Join(s.dir, name) }

func (s *side) write(name, text string) error {
	return errors.Join(os.MkdirAll(filepath.Dir(s.path(name)), 0o755), os.WriteFile(s.path(name), []byte(text), 0o644))
}

func (s *side) sendTo(other *side) error {
	var changes bytes.Buffer
	if err := errors.Join(s.Scan(false), s.Send(&changes)); err != nil {
		return err
	}
	s.Acknowledge()
	return other.Receive(&changes)
}

func exchange(a, b *side) error {
	if err := a.sendTo(b); err != nil {
		return err
	}
	return b.sendTo(a)
}

func (s *side) contents(t *testing.T) map[string]string {
	all := map[string]string{}
	testkit.Must(t, filepath.Walk(s.dir, func(name string, info fs.FileInfo, err error) error {
		text, _ := os.Readlink(name) // empty for any other file
		if info.Mode().IsRegular() {
			data, _ := os.ReadFile(name)
			text = string(data) + info.ModTime().String()
		}
		all[name[len(s.dir):]] = info.Mode().String() + text
		return err
	}))
	return all
}

// Each round changes one side only, so nothing conflicts.
func TestRandomChangesArrive(t *testing.T) {
	rng := rand.New(rand.NewPCG(tier.Seed(t), 0))
	sides := []*side{newSide(t), newSide(t)}
	name := func() string {
		parts := make([]string, 1+rng.IntN(3))
		for i := range parts {
			parts[i] = []string{"a", "b", "-c", "d\xff é"}[rng.IntN(4)]
		}
		return filepath.Join(parts...)
	}
	testkit.Must(t, exchange(sides[0], sides[1]))
	for round := range 150 {
		s := sides[rng.IntN(2)]
		for range 1 + rng.IntN(5) { // Many of these fail, which changes nothing.
			switch at, other := name(), s.path(name()); rng.IntN(8) {
			case 0:
				_ = os.RemoveAll(s.path(at))
			case 1:
				_ = os.Rename(s.path(at), other)
			case 2:
				_ = os.Symlink("absent", s.path(at))
			case 3:
				_ = os.Chmod(s.path(at), 0o700|fs.FileMode(rng.IntN(0o100)))
			case 4:
				_ = os.MkdirAll(s.path(at), 0o755)
			default:
				_ = s.write(at, fmt.Sprint(rng.IntN(200)))
			}
		}
		want := s.contents(t)
		if err := exchange(sides[0], sides[1]); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		for _, s := range sides {
			if got := s.contents(t); !maps.Equal(got, want) {
				t.Fatalf("round %d:\ngot  %q\nwant %q", round, got, want)
			}
		}
	}
}

func TestAConflictKeepsTheReceiversFile(t *testing.T) {
	for name, change := range map[string]func(*side) error{
		"both write":        func(s *side) error { return s.write("dir/file", "theirs") },
		"one deletes":       func(s *side) error { return os.Remove(s.path("dir/file")) },
		"its directory too": func(s *side) error { return os.RemoveAll(s.path("dir")) },
	} {
		a, b := newSide(t), newSide(t)
		testkit.Must(t, errors.Join(a.write("dir/file", "first"), exchange(a, b), a.write("dir/file", "mine"), change(b)))
		err := b.sendTo(a)
		if text, _ := os.ReadFile(a.path("dir/file")); !errors.Is(err, fault.StateConflict) || string(text) != "mine" {
			t.Errorf("%s: got %v, and the file has %q", name, err, text)
		}
	}
}

func TestAReaderSeesALogGrow(t *testing.T) {
	a, b := newSide(t), newSide(t)
	testkit.Must(t, errors.Join(a.write("log", "one"), exchange(a, b)))
	reader, err := os.Open(b.path("log"))
	testkit.Must(t, errors.Join(err, a.write("log", "one two"), exchange(a, b)))
	defer reader.Close()
	if text, err := io.ReadAll(reader); string(text) != "one two" {
		t.Errorf("got %q, %v", text, err)
	}
}

func TestAFileWithANameOutsideIsReplaced(t *testing.T) {
	a, b, outside := newSide(t), newSide(t), filepath.Join(t.TempDir(), "outside")
	testkit.Must(t, errors.Join(a.write("file", "first"), os.Link(a.path("file"), outside), exchange(a, b), b.write("file", "second"), exchange(a, b)))
	if text, _ := os.ReadFile(outside); string(text) != "first" || !maps.Equal(a.contents(t), b.contents(t)) {
		t.Errorf("the file outside has %q", text)
	}
}

func TestWhatCannotBeCopiedIsListed(t *testing.T) {
	a, b := newSide(t), newSide(t)
	testkit.Must(t, errors.Join(a.write("dir/file", ""), syscall.Mkfifo(a.path("pipe"), 0o600), os.Symlink("/etc", a.path("absolute")),
		os.Symlink("../..", a.path("dir/up")), os.Symlink("..", a.path("dir/top")), os.Symlink("dir/top/..", a.path("chain")), exchange(a, b)))
	if got := fmt.Sprint(b.skipped); got != "[absolute chain dir/up pipe]" || len(b.contents(t)) != 4 || len(a.contents(t)) != 8 {
		t.Errorf("skipped %s, and copied %q", got, b.contents(t))
	}
}

func TestARenameSurvivesAConflict(t *testing.T) {
	a, b := newSide(t), newSide(t)
	testkit.Must(t, errors.Join(a.write("data/file", "only"), a.write("log", ""), exchange(a, b),
		os.Rename(b.path("data"), b.path("zdata")), a.write("log", "mine"), b.write("log", "theirs")))
	err := b.sendTo(a)
	if text, _ := os.ReadFile(a.path("data/file")); err == nil || string(text) != "only" {
		t.Errorf("got %v, and the file has %q", err, text)
	}
}

func TestSkippedFilesAreGuarded(t *testing.T) {
	a, b := newSide(t), newSide(t)
	testkit.Must(t, errors.Join(a.write("env/file", ""), os.Symlink("/usr/bin", a.path("env/bin")), os.Symlink("/etc", a.path("cache")),
		os.Symlink("cache", a.path("own")), exchange(a, b)))
	testkit.Must(t, errors.Join(os.RemoveAll(b.path("env")), b.write("cache/new", ""), os.Symlink("later/cache/passwd", b.path("first")),
		os.Symlink("own/passwd", b.path("second")), exchange(a, b)))
	if got := slices.Sorted(maps.Keys(a.contents(t))); fmt.Sprint(got) != "[ /cache /env /env/bin /own]" {
		t.Errorf("got %q", got)
	}
}

func TestAFollowersChangesAreUndone(t *testing.T) {
	a, b := newSide(t), newSide(t)
	b.o.Follower, b.o.Guarded = true, false
	testkit.Must(t, errors.Join(a.write("cur/x", "1"), a.write("v2/x", "2"), a.write("test", "real"), exchange(a, b),
		os.RemoveAll(a.path("cur")), os.Symlink("v2", a.path("cur")), a.sendTo(b), b.write("test", "fake"), b.write("new/file", ""), os.RemoveAll(b.path("v2"))))
	var changes bytes.Buffer
	testkit.Must(t, errors.Join(b.Scan(false), b.Send(&changes)))
	found, err := a.Undo(&changes, "")
	if testkit.Must(t, errors.Join(err, a.sendTo(b))); !found || !maps.Equal(a.contents(t), b.contents(t)) {
		t.Errorf("got %q, want %q", b.contents(t), a.contents(t))
	}
}

// FuzzReceive sends two entries of any kind to a tree that has a link to the outside.
func FuzzReceive(f *testing.F) {
	for _, name := range []string{"../secret", "/secret", "out/secret", "out/new", "out", ".", "link"} {
		for _, kind := range []byte{tar.TypeReg, tar.TypeDir, tar.TypeSymlink, tar.TypeLink, typeAbsent} {
			f.Add(name, kind, "../secret", "link/secret")
		}
	}
	f.Fuzz(func(t *testing.T, name string, kind byte, target, second string) {
		s := newSide(t)
		outside := filepath.Dir(s.dir)
		testkit.Must(t, errors.Join(os.WriteFile(outside+"/secret", []byte("kept"), 0o600), os.Symlink(outside, s.path("out")), s.Scan(true)))
		var changes bytes.Buffer
		w := tar.NewWriter(&changes)
		_ = w.WriteHeader(&tar.Header{Name: name, Typeflag: kind, Linkname: target, Mode: 0o4777})
		_ = w.WriteHeader(&tar.Header{Name: second, Typeflag: tar.TypeReg})
		_ = w.Close()
		_ = s.Receive(&changes)
		entries, _ := os.ReadDir(outside)
		if text, _ := os.ReadFile(outside + "/secret"); string(text) != "kept" || len(entries) != 2 {
			t.Errorf("outside, the file has %q beside %v", text, entries)
		}
		if text, _ := os.ReadFile(s.path("link")); string(text) == "kept" {
			t.Error("a link leads outside")
		}
		if info, err := os.Lstat(s.path(name)); err == nil && info.Mode()&fs.ModeSetuid != 0 {
			t.Error("a file is setuid")
		}
	})
}
