// Package sudo runs a script as an unprivileged user who has a sudo command for as long as the
// script lasts. It needs no sudo, sudoers entry or setuid program in the template, so it leaves
// nothing that an agent could use later.
//
// A supervisor process, which is root, starts the script and each command that the script's sudo
// sends to its socket. It adopts their orphans, and kills them all when the script has ended, or
// keeps them as [Services].
package sudo

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The first arguments with which this program acts as a supervisor or as sudo.
const (
	supervisorMode = "sudo-supervisor"
	servicesMode   = "sudo-services"
	clientMode     = "sudo"
)

// Main exits after acting as a supervisor or as sudo, if the program's arguments ask for that. A
// program that uses [Command] calls it first.
func Main() {
	var status int
	var err error
	switch args := os.Args[1:]; {
	case len(args) >= 4 && args[0] == supervisorMode:
		status, err = supervise(args[1], args[2], args[3:])
	case len(args) >= 4 && args[0] == servicesMode:
		err = keepServices(args[1], args[2], args[3:])
	case len(args) >= 2 && args[0] == clientMode:
		if status, err = runClient(args[1], args[2:]); err != nil {
			err = fmt.Errorf("sudo: %w", err)
		}
	default:
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		status = 1
	}
	os.Exit(status)
}

// Command returns the command line of a supervisor that runs argv as a user and exits with its
// status. The supervisor keeps its files in dir. The end of its standard input kills the script.
func Command(dir string, user syscall.Credential, argv []string) []string {
	ids, _ := json.Marshal(user) // it is plain data
	return append([]string{"/proc/self/exe", supervisorMode, dir, string(ids)}, argv...)
}

// request is a process to start.
type request struct {
	Argv, Env    []string
	User         syscall.Credential
	Capabilities []uintptr // ambient
}

type supervisor struct {
	dir      string
	listener *net.UnixListener
	script   int           // its process id
	exited   chan int      // gets the script's status
	reaped   chan struct{} // closed when no process is left
	serving  atomic.Int32  // sudo commands that have started and not exited

	mu      sync.Mutex
	waiting map[int]chan int // for exit statuses, by process id
	revoked bool             // no further process may start
}

func supervise(dir, user string, argv []string) (int, error) {
	defer os.RemoveAll(dir)
	s, err := startScript(dir, user, argv)
	if err != nil {
		return 0, err
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // an error ends the input too
		s.signal(s.script, syscall.SIGKILL)
	}()
	status := <-s.exited
	return status, errors.Join(s.revoke(), s.killAll())
}

func startScript(dir, user string, argv []string) (_ *supervisor, err error) {
	script := request{Argv: argv}
	if err := json.Unmarshal([]byte(user), &script.User); err != nil {
		return nil, err
	}
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return nil, fmt.Errorf("become a subreaper: %w", err)
	}
	s := &supervisor{dir: dir, waiting: map[int]chan int{}, reaped: make(chan struct{})}
	if s.listener, err = install(dir, script.User); err != nil {
		return nil, err
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		return nil, err
	}
	_ = os.Stdout.Chown(int(script.User.Uid), int(script.User.Gid)) // only opening /dev/stdout and the like needs it
	script.Env = os.Environ()
	s.script, s.exited = s.start(script, []*os.File{null, os.Stdout, os.Stderr})
	go s.serve(s.listener)
	go func() {
		s.reap()
		close(s.reaped)
	}()
	return s, nil
}

// revoke ends sudo, also for clients that have connected. Commands that have started keep running.
func (s *supervisor) revoke() error {
	s.mu.Lock()
	s.revoked = true
	s.mu.Unlock()
	return errors.Join(s.listener.Close(), os.RemoveAll(s.dir))
}

// killAll kills all descendants, and waits until they are gone.
func (s *supervisor) killAll() error {
	for {
		if err := killChildren(); err != nil {
			return err
		}
		select {
		case <-s.reaped:
			return nil
		case <-time.After(5 * time.Millisecond): // their children become ours
		}
	}
}

