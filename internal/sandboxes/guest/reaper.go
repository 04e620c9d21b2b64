package guest

import (
	"context"
	"errors"
	"maps"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// reaper reaps zombie processes. As PID 1 of a sandbox, the guest inherits every
// orphan. All waiting is done here, so that reaping an orphan cannot consume
// the exit status of one of the guest's own children.
type reaper struct {
	reapOrphans bool // set only for PID 1

	// mu is held while reaping, so that no signal reaches a process that reuses the PID.
	mu       sync.Mutex
	children map[int]*child
	spawned  uint64            // spawn calls so far
	starting int               // spawn calls in progress
	early    map[int]earlyExit // reaped processes that may belong to a spawn in progress
}

type earlyExit struct {
	status   syscall.WaitStatus
	spawnSeq uint64 // value of reaper.spawned when the process was reaped
}

// child is a process that this guest started.
type child struct {
	family
	done   chan struct{} // closed when the process has been reaped
	status syscall.WaitStatus
}

func newReaper(reapOrphans bool) *reaper {
	return &reaper{reapOrphans: reapOrphans, children: map[int]*child{}, early: map[int]earlyExit{}}
}

// spawn starts a process by calling fork, and tracks it. The returned child may already have exited.
func (r *reaper) spawn(fork func() (family, error)) (*child, error) {
	r.mu.Lock()
	r.spawned++
	r.starting++
	seq := r.spawned
	r.mu.Unlock()

	f, err := fork()

	r.mu.Lock()
	defer r.mu.Unlock()
	defer func() {
		if r.starting--; r.starting == 0 {
			clear(r.early)
		}
	}()
	if err != nil {
		return nil, err
	}
	for _, other := range r.children {
		other.forgetReused(f)
	}
	c, pid := &child{family: f, done: make(chan struct{})}, f.pid
	if exit, ok := r.early[pid]; ok && exit.spawnSeq >= seq {
		delete(r.early, pid)
		c.status = exit.status
		close(c.done)
		return c, nil
	}
	r.children[pid] = c
	if !r.reapOrphans {
		go r.await(pid) // returns when the child exits
	}
	return c, nil
}

// await reaps one child. A guest that is not PID 1 must not reap other processes.
func (r *reaper) await(pid int) {
	for errors.Is(unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
	}
	r.reap(pid)
}

// run reaps until ctx ends.
func (r *reaper) run(ctx context.Context) {
	if !r.reapOrphans {
		return
	}
	sigchld := make(chan os.Signal, 1) // signals may coalesce, because reap handles all zombies
	signal.Notify(sigchld, syscall.SIGCHLD)
	defer signal.Stop(sigchld)
	for {
		r.reap(-1)
		select {
		case <-ctx.Done():
			return
		case <-sigchld:
		}
	}
}

// reap reaps every zombie that matches which, the pid argument of wait4.
func (r *reaper) reap(which int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(which, &status, syscall.WNOHANG, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
			continue
		case err != nil || pid <= 0:
			return
		}
		if c, ok := r.children[pid]; ok {
			delete(r.children, pid)
			c.status = status
			close(c.done)
		} else if r.starting > 0 {
			r.early[pid] = earlyExit{status, r.spawned}
		}
	}
}

// signal sends s to c and its family. It returns syscall.ESRCH if c has exited.
func (r *reaper) signal(c *child, s syscall.Signal) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-c.done:
		return syscall.ESRCH
	default:
	}
	return c.family.signal(s)
}

// signalOnly is like signal, but spares the processes that c has started.
func (r *reaper) signalOnly(c *child, s syscall.Signal) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if isClosed(c.done) {
		return syscall.ESRCH
	}
	return syscall.Kill(c.pid, s)
}

// running returns the children that have not been reaped.
func (r *reaper) running() []*child {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.children))
}
