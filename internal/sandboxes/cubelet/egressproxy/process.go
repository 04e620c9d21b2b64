package egressproxy

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
)

const (
	// programName, as argument 0, makes any program that links this package run the proxy.
	programName = "paddock-egress"
	// The process inherits a stream socket for commands and replies, and a packet socket for listeners and directories.
	commandsFD, listenersFD = 3, 4

	callTimeout = 2 * time.Minute
	maxReply    = 256 << 20 // bytes
)

// inherited are the only variables that the process gets. Others may hold the cubelet's credentials.
var inherited = []string{"SSL_CERT_FILE", "SSL_CERT_DIR", "GOMAXPROCS"}

// command is one request to the process. A Set follows its listener.
type command struct {
	ID            string
	Start         *Options
	Set           *Sandbox
	Remove, Flush bool
}

type reply struct {
	Error     string
	Log       map[string][]Entry        // by sandbox
	Positions map[string]map[string]int // by sandbox: the Recording.Positions that have changed
}

// process is the cubelet's handle on a running proxy.
type process struct {
	cmd                 *exec.Cmd
	commands, listeners *net.UnixConn
}

func startProcess() (*process, error) {
	commands, theirCommands, err := socketPair(unix.SOCK_STREAM)
	if err != nil {
		return nil, err
	}
	defer theirCommands.Close()
	listeners, theirListeners, err := socketPair(unix.SOCK_SEQPACKET)
	if err != nil {
		return nil, errors.Join(err, commands.Close())
	}
	defer theirListeners.Close()
	cmd := child.Command(context.Background(), "/proc/self/exe") // this version, even after an upgrade replaced the file
	cmd.Args, cmd.Dir, cmd.Stderr = []string{programName}, "/", os.Stderr
	cmd.ExtraFiles = []*os.File{theirCommands, theirListeners}
	cmd.Env = []string{} // nil would inherit everything
	for _, name := range inherited {
		if value, ok := os.LookupEnv(name); ok {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
	}
	err = child.OnDisposableThread(func() error {
		if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil { // per thread, and inherited
			return err
		}
		return cmd.Start()
	})
	if err != nil {
		return nil, errors.Join(err, commands.Close(), listeners.Close())
	}
	return &process{cmd: cmd, commands: commands, listeners: listeners}, nil
}

func socketPair(kind int) (ours *net.UnixConn, theirs *os.File, _ error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, kind|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	if ours, err = unixConn(fds[0]); err != nil {
		return nil, nil, errors.Join(err, unix.Close(fds[1]))
	}
	return ours, os.NewFile(uintptr(fds[1]), "socket"), nil
}

// unixConn takes over fd.
func unixConn(fd int) (*net.UnixConn, error) {
	f := os.NewFile(uintptr(fd), "socket")
	defer f.Close()
	c, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	return c.(*net.UnixConn), nil
}

func (p *process) call(c command) (r reply, err error) {
	deadline := time.Now().Add(callTimeout)
	if err := errors.Join(p.commands.SetDeadline(deadline), p.listeners.SetDeadline(deadline)); err != nil {
		return r, err
	}
	if c.Set != nil {
		if err := sendFiles(p.listeners, c.Set); err != nil {
			return r, err
		}
	}
	if err := json.NewEncoder(p.commands).Encode(c); err != nil {
		return r, err
	}
	if err = json.NewDecoder(io.LimitReader(p.commands, maxReply)).Decode(&r); err == nil && r.Error != "" {
		err = errors.New(r.Error)
	}
	return r, err
}

// kill ends the process and returns its exit status.
func (p *process) kill() string {
	_ = errors.Join(p.cmd.Process.Kill(), p.cmd.Wait(), p.commands.Close(), p.listeners.Close()) // the status says it all
	return p.cmd.ProcessState.String()
}

// sendFiles sends a sandbox's listener and, if it can be opened, the directory of its recording. Without
// that directory, the process refuses and logs the requests that need it.
func sendFiles(to *net.UnixConn, sb *Sandbox) error {
	var dirs []int
	if sb.Recording.Dir != "" && sb.Policy.Downloads != nil {
		if dir, err := unix.Open(sb.Recording.Dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0); err == nil {
			defer unix.Close(dir)
			dirs = []int{dir}
		}
	}
	return control(sb.Listener, func(fd int) error {
		_, _, err := to.WriteMsgUnix([]byte{0}, unix.UnixRights(append([]int{fd}, dirs...)...), nil)
		return err
	})
}

// receiveFiles returns what sendFiles has sent. dir may be nil.
func receiveFiles(from *net.UnixConn) (_ *net.TCPListener, dir *os.File, _ error) {
	oob := make([]byte, unix.CmsgSpace(2*4))
	_, n, _, _, err := from.ReadMsgUnix(make([]byte, 1), oob)
	if err != nil {
		return nil, nil, err
	}
	messages, err := unix.ParseSocketControlMessage(oob[:n])
	if err != nil || len(messages) != 1 {
		return nil, nil, errors.Join(errors.New("no listener arrived; the limit of open files may be too low"), err)
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, nil, err
	}
	f := os.NewFile(uintptr(fds[0]), "listener")
	defer f.Close()
	l, err := net.FileListener(f)
	if err != nil {
		return nil, nil, err // The cubelet ends the process after an error.
	}
	if len(fds) > 1 {
		dir = os.NewFile(uintptr(fds[1]), "recording")
	}
	return l.(*net.TCPListener), dir, nil
}
