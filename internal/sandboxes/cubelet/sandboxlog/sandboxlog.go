// Package sandboxlog trims and reads the file that collects the output of a sandbox's start
// command and runtime.
package sandboxlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sparse"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

const (
	maxBytes      = 1 << 20 // on disk, per sandbox
	retainedBytes = maxBytes / 2
	// maxPartialLine bounds the search for the first complete line after a hole.
	maxPartialLine = 64 << 10
	// exitLinePrefix begins the line that the guest logs when the start command exits.
	exitLinePrefix = "paddock: start command exited"
)

// Trim frees the start of a log that has grown too long. The sandbox has the file open for
// appending, so Trim punches a hole: the remaining bytes keep their offsets and concurrent writes
// are not lost.
func Trim(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var st unix.Stat_t
	if err = unix.Fstat(int(f.Fd()), &st); err == nil && st.Blocks*512 > maxBytes {
		err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, st.Size-retainedBytes)
		if errors.Is(err, unix.ENOTSUP) || errors.Is(err, unix.ENOSYS) {
			err = f.Truncate(0)
		}
	}
	return errors.Join(err, f.Close())
}

// Continue moves the log at next, which a runtime has open, to path. It first gets the content of the log
// that it replaces, at the same offsets. Nothing may write to either meanwhile.
func Continue(ctx context.Context, path, next string) error {
	old, err := os.OpenFile(path, os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer old.Close()
	size, err := old.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(next, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	if err := errors.Join(sparse.Copy(ctx, f, old, size), f.Close()); err != nil {
		return err
	}
	return os.Rename(next, path)
}

// View returns the offset to read from in the first size bytes of a log. If the start command has
// exited and the log has no line for that, closing is the line, and counts toward tail. The line is
// missing in a clone's log, after trimming, and with an older guest.
func View(f *os.File, size int64, tail int, exit *hostpb.StartExit) (at int64, closing []byte, err error) {
	if exit == nil {
		at, err = TailOffset(f, size, tail)
		return at, nil, err
	}
	retained := make([]byte, min(size, 2*maxBytes))
	if _, err := f.ReadAt(retained, size-int64(len(retained))); err != nil && !errors.Is(err, io.EOF) {
		return 0, nil, err
	}
	if !bytes.Contains(retained, []byte(exitLinePrefix)) {
		closing = []byte(exitLine(exit))
		if tail == 1 {
			return size, closing, nil
		}
		tail = max(0, tail-1)
		if len(retained) > 0 && !bytes.HasSuffix(retained, []byte("\n")) {
			closing = append([]byte("\n"), closing...)
		}
	}
	at, err = TailOffset(f, size, tail)
	return at, closing, err
}

// TailOffset returns the offset of the last tail lines before end, or of the first complete retained
// line if tail is 0.
func TailOffset(f *os.File, end int64, tail int) (int64, error) {
	begin, err := unix.Seek(int(f.Fd()), 0, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO), begin >= end:
		return end, nil // the file has no data before end
	case err != nil:
		begin = 0
	}
	if begin > 0 { // skip the partial line or the zeros after the hole
		b := make([]byte, min(maxPartialLine, end-begin))
		n, err := f.ReadAt(b, begin)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
		begin += int64(bytes.IndexByte(b[:n], '\n') + 1)
	}
	if tail == 0 {
		return begin, nil
	}
	b := make([]byte, min(end-begin, 2*maxBytes))
	from := end - int64(len(b))
	n, err := f.ReadAt(b, from)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	b = b[:n]
	lines := 0
	for i := len(b) - 1; i >= 0; i-- {
		if b[i] == '\n' && i < len(b)-1 {
			if lines++; lines == tail {
				return from + int64(i) + 1, nil
			}
		}
	}
	return from, nil
}

// exitLine returns the line that the guest logs for exit.
func exitLine(exit *hostpb.StartExit) string {
	switch {
	case exit.GetExitCode() == guestclient.UnknownExit:
		return exitLinePrefix + "; the template's guest does not keep the status\n"
	case exit.GetSignal() != "":
		return fmt.Sprintf("%s with status %d (signal: %s)\n", exitLinePrefix, exit.GetExitCode(), exit.GetSignal())
	}
	return fmt.Sprintf("%s with status %d\n", exitLinePrefix, exit.GetExitCode())
}
