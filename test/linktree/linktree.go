// Package linktree makes small random trees and paths from a few names, so that they collide often.
package linktree

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

func pick(r *rand.Rand, from ...string) string { return from[r.IntN(len(from))] }

// Path returns a relative path of up to n elements, of which at most one is "..". It may have "." and
// repeated or final slashes.
func Path(r *rand.Rand, n int) string {
	parts := make([]string, 1+r.IntN(n))
	for i := range parts {
		parts[i] = pick(r, "a", "a", "a", "b", "b", "b", "c", "c", "c", "new", ".")
	}
	if r.IntN(3) == 0 {
		parts[r.IntN(len(parts))] = ".."
	}
	return strings.Join(parts, pick(r, "/", "/", "/", "//")) + pick(r, "", "", "", "", "/")
}

// Make fills the new directory dir with files, directories, hard links and symbolic links, which may
// dangle or loop. Absolute links lead below base.
func Make(r *rand.Rand, dir, base string) error {
	m := maker{r: r, base: base}
	return m.dir(dir, 0)
}

type maker struct {
	r     *rand.Rand
	base  string
	files []string
}

func (m *maker) dir(dir string, depth int) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, name := range []string{"a", "b", "c"} {
		if err := m.entry(filepath.Join(dir, name), depth); err != nil {
			return err
		}
	}
	return errors.Join(os.Chmod(dir, []fs.FileMode{0o755, 0o750, 0o700}[m.r.IntN(3)]), m.touch(dir))
}

func (m *maker) entry(at string, depth int) (err error) {
	switch n := m.r.IntN(12); {
	case n < 5-2*depth:
		return m.dir(at, depth+1)
	case n < 5:
		return nil
	case n < 8:
		err = os.Symlink(pick(m.r, "", "", "", m.base+"/")+Path(m.r, 2), at)
	case n == 8 && len(m.files) > 0:
		return os.Link(pick(m.r, m.files...), at)
	default:
		err = errors.Join(os.WriteFile(at, fmt.Append(nil, m.r.Uint32()), 0o600), os.Chmod(at, []fs.FileMode{0o644, 0o755, 0o600}[m.r.IntN(3)]))
	}
	m.files = append(m.files, at)
	return errors.Join(err, m.touch(at))
}

func (m *maker) touch(at string) error {
	t := unix.Timespec{Sec: 1_500_000_000 + m.r.Int64N(1000)}
	return unix.UtimesNanoAt(unix.AT_FDCWD, at, []unix.Timespec{t, t}, unix.AT_SYMLINK_NOFOLLOW)
}

// Describe lists a tree with its modes, contents and links. It shows the times that Make has chosen,
// if times is set.
func Describe(dir string, times bool) (string, error) {
	var out strings.Builder
	first := map[uint64]string{}
	err := filepath.WalkDir(dir, func(at string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		name, ino := "."+at[len(dir):], info.Sys().(*syscall.Stat_t).Ino
		fmt.Fprintf(&out, "%s %v", name, info.Mode())
		var text []byte
		switch {
		case first[ino] != "":
			text = []byte("same as " + first[ino])
		case info.Mode().IsRegular():
			text, err = os.ReadFile(at)
		case !info.IsDir():
			var target string
			target, err = os.Readlink(at)
			text = []byte("-> " + target)
		}
		if first[ino] = name; times && info.ModTime().Before(time.Unix(1_600_000_000, 0)) {
			fmt.Fprintf(&out, " %d", info.ModTime().Unix())
		}
		fmt.Fprintf(&out, " %s\n", text)
		return err
	})
	return out.String(), err
}
