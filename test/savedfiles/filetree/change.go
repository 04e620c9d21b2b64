package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const top = "/work"

type changer struct {
	*rand.Rand
	known []string // paths that exist or once did
}

// change does each operation in turn on random paths. Many attempts fail, as a directory is not empty
// or a name is gone, but an operation that never succeeds is an error.
func change(seed uint64, steps int) error {
	c := &changer{Rand: rand.New(rand.NewPCG(seed, 0))} // it must repeat
	err := errors.Join(os.MkdirAll(top, 0o755), filepath.WalkDir(top, func(path string, _ fs.DirEntry, err error) error {
		c.known = append(c.known, path)
		return err
	}))
	operations, worked, failure := c.operations(), map[string]bool{}, map[string]error{}
	names := slices.Sorted(maps.Keys(operations))
	for step := range steps {
		name := names[step%len(names)]
		failure[name] = operations[name]()
		worked[name] = worked[name] || failure[name] == nil
	}
	for _, name := range names {
		if !worked[name] {
			err = errors.Join(err, fmt.Errorf("%s never succeeded: %w", name, failure[name]))
		}
	}
	return err
}

func (c *changer) operations() map[string]func() error {
	node := func(kind uint32) func() error {
		return func() error { return unix.Mknod(c.fresh(), kind|0o644, int(unix.Mkdev(240, c.Uint32N(1000)))) } // small
	}
	replace := func(with func(string) error) func() error {
		return func() error {
			path := c.existing()
			return errors.Join(os.RemoveAll(path), with(path))
		}
	}
	mkdir := func(path string) error { return os.Mkdir(path, 0o755) }
	create := func(path string) error { return os.WriteFile(path, c.bytes(pick(c, 0, 1, 512, 4097, 70_000)), 0o600) }
	return map[string]func() error{
		"create": func() error { return errors.Join(create(c.fresh()), create(c.fresh()), create(c.fresh())) },
		"mkdir":  func() error { return mkdir(c.fresh()) },
		"fifo":   node(unix.S_IFIFO),
		"socket": node(unix.S_IFSOCK),
		"char":   node(unix.S_IFCHR),
		"block":  node(unix.S_IFBLK),
		"symlink": func() error {
			return os.Symlink(pick(c, "none", "/none/../x/", strings.Repeat("long/", 300)), c.fresh())
		},
		"link": func() error {
			return errors.Join(os.Link(c.existing("file"), c.fresh()), os.Link(c.existing(), c.fresh()))
		},
		"rename":          func() error { return unix.Rename(c.existing(), c.fresh()) },
		"rename over":     func() error { return unix.Rename(c.existing(), c.existing()) },
		"remove":          func() error { return os.RemoveAll(c.existing()) },
		"replace by dir":  replace(mkdir),
		"replace by file": replace(create),
		"truncate":        func() error { return os.Truncate(c.existing("file"), c.Int64N(1<<20)) },
		"write": c.onFile(func(fd int) error {
			_, err := unix.Pwrite(fd, c.bytes(5000), c.Int64N(2<<20))
			return err
		}),
		"allocate": c.onFile(func(fd int) error { return unix.Fallocate(fd, 0, c.Int64N(1<<18), 9000) }),
		"map": c.onFile(func(fd int) error {
			data, err := unix.Mmap(fd, 0, 20_000, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
			if err := errors.Join(err, unix.Ftruncate(fd, 20_000)); err != nil {
				return err
			}
			copy(data[c.IntN(len(data)):], c.bytes(100))
			return unix.Munmap(data)
		}),
		"chmod": func() error {
			path, mode := c.existing(), c.Uint32N(0o10000)
			if mode == 0o1000 { // gVisor shows such a FIFO as a device
				return nil
			}
			return unix.Chmod(path, mode)
		},
		"chown": func() error {
			return os.Lchown(c.existing(), pick(c, 0, 1000, 3_000_000), pick(c, 0, 50, 4_000_000_000))
		},
		"times": func() error {
			return unix.UtimesNanoAt(unix.AT_FDCWD, c.existing(), []unix.Timespec{c.time(), c.time()}, unix.AT_SYMLINK_NOFOLLOW)
		},
		"xattr": func() error {
			return unix.Setxattr(c.existing("file", "dir"), pick(c, "user.a", "user.b=c%3D", "user.é +"), c.bytes(pick(c, 0, 1, 200)), 0)
		},
		"capability": func() error {
			return unix.Setxattr(c.existing("file"), "security.capability", words(0x2000001, 1<<unix.CAP_SETUID, 0, 0, 0), 0)
		},
		"acl":         func() error { return c.setACL(c.existing("file", "dir", "fifo"), "access") },
		"default acl": func() error { return c.setACL(c.existing("dir"), "default") },
	}
}

func pick[T any](c *changer, from ...T) T { return from[c.IntN(len(from))] }

// existing returns a path below top, of one of the types if any are given, or "" if it finds none.
func (c *changer) existing(wanted ...string) string {
	for range 50 {
		var st unix.Stat_t
		path := pick(c, c.known...)
		if path != top && unix.Lstat(path, &st) == nil && (wanted == nil || slices.Contains(wanted, types[st.Mode&unix.S_IFMT])) {
			return path
		}
	}
	return ""
}

func (c *changer) fresh() string {
	dir := c.existing("dir")
	if dir == "" || len(dir) > 1000 || c.IntN(3) == 0 {
		dir = top
	}
	prefix := pick(c, "a", "b", ".", "-", "two words", "line\n", "日本", "\xff\xfe", `back\`, strings.Repeat("n", 247))
	c.known = append(c.known, fmt.Sprintf("%s/%s%08x", dir, prefix, c.Uint32()))
	return c.known[len(c.known)-1]
}

func (c *changer) onFile(do func(fd int) error) func() error {
	return func() error {
		fd, err := unix.Open(c.existing("file"), unix.O_RDWR, 0)
		if err != nil {
			return err
		}
		return errors.Join(do(fd), unix.Close(fd))
	}
}

func (c *changer) bytes(n int) (b []byte) {
	for len(b) < n {
		b = binary.LittleEndian.AppendUint64(b, c.Uint64())
	}
	return b[:n]
}

func (c *changer) time() unix.Timespec {
	return unix.Timespec{Sec: pick[int64](c, 0, 1, 1_700_000_000, 9_000_000_000), Nsec: pick[int64](c, 0, 1, 999_999_999)}
}

// setACL sets entries for the owner, one more user, the group, the mask and others.
func (c *changer) setACL(path, kind string) error {
	const version, noID = 2, 1<<32 - 1
	return unix.Setxattr(path, "system.posix_acl_"+kind, words(version, 0x70001, noID, 0x60002, 1000+c.Uint32N(9), 0x50004, noID, 0x70010, noID, 0x20, noID), 0)
}

func words(list ...uint32) (b []byte) {
	for _, w := range list {
		b = binary.LittleEndian.AppendUint32(b, w)
	}
	return b
}