// install puts a sudo first on this process's PATH, and listens for it.
func install(dir string, user syscall.Credential) (*net.UnixListener, error) {
	self, err := os.Executable()
	if err := errors.Join(err, os.MkdirAll(dir, 0o755)); err != nil {
		return nil, err
	}
	socket := filepath.Join(dir, ".socket")
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		return nil, err
	}
	program := fmt.Appendf(nil, "#!/bin/sh\nexec '%s' %s '%s' \"$@\"\n", self, clientMode, socket)
	return listener, errors.Join(os.Chmod(socket, 0o600), os.Chown(socket, int(user.Uid), int(user.Gid)),
		os.WriteFile(filepath.Join(dir, "sudo"), program, 0o755), os.Setenv("PATH", dir+":"+os.Getenv("PATH"))) // a program
}

// start starts a process on three standard streams. Like a shell, it reports a failure to start on
// the last of them and as an exit status.
func (s *supervisor) start(r request, streams []*os.File) (pid int, exited chan int) {
	exited = make(chan int, 1)
	s.mu.Lock()
	defer s.mu.Unlock()
	path, err := r.Argv[0], error(nil)
	if s.revoked {
		err = errors.New("the script has ended")
	} else if !strings.Contains(path, "/") {
		path, err = exec.LookPath(path)
	}
	if err == nil {
		pid, err = syscall.ForkExec(path, r.Argv, &syscall.ProcAttr{
			Env: r.Env, Files: []uintptr{streams[0].Fd(), streams[1].Fd(), streams[2].Fd()},
			Sys: &syscall.SysProcAttr{Setsid: true, Credential: &r.User, AmbientCaps: r.Capabilities},
		})
	}
	if err != nil {
		fmt.Fprintf(streams[2], "cannot run %s: %v\n", r.Argv[0], err)
		exited <- 127
		return 0, exited
	}
	s.waiting[pid] = exited
	return pid, exited
}

// signal signals the process group of a process that start has started, unless that has exited.
func (s *supervisor) signal(pid int, signal syscall.Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting[pid] != nil {
		_ = syscall.Kill(-pid, signal) // it may be exiting
	}
}

// reap waits for all children, until there are none.
func (s *supervisor) reap() {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, 0, nil)
		s.mu.Lock()
		exited, last := s.waiting[pid], errors.Is(err, syscall.ECHILD) && len(s.waiting) == 0
		if delete(s.waiting, pid); last {
			s.revoked = true
		}
		s.mu.Unlock()
		switch {
		case last:
			return
		case exited == nil:
		case status.Signaled():
			exited <- 128 + int(status.Signal())
		default:
			exited <- status.ExitStatus()
		}
	}
}

func killChildren() error {
	entries, err := os.ReadDir("/proc")
	parent := fmt.Sprintf("\nPPid:\t%d\n", os.Getpid())
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil {
			if status, err := os.ReadFile("/proc/" + entry.Name() + "/status"); err == nil && strings.Contains(string(status), parent) {
				_ = syscall.Kill(pid, syscall.SIGKILL) // it may have exited
			}
		}
	}
	return err
}

func (s *supervisor) serve(listener *net.UnixListener) {
	for {
		conn, err := listener.AcceptUnix()
		if err != nil {
			return
		}
		go s.serveClient(conn)
	}
}

// serveClient reads a byte with three descriptors and then a request, and answers with the exit
// status as one byte. If the client is killed first, its command is terminated.
func (s *supervisor) serveClient(conn *net.UnixConn) {
	defer conn.Close()
	streams := receiveFiles(conn)
	var r request
	var pid int
	var exited chan int
	if len(streams) == 3 && json.NewDecoder(conn).Decode(&r) == nil && len(r.Argv) > 0 {
		pid, exited = s.start(r, streams)
	}
	for _, f := range streams {
		_ = f.Close() // nothing is buffered
	}
	if exited == nil {
		return
	}
	s.serving.Add(1)
	defer s.serving.Add(-1)
	go func() {
		_, _ = io.Copy(io.Discard, conn) // until either end closes
		s.signal(pid, syscall.SIGTERM)
	}()
	_, _ = conn.Write([]byte{byte(<-exited)}) // a status is one byte, and the client may be gone
}

func receiveFiles(conn *net.UnixConn) (files []*os.File) {
	control := make([]byte, unix.CmsgSpace(3*4))
	_, n, _, _, err := conn.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	if err != nil || len(messages) != 1 {
		return nil
	}
	fds, _ := unix.ParseUnixRights(&messages[0]) // none after an error
	for _, fd := range fds {
		files = append(files, os.NewFile(uintptr(fd), "stream")) // a descriptor is not negative
	}
	return files
}
