package sshserver

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/passwd"
)

// notStarted is the exit status of a command that could not start, as in a shell.
const notStarted = 127

// session is a channel that runs one shell, command or SFTP server.
type session struct {
	channel  ssh.Channel
	env      []string
	terminal *terminal // nil without one
	started  bool

	// Set if a process has started.
	process *os.Process
	stdout  io.Closer
	pipes   []io.Closer
}

func serveSession(c ssh.NewChannel) {
	channel, requests, err := c.Accept()
	if err != nil {
		return
	}
	s := &session{channel: channel}
	defer s.hangUp()
	for r := range requests {
		ok, run := s.handle(r)
		_ = r.Reply(ok, nil) // the client may be gone
		if run != nil {
			s.started = true
			go func() { s.finish(run()) }()
		}
	}
}

// handle executes a request. If that starts the session, run serves it and returns how it ended.
func (s *session) handle(r *ssh.Request) (ok bool, run func() syscall.WaitStatus) {
	var text struct{ Value string }
	hasText := ssh.Unmarshal(r.Payload, &text) == nil
	switch {
	case r.Type == "window-change":
		return s.terminal != nil && s.terminal.resize(r.Payload) == nil, nil
	case r.Type == "signal":
		signal := unix.SignalNum("SIG" + text.Value)
		return s.process != nil && signal != 0 && s.signal(signal) == nil, nil
	case r.Type == "eow@openssh.com": // the client's output has no reader
		return s.stdout != nil && s.stdout.Close() == nil, nil
	case s.started:
	case r.Type == "env":
		return s.setenv(r.Payload), nil
	case r.Type == "pty-req" && s.terminal == nil:
		var err error
		s.terminal, err = openTerminal(r.Payload)
		return err == nil, nil
	case r.Type == "shell":
		return true, s.start()
	case r.Type == "exec" && hasText:
		return true, s.start("-c", text.Value)
	case r.Type == "subsystem" && text.Value == "sftp":
		return true, s.serveSFTP
	}
	return false, nil
}

func (s *session) setenv(payload []byte) bool {
	var v struct{ Name, Value string }
	if ssh.Unmarshal(payload, &v) != nil || v.Name == "" || strings.Contains(v.Name, "=") || strings.Contains(v.Name+v.Value, "\x00") {
		return false
	}
	s.env = append(s.env, v.Name+"="+v.Value)
	return true
}

func exited(code int) syscall.WaitStatus { return syscall.WaitStatus(code << 8) }

// fail tells the client why the session ends.
func (s *session) fail(code int, err error) syscall.WaitStatus {
	fmt.Fprintf(s.channel.Stderr(), "paddock: %v\r\n", err)
	return exited(code)
}

func (s *session) serveSFTP() syscall.WaitStatus {
	server, err := sftp.NewServer(s.channel)
	if err == nil {
		err = server.Serve()
	}
	if err != nil {
		return s.fail(1, err)
	}
	return exited(0)
}

// userShell returns the shell in the user's account, or else bash or sh.
func userShell() (string, error) {
	account, _ := passwd.Files{ // every uid is found
		Passwd: func() (io.ReadCloser, error) { return os.Open("/etc/passwd") },
		Group:  func() (io.ReadCloser, error) { return os.Open("/etc/group") },
	}.Find(strconv.Itoa(os.Getuid()))
	for _, name := range []string{account.Shell, "bash", "sh", "/bin/sh"} {
		if file, err := exec.LookPath(name); err == nil && path.Base(name) != "nologin" && path.Base(name) != "false" {
			return file, nil
		}
	}
	return "", errors.New("the sandbox has no shell; only SFTP and forwarding work")
}

