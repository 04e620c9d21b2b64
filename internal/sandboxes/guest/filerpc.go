package guest

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

const maxListEntries = 100_000 // per ListDir response

// fileAPI implements the filesystem.Filesystem service of the envd protocol.
type fileAPI struct{ g *Guest }

var _ envdpb.FilesystemHandler = (*fileAPI)(nil)

// target resolves the path and the user of a request.
func (a *fileAPI) target(h http.Header, path string) (string, account, error) {
	return a.g.target(basicUser(h), path)
}

func (a *fileAPI) Stat(_ context.Context, r *connect.Request[envdpb.StatRequest]) (*connect.Response[envdpb.StatResponse], error) {
	path, _, err := a.target(r.Header(), r.Msg.GetPath())
	if err != nil {
		return nil, err
	}
	e, err := entryAt(path, a.g.users.idNames())
	if errors.Is(err, syscall.ENOTDIR) { // clients test with this call whether a file exists
		err = apiErrorf(connect.CodeNotFound, fault.FileNotFound, "path '%s' does not exist: a part of it is not a directory", path)
	}
	return connect.NewResponse(&envdpb.StatResponse{Entry: e}), err
}

func (a *fileAPI) MakeDir(_ context.Context, r *connect.Request[envdpb.MakeDirRequest]) (*connect.Response[envdpb.MakeDirResponse], error) {
	path, u, err := a.target(r.Header(), r.Msg.GetPath())
	if err != nil {
		return nil, err
	}
	var created newDirs
	if err := makeDir(trimSlash(path), u, &created); err != nil {
		created.undo()
		return nil, err
	}
	e, err := entryAt(trimSlash(simplify(path)), a.g.users.idNames())
	return connect.NewResponse(&envdpb.MakeDirResponse{Entry: e}), err
}

// makeDir creates a directory that must not exist, and its parents.
func makeDir(path string, u account, created *newDirs) error {
	if err := created.make(parent(path), u); err != nil {
		return err
	}
	if _, err := os.Lstat(path); err != nil {
		return created.make(path, u)
	}
	// Clients take the code AlreadyExists for success.
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return badInput("path '%s' already exists and is not a directory", path)
	}
	if len(*created) > 0 {
		return nil // the path leads through a new directory and back
	}
	return apiErrorf(connect.CodeAlreadyExists, fault.AlreadyExists, "directory '%s' already exists", path)
}

func (a *fileAPI) Move(_ context.Context, r *connect.Request[envdpb.MoveRequest]) (*connect.Response[envdpb.MoveResponse], error) {
	from, u, err := a.target(r.Header(), r.Msg.GetSource())
	if err != nil {
		return nil, err
	}
	to, _, err := a.target(r.Header(), r.Msg.GetDestination())
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(refuseDots(r.Msg.GetSource()), refuseDots(r.Msg.GetDestination())); err != nil {
		return nil, err
	}
	if _, err := os.Lstat(from); err != nil {
		return nil, fileError(from, err)
	}
	var created newDirs
	var at string // to itself may lead through what is moved
	if err = created.make(parent(to), u); err == nil {
		to = simplify(to)
		at, err = physical(to)
	}
	if err == nil {
		err = move(from, to)
	}
	if err != nil {
		created.undo()
		if errors.Is(err, syscall.ENOTDIR) {
			return nil, badInput("cannot move '%s' to '%s': one of them, or a part of it, is not a directory", from, to)
		}
		return nil, fileError(to, err)
	}
	e, err := entryAt(at, a.g.users.idNames())
	if err == nil {
		e.Path = validUTF8(trimSlash(to))
	}
	return connect.NewResponse(&envdpb.MoveResponse{Entry: e}), err
}

// move renames a file, falling back to copy and remove across file systems.
func move(from, to string) error {
	err := syscall.Rename(from, to) // os.Rename does not replace an empty directory
	if !errors.Is(err, syscall.EXDEV) {
		return err
	}
	info, err := os.Lstat(from)
	if err != nil {
		return err
	}
	if old, err := os.Lstat(to); err == nil && os.SameFile(info, old) {
		return nil // two mounts show one file
	}
	if !info.Mode().IsRegular() {
		return apiErrorf(connect.CodeFailedPrecondition, fault.StateConflict, "path '%s': only files can be moved to another file system", from)
	}
	if from, err = physical(from); err != nil { // it may lead through a link that the copy replaces
		return err
	}
	if err := copyFile(from, to, info); err != nil {
		return err
	}
	return os.Remove(from)
}

