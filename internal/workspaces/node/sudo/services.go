package sudo

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// StillRunning is the status of a script that has lost sudo before its end.
const StillRunning = -1

// A script's last line may start sudo in the background. So sudo outlasts the script while one of its
// processes is busy, and longer while a sudo command has not reached the supervisor.
const (
	busyGrace    = time.Second
	pendingGrace = 30 * time.Second
	settlePoll   = 20 * time.Millisecond
)

const pauseTimeout = 10 * time.Second

const reportFD = 3 // on which the supervisor of services writes the script's status

// Services are the processes of a script, which outlive it and its sudo.
type Services struct {
	pid     int
	control io.WriteCloser
	revoked chan struct{}
	status  int
	err     error
	stopped chan struct{}
}

// StartServices starts cmd, whose arguments come from [Command], with the function start. The services
// end with [Services.Stop], or with the calling process.
func StartServices(cmd *exec.Cmd, start func(*exec.Cmd) error) (*Services, error) {
	report, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer w.Close()
	s := &Services{revoked: make(chan struct{}), stopped: make(chan struct{})}
	cmd.Args[1], cmd.ExtraFiles = servicesMode, []*os.File{w}
	if s.control, err = cmd.StdinPipe(); err == nil {
		err = start(cmd)
	}
	if err != nil {
		return nil, errors.Join(err, report.Close())
	}
	s.pid = cmd.Process.Pid
	go func() {
		defer close(s.stopped)
		if _, err := fmt.Fscanln(report, &s.status); err != nil {
			s.err = errors.New("its supervisor has exited, perhaps for lack of memory")
		}
		_ = report.Close() // it was only read
		close(s.revoked)
		_ = cmd.Wait() // its output has any error
	}()
	return s, nil
}

// Revoked is closed once the script has no sudo, normally because it has ended.
func (s *Services) Revoked() <-chan struct{} { return s.revoked }

// Revoke ends sudo, and returns the script's exit status or [StillRunning].
func (s *Services) Revoke() (status int, _ error) {
	select {
	case <-s.revoked:
	default:
		_, _ = s.control.Write([]byte{0}) // the supervisor may have exited
		<-s.revoked
	}
	return s.status, s.err
}

// Stop kills the services, and waits for at most timeout until they are gone.
func (s *Services) Stop(timeout time.Duration) {
	_ = s.control.Close() // it may be closed
	select {
	case <-s.stopped:
	case <-time.After(timeout):
	}
}

// Running reports whether any of the processes may be left.
func (s *Services) Running() bool {
	select {
	case <-s.stopped:
		return false
	default:
		return true
	}
}

// Has reports whether a process is one of the services.
func (s *Services) Has(pid int) bool { return s.Running() && descends(pid, s.pid) }

// Pause stops the services' processes until resume is called. Parents stop first and continue last,
// because su stops itself when it sees a stopped child.
func (s *Services) Pause() (resume func()) {
	var paused []int
	for found, deadline := true, time.Now().Add(pauseTimeout); found && s.Running() && time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		found = false
		entries, _ := os.ReadDir("/proc") // without it, there is nothing to stop
		for _, entry := range entries {
			pid, err := strconv.Atoi(entry.Name())
			if err != nil {
				continue
			}
			switch state, parent, _ := readStat(pid); { // it may have exited
			case slices.Contains(paused, pid):
				found = found || state == 'R' // it may still write or fork
			case parent == s.pid || slices.Contains(paused, parent):
				_ = syscall.Kill(pid, syscall.SIGSTOP)
				paused, found = append(paused, pid), true
			}
		}
	}
	return func() {
		for _, pid := range slices.Backward(paused) {
			_ = syscall.Kill(pid, syscall.SIGCONT) // it may have exited
		}
	}
}

// keepServices is the supervisor of [Services]. A byte on its standard input revokes sudo, and the end
// of that input kills all processes.
func keepServices(dir, user string, argv []string) error {
	syscall.CloseOnExec(reportFD)
	s, err := startScript(dir, user, argv)
	if err != nil {
		return errors.Join(err, os.RemoveAll(dir))
	}
	revoke, stop := make(chan struct{}), make(chan struct{})
	go func() {
		_, _ = os.Stdin.Read(make([]byte, 1)) // the end of the input revokes too
		close(revoke)
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(stop)
	}()
	status := StillRunning
	select {
	case status = <-s.exited:
		s.settle(revoke)
	case <-revoke:
	}
	if err := s.revoke(); err != nil {
		return errors.Join(err, s.killAll())
	}
	_, _ = syscall.Write(reportFD, fmt.Appendln(nil, status)) // without a reader, the input ends too
	select {
	case <-s.reaped:
		return nil
	case <-stop:
		return s.killAll()
	}
}

// settle waits until the processes that the script left in the background have got to their sudo.
func (s *supervisor) settle(cancel <-chan struct{}) {
	for began, quiet := time.Now(), 0; quiet < 2; quiet++ {
		select {
		case <-s.reaped:
			return
		case <-cancel:
			return
		case <-time.After(settlePoll):
		}
		busy, clients := s.survey()
		if waited := time.Since(began); busy && waited < busyGrace || clients > s.serving.Load() && waited < pendingGrace {
			quiet = -1
		}
	}
}

// survey reports whether a descendant is busy, and how many of them are sudo commands.
func (s *supervisor) survey() (busy bool, clients int32) {
	entries, _ := os.ReadDir("/proc") // without it, there is nothing to wait for
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || !descends(pid, os.Getpid()) {
			continue
		}
		state, _, _ := readStat(pid) // it may have exited
		busy = busy || state == 'R' || state == 'D'
		line, _ := os.ReadFile("/proc/" + entry.Name() + "/cmdline")
		if args := bytes.Split(line, []byte{0}); len(args) > 2 && (string(args[1]) == s.dir+"/sudo" || string(args[2]) == s.listener.Addr().String()) {
			clients++
		}
	}
	return busy, clients
}

// descends reports whether pid is a descendant of a subreaper.
func descends(pid, ancestor int) bool {
	for at, steps := pid, 0; at > 1 && steps < 10_000; steps++ {
		_, parent, err := readStat(at)
		switch {
		case err != nil && at == pid:
			return false
		case err != nil: // a process in between has exited, so its child has a new parent
			at = pid
		case parent == ancestor:
			return true
		default:
			at = parent
		}
	}
	return false
}

func readStat(pid int) (state rune, parent int, _ error) {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err == nil { // a process chooses its name, which is in parentheses
		_, err = fmt.Sscanf(string(stat[bytes.LastIndexByte(stat, ')')+1:]), " %c %d", &state, &parent)
	}
	return state, parent, err
}
