// Package kernel is gVisor's. scripts/runsc.sh adds this file to it: the limits that a
// sandbox sees. They are package variables because a field in a saved struct would make
// existing checkpoints unreadable; a Sentry runs one kernel.
package kernel

import (
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/context"
	"gvisor.dev/gvisor/pkg/errors/linuxerr"
	"gvisor.dev/gvisor/pkg/fspath"
	"gvisor.dev/gvisor/pkg/sentry/kernel/auth"
	"gvisor.dev/gvisor/pkg/sentry/kernel/sched"
	"gvisor.dev/gvisor/pkg/sentry/usage"
	"gvisor.dev/gvisor/pkg/sentry/vfs"
)

// Limits are those of the whole sandbox. Zero means no limit, or no change for ShmBytes.
type Limits struct {
	MemBytes  uint64
	CPUs      uint
	Processes int
	ShmBytes  uint64
	// OneCore means that the host runs all threads of the sandbox on the same core.
	OneCore bool
}

type appliedLimits struct {
	Limits
	k *Kernel
}

var sandboxLimits atomic.Pointer[appliedLimits]

func init() { sandboxLimits.Store(&appliedLimits{}) }

// SetLimits applies limits to a kernel that has its first process. It may be running.
func (k *Kernel) SetLimits(l Limits) error {
	k.extMu.Lock() // excludes a checkpoint
	defer k.extMu.Unlock()
	if l.MemBytes > 0 {
		usage.MinimumTotalMemoryBytes, usage.MaximumTotalMemoryBytes = l.MemBytes, l.MemBytes
	}
	sandboxLimits.Store(&appliedLimits{l, k})
	if p, ok := k.Platform.(interface{ UseOneCore(bool) }); ok {
		p.UseOneCore(l.OneCore)
	}
	ctx := k.SupervisorContext()
	for _, fs := range k.vfs.GetFilesystems() {
		if sysfs, ok := fs.Impl().(interface{ RefreshCPUs(context.Context) }); ok {
			sysfs.RefreshCPUs(ctx)
		}
		fs.DecRef(ctx)
	}
	if l.ShmBytes == 0 {
		return nil
	}
	return k.resizeShm(ctx, l.ShmBytes)
}

func (k *Kernel) resizeShm(ctx context.Context, bytes uint64) error {
	ns := k.globalInit.Leader().GetMountNamespace()
	if ns == nil {
		return linuxerr.ESRCH
	}
	defer ns.DecRef(ctx)
	root := ns.Root(ctx)
	defer root.DecRef(ctx)
	path := &vfs.PathOperation{Root: root, Start: root, Path: fspath.Parse("/dev/shm")}
	shm, err := k.vfs.GetDentryAt(ctx, auth.NewRootCredentials(k.rootUserNamespace), path, &vfs.GetDentryOptions{})
	if err != nil {
		return nil // a restored sandbox may have removed it
	}
	defer shm.DecRef(ctx)
	if tmpfs, ok := shm.Mount().Filesystem().Impl().(interface{ Resize(uint64) }); ok && shm.Dentry() == shm.Mount().Root() {
		tmpfs.Resize(bytes)
	}
	return nil
}

// OnlineCPUs is the number of CPUs that programs are told to use.
func (k *Kernel) OnlineCPUs() uint {
	if n := sandboxLimits.Load().CPUs; n > 0 {
		return min(n, k.applicationCores)
	}
	return k.applicationCores
}

// PresentCPUs is at least two where threads can run in parallel: some programs leave out
// atomic instructions on a machine that has only one.
func (k *Kernel) PresentCPUs() uint { return min(max(2, k.OnlineCPUs()), k.applicationCores) }

// OnlineCPUMask is the affinity of t without the CPUs that are offline.
func (t *Task) OnlineCPUMask() sched.CPUSet {
	mask := t.CPUMask()
	if mask.ClearAbove(t.k.OnlineCPUs()); mask.NumCPUs() == 0 {
		mask.Set(0) // pinned before it was restored with fewer CPUs
	}
	return mask
}

// stubPlatform is a platform that runs each address space in a process of the host.
type stubPlatform interface {
	// Stubs returns how many such processes are in use, and how many exist.
	Stubs() (used, all int)
}

const (
	// stubBytes is what one stub takes of the host outside the Go heap: its kernel
	// structures and stacks. Stubs are reused, but never freed.
	stubBytes = 192 << 10
	// mappingBytes is what a stub in use takes beyond that, in mappings and page tables.
	mappingBytes = 96 << 10
	// processBytes is a little more than a small process takes in all.
	processBytes = 768 << 10
	// forkReserve is the memory that forks leave free, for the command that cleans up.
	forkReserve = 4 << 20
	// smallSession is how many processes a session may have from that reserve.
	smallSession = 6
)

// forking counts the forks in progress, which may have no stub yet.
var forking atomic.Int64

// beginFork reports whether t may create another process; endFork follows in either case.
// The first process is exempt: it starts the command that cleans up.
func (t *Task) beginFork() bool {
	others := int(forking.Add(1)) - 1
	l := sandboxLimits.Load()
	p, ok := t.k.Platform.(stubPlatform)
	if !ok || t.tg == t.k.globalInit {
		return true
	}
	used, _ := p.Stubs()
	used += others
	// Memory that few processes have filled is left to the OOM killer, which frees it.
	crowded := l.MemBytes > 0 && uint64(used)*processBytes >= l.MemBytes/2
	fits := func(processes int, memory uint64) bool {
		return (processes == 0 || used < processes) && (!crowded || t.k.hasRoom(uint64(others+1)*processBytes, memory))
	}
	if fits(l.Processes, l.MemBytes-min(l.MemBytes, forkReserve)) ||
		t.inSmallSession() && fits(l.Processes+l.Processes/16, l.MemBytes+fileGrace+forkReserve) {
		return true
	}
	oom.lastRefusal.Store(time.Now().UnixNano())
	oom.forkRefusals.Add(1)
	return false
}

// inSmallSession reports whether the session of t has few processes. Each exec starts one.
func (t *Task) inSmallSession() bool {
	t.k.tasks.mu.RLock()
	defer t.k.tasks.mu.RUnlock()
	members := 0
	for tg := range t.k.tasks.Root.tgids {
		if tg.processGroup != nil && tg.processGroup.session == t.tg.processGroup.session {
			members++
		}
	}
	return members < smallSession
}

// collected is when hasRoom last collected garbage.
var collected atomic.Pointer[time.Time]

// hasRoom reports whether so many more bytes fit under limit. Garbage is collected before it
// says no, but at most once a second.
func (k *Kernel) hasRoom(bytes, limit uint64) bool {
	if last := collected.Load(); k.usedMemory()+bytes > limit && (last == nil || time.Since(*last) > time.Second) {
		now := time.Now()
		collected.Store(&now)
		collect()
	}
	return k.usedMemory()+bytes <= limit
}

func endFork() { forking.Add(-1) }
