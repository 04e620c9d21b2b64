package node

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

const killTimeout = 30 * time.Second

// user is the unprivileged account that runs the agent and git.
type user struct {
	uid, gid uint32
	environ  []string // the template's
}

func (u user) credential() syscall.Credential {
	files := accountFiles()
	return syscall.Credential{Uid: u.uid, Gid: u.primaryGroup(files), Groups: u.groups(files)}
}

// getenv returns the last value of a variable in env.
func getenv(env []string, name string) string {
	for _, pair := range slices.Backward(env) {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return value
		}
	}
	return ""
}

// lookPath finds a program in the PATH of env, which need not be the Node's own.
func lookPath(name string, env []string) (string, error) {
	if strings.Contains(name, "/") {
		return name, nil
	}
	for _, dir := range filepath.SplitList(getenv(env, "PATH")) {
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err == nil && filepath.IsAbs(path) && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
			return path, nil
		}
	}
	return "", fmt.Errorf("%q is not on the template's PATH: %w", name, exec.ErrNotFound)
}

// command prepares a program to run as the user, in its own session. When ctx ends, its process
// group is killed.
func (u user) command(ctx context.Context, dir string, env, argv []string) (*exec.Cmd, error) {
	path, err := lookPath(argv[0], env)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, path, argv[1:]...)
	cmd.Dir, cmd.Env = dir, env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Credential: new(u.credential())}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd, nil
}

// startUnprivileged starts cmd so that no setuid program can give it privileges back. The flag
// belongs to a thread and is inherited; the Node has no use for setuid programs either.
func startUnprivileged(cmd *exec.Cmd) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("set no_new_privs: %w", err)
	}
	return cmd.Start()
}

// mkdir creates an empty directory that belongs to the user, inside one that does not.
func (u user) mkdir(path string) error {
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	if err := os.MkdirAll(path, 0o755); err != nil {
		return err
	}
	return os.Chown(path, int(u.uid), int(u.gid))
}

// killAll kills the user's processes, except those to spare, and waits until they are gone. It goes by the user id
// because a daemon leaves its process group, and a restarted Node does not know its predecessor's children.
func (u user) killAll(spare func(pid int) bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	for delay := backoff.New(time.Millisecond, 100*time.Millisecond); ; {
		entries, err := os.ReadDir("/proc")
		if err != nil {
			return err
		}
		alive := 0
		for _, entry := range entries {
			if pid, err := strconv.Atoi(entry.Name()); err == nil && u.runs(pid) && !spare(pid) {
				_ = syscall.Kill(pid, syscall.SIGKILL) // it may have exited since
				alive++
			}
		}
		if alive == 0 {
			return nil
		}
		if delay.Wait(ctx) != nil {
			return fmt.Errorf("%d processes of user %d are still running", alive, u.uid)
		}
	}
}

// runs reports whether pid is a live process of the user.
func (u user) runs(pid int) bool {
	status, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
	if err != nil {
		return false
	}
	field := func(name string) string {
		at := strings.LastIndex(string(status), "\n"+name+":\t") // a process chooses its name, which comes first
		if at < 0 {
			return ""
		}
		value := string(status[at+len(name)+3:])
		return value[:max(0, strings.IndexAny(value, " \t\n"))]
	}
	// A process whose first thread has exited shows as a zombie while its other threads run.
	exited := field("State") == "Z" && (field("Threads") == "1" || field("Threads") == "0")
	return field("Uid") == strconv.FormatUint(uint64(u.uid), 10) && !exited
}

// tail keeps the end of a program's error output.
type tail struct {
	keep int // bytes; 0 means enough for an error message
	mu   sync.Mutex
	text []byte
}

func (t *tail) Write(p []byte) (int, error) {
	keep := cmp.Or(t.keep, 1500)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p[max(0, len(p)-keep):]...)
	t.text = t.text[max(0, len(t.text)-keep):]
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.TrimSpace(strings.ToValidUTF8(string(t.text), ""))
}
