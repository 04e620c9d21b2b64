package runsc

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/packs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// This file is the client of the patch that keeps a journal of the writable layer. Package packs has its format.

// contentsFile is where runsc keeps the contents of the writable layer if that file exists. Otherwise it uses an unlinked one.
func contentsFile(s runtime.Sandbox) string { return filepath.Join(s.Dir, "upper", "contents") }

func logFiles(s runtime.Sandbox) []string {
	return []string{filepath.Join(s.Dir, "upper", "log-0"), filepath.Join(s.Dir, "upper", "log-1")}
}

// keepContents precedes the start of a runtime that may be protected.
func (d *Driver) keepContents(s runtime.Sandbox) error {
	if s.Throwaway || !d.build.journal {
		return nil
	}
	f, err := os.OpenFile(contentsFile(s), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return f.Close()
}

// Protect implements runtime.Driver.
func (d *Driver) Protect(ctx context.Context, s runtime.Sandbox, now bool) error {
	if s.Privileges.ReadOnlyRoot {
		return nil
	}
	// An older runtime, which restores its own memory images, leaves the file empty.
	if info, err := os.Stat(contentsFile(s)); err != nil || info.Size() == 0 || os.Getpagesize() != packs.PageSize {
		return errors.ErrUnsupported
	}
	logs, err := openAll(logFiles(s), os.O_CREATE|os.O_EXCL|os.O_WRONLY)
	defer closeAll(logs)
	if err != nil {
		return err
	}
	return withErrno(d.call(ctx, s.ID, "Journal", map[string]bool{"Now": now}, &struct{}{}, logs...))
}

// ChangedAt implements runtime.Driver. A write to a mapped file changes only the contents.
func (d *Driver) ChangedAt(s runtime.Sandbox) time.Time {
	return runtime.LastWrite(append(logFiles(s), contentsFile(s))...)
}

// Remains implements runtime.Driver.
func (d *Driver) Remains(ctx context.Context, s runtime.Sandbox) (*runtime.Remains, error) {
	logs, err := openAll(logFiles(s), os.O_RDONLY)
	defer closeAll(logs)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	// The sandbox's kernel needs more memory for a file than its records do, and a log has at most twice as many as it needs.
	const slack = 64 << 20
	journal, err := packs.ReadJournal(ctx, []io.ReaderAt{logs[0], logs[1]}, 2*s.MemBytes+slack)
	if errors.Is(err, packs.ErrNoCommit) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	info, err := logs[journal.Log].Stat()
	if err != nil {
		return nil, err
	}
	return &runtime.Remains{At: info.ModTime(), Export: func(ctx context.Context, to runtime.Sink) error {
		contents, err := os.Open(contentsFile(s))
		if err != nil {
			return savedstate.DamagedFile(contentsFile(s), err)
		}
		defer contents.Close()
		if err = journal.Export(ctx, contents, to); errors.Is(err, io.EOF) {
			return savedstate.DamagedFile(contentsFile(s), err)
		}
		return err
	}}, nil
}

// openAll also returns the files that it has opened before an error.
func openAll(paths []string, flags int) (files []*os.File, _ error) {
	for _, path := range paths {
		f, err := os.OpenFile(path, flags, 0o600)
		if err != nil {
			return files, err
		}
		files = append(files, f)
	}
	return files, nil
}
