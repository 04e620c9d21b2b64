// Package kernel is gVisor's. scripts/runsc.sh adds this file to it: an OOM killer, which
// acts before the host's cgroup would end the whole sandbox.
// See docs/adr/0016-memory-limits.md.
package kernel

import (
	"cmp"
	"fmt"
	"io"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/abi/linux"
	"gvisor.dev/gvisor/pkg/sentry/mm"
)

// Files and the kernel's own data do not go away with a process. So that `rm` can still run
// when they fill the memory, files stop growing at fileGrace over the limit, and processes
// under smallProcess are spared until processGrace. The cgroup's headroom covers both.
const (
	fileGrace    = 8 << 20
	processGrace = 24 << 20
	smallProcess = 8 << 20
	// recheckStep is the growth that it takes to run the OOM killer again.
	recheckStep = 4 << 20
	// smallHeap is the size below which a garbage collection would gain too little.
	smallHeap = 16 << 20
	// exitTimeout bounds the wait for a victim's memory.
	exitTimeout = 5 * time.Second
)

// OOMLog receives a line for each killed process. It is set before the kernel starts.
var OOMLog = io.Discard

var oom struct {
	// stall is set while memory is being freed, and closed afterwards.
	stall atomic.Pointer[chan struct{}]
	// tolerated is the least usage since the OOM killer last ran, plus recheckStep.
	tolerated atomic.Uint64
	// goBytes is the memory of the Go runtime, as last sampled.
	goBytes atomic.Uint64

	// The fields of LimitEvents.
	kills, forkRefusals, last, lastRefusal atomic.Int64
}

// LimitEvents is what the limits have caused since the Sentry started.
type LimitEvents struct {
	OOMKills, ForkRefusals int64
	// LastOOM is when a process was last killed or a file refused, and LastForkRefusal when a
	// fork was last refused, in Unix nanoseconds on the host's clock; 0: never.
	LastOOM, LastForkRefusal int64
}

// ReadLimitEvents takes no lock, so it also works during a checkpoint.
func ReadLimitEvents() LimitEvents {
	return LimitEvents{oom.kills.Load(), oom.forkRefusals.Load(), oom.last.Load(), oom.lastRefusal.Load()}
}

// DropGarbage returns to the host what a save, a restore or the loading of a layer has left
// in the Go heap. It runs before programs do, so that they are not charged for it.
func DropGarbage() {
	if sampleGoMemory() > 2*smallHeap {
		collect()
	}
}

func collect() {
	debug.FreeOSMemory()
	sampleGoMemory()
}

func sampleGoMemory() uint64 {
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	n := s[0].Value.Uint64() - s[1].Value.Uint64()
	oom.goBytes.Store(n)
	return n
}

// OwnMemory is what the Sentry and its stubs use beside the memory file.
func (k *Kernel) OwnMemory() uint64 {
	n := oom.goBytes.Load()
	if p, ok := k.Platform.(stubPlatform); ok {
		used, all := p.Stubs()
		n += uint64(all)*stubBytes + uint64(used)*mappingBytes
	}
	return n
}

// usedMemory is what the host cannot reclaim. Files on disk are in the host's page cache,
// and do not count.
func (k *Kernel) usedMemory() uint64 {
	committed, _ := k.mf.TotalUsage() // fstat of a memfd that is open
	return committed + k.OwnMemory()
}

// AdmitFile reports whether files in memory may grow by the given size, which is 0 for a new
// inode. It does not block.
func AdmitFile(bytes uint64) bool {
	l := sandboxLimits.Load()
	if l.MemBytes == 0 || bytes == 0 && oom.stall.Load() != nil { // the excess may be about to go
		return true
	}
	used := l.k.usedMemory()
	if bytes <= l.MemBytes && used+bytes <= l.MemBytes+fileGrace {
		return true
	}
	if used > l.MemBytes { // else one request was too large, and memory has not run out
		oom.last.Store(time.Now().UnixNano())
	}
	return false
}

// tickMemory runs with the CPU clock, which stops while the sandbox is idle. It catches
// pages that the host commits without a fault in the Sentry.
func (k *Kernel) tickMemory() {
	sampleGoMemory()
	k.checkMemory()
}

// checkMemory starts the OOM killer if the sandbox is over its limit. It does not block.
func (k *Kernel) checkMemory() {
	limit := sandboxLimits.Load().MemBytes
	if limit == 0 || oom.stall.Load() != nil {
		return
	}
	used, tolerated := k.usedMemory(), oom.tolerated.Load()
	if used+recheckStep < tolerated {
		oom.tolerated.Store(used + recheckStep)
	}
	if used <= max(limit, tolerated) {
		return
	}
	done := make(chan struct{})
	if !oom.stall.CompareAndSwap(nil, &done) {
		return
	}
	go func() {
		k.freeMemory(limit)
		oom.stall.Store(nil)
		close(done)
	}()
}

// stalled blocks t while memory is being freed, or until it is interrupted, and reports
// whether it did. The first process keeps running.
func (t *Task) stalled() bool {
	done := oom.stall.Load()
	if done == nil || t.tg == t.k.globalInit {
		return false
	}
	_ = t.Block(*done) // an interruption stays pending for the caller
	return true
}

