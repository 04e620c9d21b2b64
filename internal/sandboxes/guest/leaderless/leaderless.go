// Package leaderless starts a program in a new session and process group, without making it their leader.
//
// A leader cannot call setsid, and the setsid command forks in one and loses the exit status. Only a
// child of the leader can join its session, so a temporary process creates the session, forks and exits.
// The syscall package cannot fork twice, and executing a helper program for this would slow every command.
package leaderless

import (
	"errors"
	"os"
	"runtime"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	lastSignal = 64
	sigsetSize = 8 // bytes of the kernel's signal set
)

// call is a system call.
type call struct{ number, a1, a2, a3, a4 uintptr }

// plan is the memory that the three processes share. The two children run no Go code and use no stack.
type plan struct {
	calls *call // the second child makes them until one fails; the last is execve

	// The signal masks of the calling thread, during the fork and before it.
	blocked uint64
	saved   uint64 //nolint:unused // forkTwice uses it

	leader, pid int // results of the two forks; negative for an error number
	errno       int // of the call that failed
}

// forkTwice returns once the first child has forked the second. Both begin with all signals blocked.
//
//go:noescape
func forkTwice(p *plan)

// ForkExec is syscall.ForkExec for attr's directory, environment, files and credential. The files must not
// be the caller's own standard streams. The program is the caller's child. session is the ID of its
// session and process group.
func ForkExec(path string, argv []string, attr *syscall.ProcAttr) (pid, session int, err error) {
	link, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, 0, err
	}
	defer syscall.Close(link[0])
	var memory runtime.Pinner
	defer memory.Unpin()
	p, err := newPlan(&memory, path, argv, attr, link)
	if err == nil {
		err = fork(p)
	}
	_ = syscall.Close(link[1]) // the child has its own copy
	// The child waits for this byte, so the program never sees its parent change. Its end of the link closes
	// when it executes the program or exits, and only then may the shared memory be released.
	_ = retry(func() error { return syscall.Sendto(link[0], []byte{0}, syscall.MSG_NOSIGNAL, nil) }) // it may have failed already
	_ = retry(func() error { _, err := syscall.Read(link[0], make([]byte, 1)); return err })         // likewise
	if err != nil {
		return 0, 0, err
	}
	if p.errno != 0 {
		reap(p.pid)
		return 0, 0, syscall.Errno(p.errno)
	}
	return p.pid, p.leader, nil
}

// subreaperMu guards the subreaper attribute of a caller that is not PID 1.
var subreaperMu sync.Mutex

var isInit = os.Getpid() == 1

// fork runs p and reaps the leader, whose child the caller inherits. CLONE_PARENT would be simpler, but
// gVisor then puts the child in the caller's session.
func fork(p *plan) error {
	if !isInit {
		subreaperMu.Lock()
		defer subreaperMu.Unlock()
		if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
			return err
		}
		defer func() { _ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0) }() // it was just set
	}
	if forkTwice(p); p.leader < 0 {
		return syscall.Errno(-p.leader)
	}
	reap(p.leader)
	switch {
	case p.pid < 0:
		return syscall.Errno(-p.pid)
	case p.pid == 0: // the leader was killed
		return syscall.EINTR
	}
	return nil
}

// reap waits for a child to exit. Another goroutine of PID 1 may reap it first.
func reap(pid int) {
	_ = retry(func() error { _, err := syscall.Wait4(pid, nil, 0, nil); return err })
}

func retry(do func() error) error {
	for {
		if err := do(); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// address pins what p points to, and returns it as the argument of a call.
func address[T any](memory *runtime.Pinner, p *T) uintptr {
	memory.Pin(p)
	return uintptr(unsafe.Pointer(p))
}

func newPlan(memory *runtime.Pinner, path string, argv []string, attr *syscall.ProcAttr, link [2]int) (*plan, error) {
	names, namesErr := syscall.SlicePtrFromStrings([]string{path, attr.Dir})
	args, argsErr := syscall.SlicePtrFromStrings(argv)
	env, envErr := syscall.SlicePtrFromStrings(attr.Env)
	if errors.Join(namesErr, argsErr, envErr) != nil {
		return nil, syscall.EINVAL
	}
	zero := address(memory, new([4]uint64)) // the default action of a signal, and the empty set
	calls := make([]call, 0, lastSignal+16)
	add := func(number, a1, a2, a3, a4 uintptr) { calls = append(calls, call{number, a1, a2, a3, a4}) }

	add(unix.SYS_CLOSE, uintptr(link[0]), 0, 0, 0)
	for s := syscall.Signal(1); s <= lastSignal; s++ { // Go's handlers must not run in the child
		if s != syscall.SIGKILL && s != syscall.SIGSTOP {
			add(unix.SYS_RT_SIGACTION, uintptr(s), zero, 0, sigsetSize)
		}
	}
	add(unix.SYS_READ, uintptr(link[1]), address(memory, new(uint64)), 1, 0)
	for to, from := range attr.Files {
		add(unix.SYS_DUP3, from, uintptr(to), 0, 0)
	}
	if c := attr.Sys.Credential; c != nil {
		groups := append(make([]uint32, 0, len(c.Groups)+1), c.Groups...)
		add(unix.SYS_SETGROUPS, uintptr(len(groups)), address(memory, unsafe.SliceData(groups)), 0, 0)
		add(unix.SYS_SETGID, uintptr(c.Gid), 0, 0, 0)
		add(unix.SYS_SETUID, uintptr(c.Uid), 0, 0, 0)
	}
	if attr.Dir != "" {
		add(unix.SYS_CHDIR, address(memory, names[1]), 0, 0, 0)
	}
	add(unix.SYS_RT_SIGPROCMASK, unix.SIG_SETMASK, zero, 0, sigsetSize)
	add(unix.SYS_EXECVE, address(memory, names[0]), address(memory, &args[0]), address(memory, &env[0]), 0)

	p := &plan{calls: &calls[0], blocked: ^uint64(0)}
	memory.Pin(p)
	return p, nil
}