// copyFile copies a file through a temporary file, so the destination appears atomically.
func copyFile(from, to string, info fs.FileInfo) (err error) {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.CreateTemp(parent(to), ".move-*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = os.Remove(out.Name()) // keep the original error
		}
	}()
	_, err = io.Copy(out, in)
	if err = errors.Join(err, out.Chmod(info.Mode().Perm())); err != nil {
		return errors.Join(err, out.Close())
	}
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		err = out.Chown(int(st.Uid), int(st.Gid))
	}
	if err = errors.Join(err, out.Close(), os.Chtimes(out.Name(), info.ModTime(), info.ModTime())); err != nil {
		return err
	}
	return syscall.Rename(out.Name(), to)
}

func (a *fileAPI) ListDir(ctx context.Context, r *connect.Request[envdpb.ListDirRequest]) (*connect.Response[envdpb.ListDirResponse], error) {
	dir, _, err := a.target(r.Header(), r.Msg.GetPath())
	if err != nil {
		return nil, err
	}
	dir = trimSlash(dir)
	info, err := os.Stat(dir)
	if err != nil {
		return nil, fileError(dir, err)
	}
	if !info.IsDir() {
		return nil, badInput("path '%s' is not a directory", dir)
	}
	l := &lister{ctx: ctx, names: a.g.users.idNames()}
	if r.Msg.GetDepth() <= 1 { // Paddock's paging; without valid headers, the list is complete
		l.after, _ = url.QueryUnescape(r.Header().Get("X-Paddock-After"))
		l.limit, _ = strconv.Atoi(r.Header().Get("X-Paddock-Limit"))
	}
	if err := l.walk(dir, max(1, r.Msg.GetDepth())); err != nil {
		return nil, err
	}
	return connect.NewResponse(&envdpb.ListDirResponse{Entries: l.entries}), nil
}

type lister struct {
	ctx     context.Context // a lister serves a single call
	names   idNames
	entries []*envdpb.EntryInfo
	after   string // only greater names are listed
	limit   int    // maximum entries; 0 means no limit
}

// walk lists dir in name order, each directory before its contents. It does not follow symlinks.
func (l *lister) walk(dir string, depth uint32) error {
	list, err := os.ReadDir(dir)
	if err != nil && len(list) == 0 {
		if errors.Is(err, fs.ErrNotExist) && len(l.entries) > 0 {
			return nil // removed concurrently
		}
		return fileError(dir, err)
	}
	for _, entry := range list {
		if err := l.ctx.Err(); err != nil {
			return err
		}
		if entry.Name() <= l.after {
			continue
		}
		if l.limit > 0 && len(l.entries) == l.limit {
			break
		}
		if len(l.entries) == maxListEntries {
			return apiErrorf(connect.CodeResourceExhausted, fault.InvalidInput, "more than %d entries: use a lower depth, or list a subdirectory", maxListEntries)
		}
		path := filepath.Join(dir, entry.Name())
		e, err := entryAt(path, l.names)
		if err != nil {
			continue // removed concurrently
		}
		l.entries = append(l.entries, e)
		if entry.IsDir() && depth > 1 {
			if err := l.walk(path, depth-1); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *fileAPI) Remove(_ context.Context, r *connect.Request[envdpb.RemoveRequest]) (*connect.Response[envdpb.RemoveResponse], error) {
	path, _, err := a.target(r.Header(), r.Msg.GetPath())
	if err != nil {
		return nil, err
	}
	if path == "/" {
		return nil, badInput("path '/' cannot be removed")
	}
	if err := refuseDots(r.Msg.GetPath()); err != nil {
		return nil, err
	}
	return connect.NewResponse(&envdpb.RemoveResponse{}), fileError(path, remove(path, r.Header().Get("X-Paddock-Single") == ""))
}

// remove removes a file, a link or an empty directory, and with recursive a tree. One that does not
// exist is no error.
func remove(path string, recursive bool) error {
	info, err := os.Lstat(trimSlash(path))
	switch {
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR):
		return nil
	case err != nil:
		return err
	case !info.IsDir() && strings.HasSuffix(path, "/"):
		return badInput("path '%s' is not a directory: omit the final slash to remove a file or a symbolic link", trimSlash(path))
	}
	if path, err = physical(path); err != nil { // it may lead through a link in the tree
		return err
	}
	if !recursive {
		return os.Remove(path)
	}
	return os.RemoveAll(path)
}

// networkFSTypes lists, by magic number, the file systems on which inotify misses remote changes.
var networkFSTypes = map[int64]string{0x6969: "nfs", 0x517B: "smb", 0xFE534D42: "smb2", 0xFF534D42: "cifs", 0x65735546: "fuse"}

func networkFSType(path string) string {
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err != nil {
		return ""
	}
	return networkFSTypes[int64(uint32(st.Type))]
}

// relativePath returns path relative to dir.
func relativePath(dir, path string) string {
	return validUTF8(strings.TrimPrefix(strings.TrimPrefix(path, dir), "/"))
}