// AwaitMemory is called between the parts of a long system call, and reports whether it may
// continue. The wait is uninterruptible, so that a signal does not shorten a read of a file.
func (t *Task) AwaitMemory() bool { return t.AwaitMemoryWith(t) }

// AwaitMemory does the same for asynchronous I/O.
func (c *taskAsyncContext) AwaitMemory() bool {
	return c.fallbackTask.Task.awaitMemory(c.fallbackTask.Task.ending)
}

// AwaitMemoryWith is AwaitMemory for a call that holds on to the memory of another task, and
// so has to end with it.
func (t *Task) AwaitMemoryWith(other *Task) bool {
	return t.awaitMemory(func() bool { return t.Killed() || other.ending() })
}

func (t *Task) awaitMemory(ended func() bool) bool {
	t.k.checkMemory()
	for oom.stall.Load() != nil && t.tg != t.k.globalInit && !ended() && !t.k.IsPaused() {
		time.Sleep(time.Millisecond)
	}
	return !ended()
}

// ending may be called from any goroutine.
func (t *Task) ending() bool { return t.killed() || t.ExitState() != TaskExitNone }

// freeMemory kills processes, largest first, until the sandbox is within limit.
func (k *Kernel) freeMemory(limit uint64) {
	for _, t := range k.tasks.Root.Tasks() {
		if t.TaskGoroutineState() == TaskGoroutineRunningApp {
			t.p.Interrupt() // brings it to the stall
		}
	}
	// Tasks that exit are not stalled, and their garbage must not pile up meanwhile.
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(int64(sampleGoMemory() + 2*recheckStep)))
	var victims []*ThreadGroup
	for {
		k.awaitRelease(victims, limit)
		if k.usedMemory() > limit && sampleGoMemory() > smallHeap {
			collect() // pipes and files that are gone are garbage in the Sentry
		}
		used := k.usedMemory()
		oom.tolerated.Store(used + recheckStep)
		if used <= limit || k.IsPaused() { // a paused victim would not exit
			return
		}
		least := uint64(smallProcess)
		if used > limit+processGrace {
			least = 0
		}
		if victims = k.killLargest(least, limit); victims == nil {
			return
		}
	}
}

// awaitRelease waits until the victims have exited and all freed pages are back with the host.
func (k *Kernel) awaitRelease(victims []*ThreadGroup, limit uint64) {
	alive := func(tg *ThreadGroup) bool {
		k.tasks.mu.RLock()
		defer k.tasks.mu.RUnlock()
		return tg.liveTasks > 0
	}
	for deadline := time.Now().Add(exitTimeout); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if k.usedMemory() <= limit || k.IsPaused() || !slices.ContainsFunc(victims, alive) && !k.mf.Releasing() {
			return
		}
	}
}

// addressSpace is a candidate for the OOM killer.
type addressSpace struct {
	mm     *mm.MemoryManager
	groups []*ThreadGroup // more than one after vfork
	mapped uint64         // an upper bound of its size
}

// killLargest kills the processes of the largest address space of at least the given size,
// and returns them.
func (k *Kernel) killLargest(least, limit uint64) []*ThreadGroup {
	k.extMu.Lock() // excludes a checkpoint
	defer k.extMu.Unlock()
	var victim *addressSpace
	var size uint64
	for _, s := range k.killableSpaces() {
		if s.mapped < least || victim != nil && s.mapped <= size {
			break
		}
		if n := s.mm.CommittedBytes(); n >= least && (victim == nil || n > size) {
			victim, size = s, n
		}
	}
	if victim == nil {
		return nil
	}
	for _, tg := range victim.groups {
		oom.last.Store(time.Now().UnixNano()) // before the kill, which ends the exec that asks
		oom.kills.Add(1)
		fmt.Fprintf(OOMLog, "oom: killed process %d %q, which used %d of the sandbox's %d MiB\n",
			k.tasks.Root.IDOfThreadGroup(tg), tg.Leader().Name(), size>>20, limit>>20)
		_ = tg.SendSignal(SignalInfoPriv(linux.SIGKILL)) // it may have exited
	}
	return victim.groups
}

// killableSpaces returns all address spaces but that of the first process and those of
// processes that are exiting, with the most mapped memory first.
func (k *Kernel) killableSpaces() (list []*addressSpace) {
	spaces := map[*mm.MemoryManager]*addressSpace{}
	for _, t := range k.tasks.Root.Tasks() {
		t.mu.Lock()
		m := t.image.MemoryManager
		t.mu.Unlock()
		if m == nil || t.killed() {
			continue
		}
		if spaces[m] == nil {
			spaces[m] = &addressSpace{mm: m}
		}
		if s := spaces[m]; !slices.Contains(s.groups, t.tg) {
			s.groups = append(s.groups, t.tg)
		}
	}
	for _, s := range spaces {
		if !slices.Contains(s.groups, k.globalInit) {
			s.mapped = s.mm.ResidentSetSize()
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b *addressSpace) int { return cmp.Compare(b.mapped, a.mapped) })
	return list
}
