package volume

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
)

const (
	checkTimeout = 5 * time.Minute
	checkMemory  = 2 << 30
	// Each run of e2fsck has a random user and group ID from this range, which is below the microVMs'.
	firstCheckID, checkIDs = 0x6F00_0000, 1 << 24
)

func errRejected(id, why string) error {
	return fault.New(fault.VolumeRejected, "volume %s was written by a microVM, and %s", id, why)
}

// reclaim checks a guest-written image for the host's kernel, and removes its mark if it passes.
// It replays the journal, as any mount would, and repairs nothing.
func reclaim(ctx context.Context, id string, image *os.File) error {
	m, _, err := readMark(image)
	if m == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	super, err := checkSuperblock(id, image, m.size)
	if err != nil {
		return err
	}
	// A frozen file system has an empty journal, but may list deleted files that were still open.
	unfinished := func() bool { return super.word(incompatOffset)&needsRecovery != 0 || super.word(0xE8) != 0 }
	if unfinished() {
		if err := e2fsck(ctx, id, image, true); err != nil {
			return err
		}
		if super, err = checkSuperblock(id, image, m.size); err != nil { // the journal can replace it
			return err
		}
		if unfinished() {
			return errRejected(id, "its journal cannot be replayed")
		}
	}
	if err := e2fsck(ctx, id, image, false); err != nil {
		return err
	}
	super.setVersion(m.version + 1)
	if _, err := image.WriteAt(super[:], superOffset); err != nil {
		return err
	}
	if err := image.Sync(); err != nil {
		return err
	}
	return errors.Join(image.Truncate(m.size), image.Sync())
}

func checkSuperblock(id string, image *os.File, size int64) (*superblock, error) {
	super, err := readSuperblock(image)
	if err != nil {
		return nil, err
	}
	if what := super.foreign(size); what != "" {
		return nil, errRejected(id, "its file system has "+what)
	}
	return super, nil
}

// e2fsck either replays the journal of an image, or checks all of it without write access.
func e2fsck(ctx context.Context, id string, image *os.File, replay bool) (err error) {
	program, err := exec.LookPath("e2fsck")
	if err != nil {
		return &fault.Error{Code: fault.RuntimeFailed, Message: "check volume " + id, Cause: err, Remedy: "install e2fsprogs on the host"}
	}
	args, mode := []string{"-f", "-n"}, os.FileMode(0o640)
	if replay {
		args, mode = []string{"-p", "-E", "journal_only"}, 0o660
	}
	// e2fsck reopens the descriptor, which needs permission on the file but not on its directory.
	user := firstCheckID + rand.IntN(checkIDs)
	defer func() {
		if failure := errors.Join(image.Chmod(0o600), image.Chown(-1, os.Getegid())); err == nil {
			err = failure
		}
	}()
	if err := errors.Join(image.Chown(-1, user), image.Chmod(mode)); err != nil {
		return err
	}
	handle := image // a writer keeps the lock, even if it outlives the cubelet for a moment
	if !replay {
		if handle, err = os.Open(image.Name()); err != nil {
			return err
		}
		defer handle.Close()
	}
	var out head
	c := child.Command(ctx, "prlimit", append(append([]string{fmt.Sprint("--as=", checkMemory), "--core=0", "--nproc=32", program}, args...), "/proc/self/fd/3")...)
	c.Dir, c.Env, c.ExtraFiles, c.Stdout, c.Stderr = "/", []string{"E2FSCK_CONFIG=/dev/null", "MALLOC_ARENA_MAX=1"}, []*os.File{handle}, &out, &out
	err = runConfined(c, uint32(user))
	var exit *exec.ExitError
	switch {
	case err != nil && ctx.Err() != nil:
		return &fault.Error{
			Code: fault.RuntimeFailed, Message: "the check of volume " + id + " did not finish", Cause: ctx.Err(),
			Remedy: "mount it with the microvm driver, or raise cubelet.start_timeout and master.create_timeout",
		}
	case !errors.As(err, &exit):
		return err
	case exit.ExitCode() == 126 || exit.ExitCode() == 127: // it did not start
		return fmt.Errorf("e2fsck: %w: %s", err, out)
	case replay && exit.ExitCode() == 1: // it changed the image
		return nil
	}
	return errRejected(id, fmt.Sprintf("e2fsck rejects it (%v): %q", err, strings.Join(strings.Fields(string(out)), " ")))
}

// runConfined runs c without privileges or a network. No process of it outlives the call.
func runConfined(c *exec.Cmd, user uint32) error {
	a := c.SysProcAttr
	a.Credential, a.Pdeathsig = &syscall.Credential{Uid: user, Gid: user}, syscall.SIGKILL
	a.Cloneflags = unix.CLONE_NEWNET | unix.CLONE_NEWPID | unix.CLONE_NEWIPC
	return child.OnDisposableThread(func() error {
		if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
			return err
		}
		return c.Run()
	})
}

// head keeps the beginning of a program's output.
type head []byte

func (h *head) Write(p []byte) (int, error) {
	const limit = 500
	*h = append(*h, p[:min(len(p), limit-len(*h))]...)
	return len(p), nil
}
