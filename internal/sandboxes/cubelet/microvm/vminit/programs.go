package vminit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// enterName is argv[0] of the copy of init that becomes the first program.
	enterName = "enter"
	// startedFD is a pipe of that copy, which closes when it executes the program.
	startedFD = 3
	// drainTimeout is the time for a program's children to close its output.
	drainTimeout = 5 * time.Second
)

// start returns once the first program has been executed and, if it has an idle port, listens.
func (m *machine) start() error {
	if err := errors.Join(m.spec.createCgroups(), m.spec.limitFiles()); err != nil {
		return err
	}
	first, err := m.startFirst()
	if err != nil {
		return fmt.Errorf("starting %s: %w", m.spec.Args[0], err)
	}
	m.first = first.Process.Pid
	ended := make(chan struct{})
	go func() {
		_ = first.Wait() // its state is printed
		close(ended)
		m.mu.Lock()
		powerOff(ExitNotice+":", errors.Join(errors.New(first.ProcessState.String()), m.freezeVolumes(true)))
	}()
	if err := m.spec.delegateCgroup(); err != nil || m.spec.IdlePort == 0 {
		return err
	}
	for !listens(m.spec.IdlePort) {
		select {
		case <-ended:
			return fmt.Errorf("%s: %s", m.spec.Args[0], first.ProcessState)
		case <-time.After(20 * time.Millisecond):
		}
	}
	return nil
}

// listens does not connect, which would make the kernel choose its secret for TCP sequence numbers while
// all sandboxes of a booted template still share it.
func listens(port int) bool {
	return slices.ContainsFunc([]string{"/proc/net/tcp6", "/proc/net/tcp"}, func(table string) bool {
		b, err := os.ReadFile(table)
		return err == nil && bytes.Contains(b, fmt.Appendf(nil, ":%04X ", port))
	})
}

func (m *machine) startFirst() (*exec.Cmd, error) {
	spec, err := json.Marshal(m.spec)
	if err != nil {
		return nil, err
	}
	group, err := os.Open(sandboxGroup)
	if err != nil {
		return nil, err
	}
	defer group.Close()
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	c := &exec.Cmd{
		Path: InitPath, Args: []string{enterName, string(spec)}, Stdout: m.output, Stderr: m.output, ExtraFiles: []*os.File{w},
		SysProcAttr: &syscall.SysProcAttr{
			Cloneflags: unix.CLONE_NEWPID, Unshareflags: unix.CLONE_NEWCGROUP, Setsid: true, UseCgroupFD: true, CgroupFD: int(group.Fd()),
		},
	}
	if err := errors.Join(c.Start(), w.Close()); err != nil {
		return nil, err
	}
	failure, err := io.ReadAll(r)
	if len(failure) > 0 {
		return nil, errors.New(string(failure))
	}
	return c, err
}

// enter turns this process into the first program. It is a process of its own
// because only a member of the PID namespace can mount its /proc.
func enter(spec string) error {
	unix.CloseOnExec(startedFD)
	var s Spec
	if err := json.Unmarshal([]byte(spec), &s); err != nil {
		return err
	}
	if err := inOrder(s.switchRoot, s.limitFiles, s.confineThread); err != nil {
		return err
	}
	return syscall.Exec(s.Args[0], s.Args, s.Env)
}

// exec runs another program. It needs a goroutine of its own: see confineThread.
func (m *machine) exec(r Request) (status int, err error) {
	if err := m.spec.confineThread(); err != nil {
		return 0, err
	}
	for _, kind := range []string{"pid", "cgroup"} {
		ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/%s", m.first, kind))
		if err != nil {
			return 0, err
		}
		if err := errors.Join(unix.Setns(int(ns.Fd()), 0), ns.Close()); err != nil {
			return 0, fmt.Errorf("%s namespace: %w", kind, err)
		}
	}
	group, err := os.Open(programsGroup)
	if err != nil {
		return 0, err
	}
	defer group.Close()
	c := &exec.Cmd{
		Path: r.Args[0], Args: r.Args, Env: m.spec.Env, Dir: "/", WaitDelay: drainTimeout,
		Stdout:      Sink(func(b []byte) error { return Send(m.control, Reply{ID: r.ID, Stdout: b}) }),
		Stderr:      Sink(func(b []byte) error { return Send(m.control, Reply{ID: r.ID, Stderr: b}) }),
		SysProcAttr: &syscall.SysProcAttr{Chroot: fmt.Sprintf("/proc/%d/root", m.first), Setsid: true, UseCgroupFD: true, CgroupFD: int(group.Fd())},
	}
	if err := m.startUnlessFrozen(c); err != nil {
		return 0, err
	}
	if err := c.Wait(); c.ProcessState == nil {
		return 0, err
	}
	if wait, ok := c.ProcessState.Sys().(syscall.WaitStatus); ok && wait.Signaled() {
		return 128 + int(wait.Signal()), nil
	}
	return c.ProcessState.ExitCode(), nil
}

// startUnlessFrozen protects init, which cannot run again until its child has executed the program.
func (m *machine) startUnlessFrozen(c *exec.Cmd) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if isFrozen() {
		return errors.New("the sandbox is frozen")
	}
	return c.Start()
}

// administers reports whether the sandbox may configure its kernel.
func (s Spec) administers() bool { return s.Capabilities&(1<<unix.CAP_SYS_ADMIN) != 0 }

func (s Spec) limitFiles() error {
	return os.NewSyscallError("setrlimit", syscall.Setrlimit(unix.RLIMIT_NOFILE, &syscall.Rlimit{Cur: s.OpenFiles, Max: s.OpenFiles}))
}

// confineThread limits the privileges of the programs that this goroutine executes or forks: those that run
// as root get exactly the bounding set. The thread stays locked, so it exits with the goroutine.
func (s Spec) confineThread() error {
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(50*time.Microsecond), 0, 0, 0); err != nil { // Linux's default: see relaxTimers
		return os.NewSyscallError("timer slack", err)
	}
	for n := range uintptr(64) {
		if s.Capabilities&(1<<n) != 0 {
			continue
		}
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, n, 0, 0, 0); err != nil && !errors.Is(err, unix.EINVAL) { // unknown to this kernel
			return fmt.Errorf("dropping capability %d: %w", n, err)
		}
	}
	if s.NoNewPrivs {
		return os.NewSyscallError("no_new_privs", unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	}
	return nil
}
