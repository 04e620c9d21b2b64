package runsc

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/packs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// This file is the client of the patch that exports pages. The call gets a socket, on which the sandbox's
// kernel sends, with numbers as varints:
//
//   - the file list, in parts that each follow their length, and an empty part;
//   - for the memory and then for the files, a byte that is 0 or 1, with one or two descriptors. For each run, its length,
//     its offset, the number of its descriptor or inPacks, and its offset there. Then a zero.
//
// After each zero it waits for a byte, which says that the pages have been read.
const inPacks = 2

var errExport = errors.New("the sandbox's kernel sent an invalid export")

// CanExport asks the sandbox's kernel, which may be older than the installed program: see runtime.Driver.
func (d *Driver) CanExport(ctx context.Context, id string) bool {
	return d.build.packs && os.Getpagesize() == packs.PageSize && d.call(ctx, id, "CanExport", struct{}{}, &struct{}{}) == nil
}

// Export implements runtime.Driver.
func (d *Driver) Export(ctx context.Context, id, dir string, to runtime.Sink) error {
	s, _, err := d.read(id)
	if err != nil {
		return err
	}
	conn, remote, err := socketPair()
	if err != nil {
		return err
	}
	defer conn.Close()
	files := []*os.File{remote}
	defer func() { closeAll(files) }()
	if dir != "" {
		for _, name := range []string{checkpointFile, pagesMetaFile} {
			f, err := os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
			if err != nil {
				return err
			}
			files = append(files, f)
		}
	}
	done := make(chan error, 1)
	go func() {
		done <- d.call(ctx, id, "Export", map[string]bool{"ReadOnlyRoot": s.Spec.Root.ReadOnly}, &struct{}{}, files...)
		_ = conn.CloseRead() // the receiver gets what has been sent, unless it has failed already
	}()
	err = receiveExport(ctx, conn, to)
	_ = conn.Close() // stops the sender
	switch failed := <-done; {
	case err != nil && !errors.Is(err, errExport):
		return err
	case failed != nil && strings.Contains(failed.Error(), damageMessage):
		return savedstate.Damaged(pagesFile, failed)
	case failed == nil && err == nil && s.Spec.Root.ReadOnly:
		return to.Pages(ctx, true, func(func(runtime.Run, error) bool) {})
	default:
		return errors.Join(withErrno(failed), err)
	}
}

func socketPair() (*net.UnixConn, *os.File, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	local, remote := os.NewFile(uintptr(fds[0]), "export"), os.NewFile(uintptr(fds[1]), "export")
	defer local.Close()
	conn, err := net.FileConn(local)
	if err != nil {
		return nil, nil, errors.Join(err, remote.Close())
	}
	return conn.(*net.UnixConn), remote, nil
}

func closeAll(files []*os.File) {
	for _, f := range files {
		_ = f.Close() // this process has not written it
	}
}

func receiveExport(ctx context.Context, conn *net.UnixConn, to runtime.Sink) error {
	r := &receiver{conn: conn}
	r.in = bufio.NewReaderSize(r, 64<<10)
	defer func() { closeAll(r.files) }()
	if err := to.List(&listReader{in: r.in}); err != nil {
		return err
	}
	for {
		area, err := r.in.ReadByte()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil || area > 1 {
			return errExport
		}
		if err := to.Pages(ctx, area == 1, r.runs); err != nil {
			return err
		}
		closeAll(r.files)
		r.files = nil
		if _, err := conn.Write([]byte{0}); err != nil {
			return errExport
		}
	}
}

// receiver reads a socket, and collects the descriptors that arrive. They must be regular files, whose reads do not block.
type receiver struct {
	conn  *net.UnixConn
	in    *bufio.Reader // of the receiver itself
	files []*os.File
	err   error
}

func (r *receiver) Read(p []byte) (int, error) {
	if r.err != nil {
		return 0, r.err
	}
	control := make([]byte, unix.CmsgSpace(4*inPacks))
	n, size, _, _, err := r.conn.ReadMsgUnix(p, control)
	if err != nil {
		return 0, err
	}
	messages, _ := unix.ParseSocketControlMessage(control[:size]) // the host's kernel wrote them
	for _, m := range messages {
		fds, _ := unix.ParseUnixRights(&m) // a message of another kind has none
		for _, fd := range fds {
			f := os.NewFile(uintptr(fd), "pages")
			r.files = append(r.files, f)
			if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() || len(r.files) > inPacks {
				n, r.err = 0, errExport
			}
		}
	}
	return n, r.err
}

func (r *receiver) runs(yield func(runtime.Run, error) bool) {
	var err error
	number := func() int64 {
		n, failed := binary.ReadUvarint(r.in)
		err = cmp.Or(err, failed)
		return int64(n)
	}
	for length := number(); length != 0 && err == nil; length = number() {
		run, source := runtime.Run{Length: length, Offset: number()}, number()
		if run.At = number(); 0 <= source && source < int64(len(r.files)) {
			run.From = r.files[source]
		} else if source != inPacks {
			err = errExport
		}
		if err != nil || !yield(run, nil) {
			break
		}
	}
	if err != nil {
		yield(runtime.Run{}, errExport)
	}
}

// listReader joins the parts of the file list.
type listReader struct {
	in        *bufio.Reader
	remaining uint64
	ended     bool
}

func (l *listReader) Read(p []byte) (n int, err error) {
	if l.remaining == 0 && !l.ended {
		if l.remaining, err = binary.ReadUvarint(l.in); err != nil {
			return 0, errExport
		}
	}
	if l.ended = l.remaining == 0; l.ended {
		return 0, io.EOF
	}
	if n, err = l.in.Read(p[:min(uint64(len(p)), l.remaining)]); err != nil {
		return 0, errExport
	}
	l.remaining -= uint64(n)
	return n, nil
}
