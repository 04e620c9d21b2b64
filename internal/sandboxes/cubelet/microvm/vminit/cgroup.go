package vminit

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

const (
	cgroups = "/sys/fs/cgroup"
	// sandboxGroup has the limits, and is the root of the hierarchy that the sandbox sees.
	sandboxGroup = cgroups + "/sandbox"
	// programsGroup has the processes, so that a container engine can add groups beside it.
	programsGroup = sandboxGroup + "/init"
	// exemptGroup has the first program while the others are held.
	exemptGroup = cgroups + "/exempt"

	// freezeWait bounds the wait for system calls in progress. One that needs a frozen FUSE server never ends.
	freezeWait = 5 * time.Second
	// forkWait bounds the wait for a moment at which the first program is not starting another.
	forkWait = 30 * time.Second
)

func (s Spec) createCgroups() error {
	controllers, err := os.ReadFile(cgroups + "/cgroup.controllers")
	if err != nil {
		return err
	}
	return errors.Join(
		set(cgroups+"/cgroup.subtree_control", "+"+strings.Join(strings.Fields(string(controllers)), " +")),
		os.MkdirAll(programsGroup, 0o755), os.Mkdir(exemptGroup, 0o755), s.limit(sandboxGroup),
	)
}

// delegateCgroup empties sandboxGroup. It repeats the limits for programs that read only their own group's.
func (s Spec) delegateCgroup() error {
	return errors.Join(moveToPrograms(sandboxGroup), set(sandboxGroup+"/cgroup.subtree_control", "+memory +pids"), s.limit(programsGroup))
}

func (s Spec) limit(group string) error {
	if err := set(group+"/memory.max", s.MemBytes); err != nil || s.PIDs == 0 {
		return err
	}
	return set(group+"/pids.max", s.PIDs)
}

func moveToPrograms(from string) error {
	for { // a process may fork meanwhile
		pids, err := os.ReadFile(from + "/cgroup.procs")
		if err != nil || len(pids) == 0 {
			return err
		}
		for pid := range strings.FieldsSeq(string(pids)) {
			if err := set(programsGroup+"/cgroup.procs", pid); err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
		}
	}
}

func (m *machine) freeze() error {
	err := m.endHold()
	for end := time.Now().Add(forkWait); err == nil && !isFrozen(); {
		err = set(sandboxGroup+"/cgroup.freeze", 1)
		for began := time.Now(); number(sandboxGroup+"/cgroup.events", "frozen ") == 0 && time.Since(began) < freezeWait; {
			time.Sleep(2 * time.Millisecond)
		}
		if m.firstIsForking() && time.Now().Before(end) {
			err = set(sandboxGroup+"/cgroup.freeze", 0)
			time.Sleep(10 * time.Millisecond)
		}
	}
	return cmp.Or(err, m.freezeVolumes(true))
}

func isFrozen() bool { return number(sandboxGroup+"/cgroup.freeze", "") != 0 }

// firstIsForking reports whether the first program may be in vfork. It could then not run while its child is held.
func (m *machine) firstIsForking() bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/syscall", m.first)) // the pattern is valid
	return slices.ContainsFunc(threads, func(file string) bool {
		b, _ := os.ReadFile(file) // the thread may have ended
		call, _, _ := strings.Cut(string(b), " ")
		return call == strconv.Itoa(unix.SYS_CLONE) || call == strconv.Itoa(unix.SYS_CLONE3)
	})
}

func (m *machine) thaw() error {
	return errors.Join(m.freezeVolumes(false), set(sandboxGroup+"/cgroup.freeze", 0), m.endHold())
}

// beginHold lets the first program of a frozen sandbox run.
func (m *machine) beginHold() error {
	m.held = true
	return set(exemptGroup+"/cgroup.procs", m.first)
}

func (m *machine) endHold() error {
	if !m.held {
		return nil
	}
	m.held = false
	return moveToPrograms(exemptGroup)
}

func usage() runtime.Usage {
	var disk unix.Statfs_t
	_ = unix.Statfs(layerDir, &disk) // on failure, the usage is 0
	return runtime.Usage{
		MemBytes:  number(sandboxGroup+"/memory.current", "") - number(sandboxGroup+"/memory.stat", "inactive_file "),
		DiskBytes: int64(disk.Blocks-disk.Bfree) * disk.Bsize,
		Processes: number(sandboxGroup+"/pids.current", ""),
		OOMKills:  number(sandboxGroup+"/memory.events", "oom_kill "),
		// Which group counts them depends on the kernel's version.
		PIDRefusals: max(number(sandboxGroup+"/pids.events", "max "), number(programsGroup+"/pids.events", "max ")),
	}
}

// number returns the value on the line of a file that begins with key; 0 if there is none.
func number(path, key string) int64 {
	b, _ := os.ReadFile(path) // an unreadable file yields 0
	for line := range strings.Lines(string(b)) {
		if value, ok := strings.CutPrefix(line, key); ok {
			n, _ := strconv.ParseInt(strings.TrimSpace(value), 10, 64) // likewise
			return n
		}
	}
	return 0
}
