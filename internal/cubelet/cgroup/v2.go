package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// leaf is the child of a v2 group that holds its processes. A group with processes
// of its own cannot pass controllers on, and runc puts a container beside its own
// group, which must still be within the sandbox's limits.
const leaf = "init"

func enable(folder string) error {
	return write(folder, "cgroup.subtree_control", "+cpu +memory +pids")
}

// enableRoot enables the controllers at the top. Inside a container that is an
// ordinary group, whose processes first have to move to a leaf; the container's
// limits still cover them there. The machine's real root is never busy.
func enableRoot() error {
	for try := 0; ; try++ { // again for what was forked meanwhile
		err := enable(root)
		if !errors.Is(err, unix.EBUSY) || try == 16 {
			return err
		}
		to := filepath.Join(root, leaf)
		pids, err := os.ReadFile(filepath.Join(root, "cgroup.procs"))
		if err := errors.Join(err, os.MkdirAll(to, 0o755)); err != nil {
			return err
		}
		for _, pid := range strings.Fields(string(pids)) {
			if err := write(to, "cgroup.procs", pid); err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
		}
	}
}

// limitMemoryV2 refuses a limit below what cannot be reclaimed, as v1 does by
// itself: v2 would accept it and kill.
func (g *Group) limitMemoryV2(bytes int64) error {
	folder := g.folder("memory")
	reclaimable := g.stat("memory", "active_file ") + g.stat("memory", "inactive_file ") + g.stat("memory", "slab_reclaimable ")
	if held := g.number("memory", "memory.current") - reclaimable; held > bytes {
		return fmt.Errorf("cgroup memory.max: %d bytes are in use, more than %d: %w", held, bytes, unix.EBUSY)
	}
	return errors.Join(write(folder, "memory.max", strconv.FormatInt(bytes, 10)), optional(write(folder, "memory.swap.max", "0")))
}