// runRC runs the user's or the system's script for new sessions.
func (s *session) runRC(env environment) {
	for _, file := range []string{path.Join(env["HOME"], ".ssh/rc"), "/etc/ssh/sshrc"} {
		if unix.Access(file, unix.R_OK) == nil {
			// Its output must not mix with a transfer's, and its background jobs must not hold up the session.
			output := s.channel.Stderr()
			rc := exec.Cmd{Path: "/bin/sh", Args: []string{"sh", file}, Env: env.list(), Stdout: output, Stderr: output, WaitDelay: time.Second}
			_ = rc.Run() // sshd ignores its status too
			return
		}
	}
}

// start starts the user's shell, which without arguments is a login shell.
func (s *session) start(args ...string) (run func() syscall.WaitStatus) {
	shell, err := userShell()
	cmd := &exec.Cmd{Path: shell, Args: append([]string{path.Base(shell)}, args...), SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	env := s.environment(shell)
	s.runRC(env)
	if err == nil && len(args) == 0 {
		err = logIn(cmd, env, s.terminal != nil)
	}
	for _, f := range cmd.ExtraFiles {
		defer f.Close()
	}
	cmd.Env = env.list()
	var relay func()
	switch {
	case err != nil:
	case s.terminal != nil:
		relay, err = s.terminal.start(cmd, s.channel)
	default:
		relay, err = s.startOnPipes(cmd)
	}
	if err != nil {
		return func() syscall.WaitStatus { return s.fail(notStarted, err) }
	}
	s.process = cmd.Process
	return func() syscall.WaitStatus {
		relay()
		if cmd.ProcessState == nil {
			return s.fail(1, errors.New("the command's exit status is unknown"))
		}
		status, _ := cmd.ProcessState.Sys().(syscall.WaitStatus)
		return status
	}
}

// startOnPipes starts cmd. relay returns when it has exited, and its children too have closed their output.
func (s *session) startOnPipes(cmd *exec.Cmd) (relay func(), err error) {
	stdin, err1 := cmd.StdinPipe()
	stdout, err2 := cmd.StdoutPipe()
	stderr, err3 := cmd.StderrPipe()
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	s.stdout, s.pipes = stdout, []io.Closer{stdin, stdout, stderr}
	return func() {
		// A copy fails when its reader has left, which ends only that stream.
		go func() { _, _ = io.Copy(stdin, s.channel); _ = stdin.Close() }()
		var output sync.WaitGroup
		output.Go(func() { _, _ = io.Copy(s.channel, stdout) })
		output.Go(func() { _, _ = io.Copy(s.channel.Stderr(), stderr) })
		output.Wait()
		_ = cmd.Wait() // the status is in cmd.ProcessState
	}, nil
}

// signal signals the process group of a command that still runs.
func (s *session) signal(signal syscall.Signal) error {
	if err := s.process.Signal(syscall.Signal(0)); err != nil {
		return err
	}
	return syscall.Kill(-s.process.Pid, signal)
}

// finish reports the exit status and closes the channel. The client may be gone.
func (s *session) finish(status syscall.WaitStatus) {
	name, payload := "exit-status", ssh.Marshal(struct{ Code uint32 }{uint32(status.ExitStatus())})
	if status.Signaled() {
		name, payload = "exit-signal", ssh.Marshal(struct {
			Signal            string
			CoreDumped        bool
			Message, Language string
		}{Signal: strings.TrimPrefix(unix.SignalName(status.Signal()), "SIG"), CoreDumped: status.CoreDump()})
	}
	_ = s.channel.CloseWrite()
	_, _ = s.channel.SendRequest(name, false, payload)
	_ = s.channel.Close()
}

// hangUp does what sshd does when a channel closes: a terminal's shell gets SIGHUP, and other commands
// lose their streams. The process may have exited, and the streams may be closed.
func (s *session) hangUp() {
	for _, pipe := range s.pipes {
		_ = pipe.Close()
	}
	if s.terminal == nil {
		return
	}
	if s.process != nil {
		_ = s.signal(syscall.SIGHUP)
	}
	s.terminal.close()
}
