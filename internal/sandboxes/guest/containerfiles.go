package guest

import (
	"archive/tar"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/treetar"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

// containerPath reads ?path= as Docker does. The path starts at /. If it ends with "/" or "/.", it must lead to a
// directory, and a link at its end is followed. name is what the file is called in an archive.
func containerPath(r *http.Request) (file, name string) {
	given := r.URL.Query().Get("path")
	file = path.Clean("/" + given)
	switch {
	case file == "/":
		return file, "/"
	case path.Base(given) == ".":
		return file + "/", "."
	case strings.HasSuffix(given, "/"):
		return file + "/", path.Base(file)
	}
	return file, path.Base(file)
}

// statContainerPath serves containerlink.PathStat.
func statContainerPath(w http.ResponseWriter, r *http.Request) {
	file, name := containerPath(r)
	info, err := os.Lstat(file)
	if err != nil {
		httpError(w, fileError(file, err))
		return
	}
	stat := containerlink.Stat{Name: name, Size: info.Size(), Mode: info.Mode(), ModifiedAt: info.ModTime()}
	if info.Mode()&fs.ModeSymlink != 0 {
		stat.LinkTarget = linkDestination(file)
	}
	writeJSON(w, http.StatusOK, stat)
}

// linkDestination returns the absolute path to which a link leads, even if nothing is there.
func linkDestination(link string) string {
	if resolved, err := filepath.EvalSymlinks(link); err == nil {
		return resolved
	}
	target, _ := os.Readlink(link) // the link may have been removed
	if path.IsAbs(target) {
		return path.Clean(target)
	}
	return path.Join(path.Dir(link), target)
}

// packContainerPath serves GET of containerlink.PathArchive.
func (g *Guest) packContainerPath(w http.ResponseWriter, r *http.Request) {
	file, name := containerPath(r)
	if _, err := os.Lstat(file); err != nil {
		httpError(w, fileError(file, err))
		return
	}
	dir, entry := path.Split(file)
	root, err := os.OpenRoot(dir)
	if err != nil {
		httpError(w, fileError(dir, err))
		return
	}
	defer root.Close()
	isRoot := g.isRoot(root)
	w.Header().Set("Content-Type", archiveType)
	w.Header().Set("Trailer", containerlink.TrailerError)
	_, err = treetar.Pack(r.Context(), w, root, treetar.PackOptions{
		Limits: treetar.Limits{Entries: maxArchiveEntries}, Owners: true, Only: entry, Rename: strings.TrimPrefix(name, "/"),
		Exclude: func(name string) bool { return isRoot && (virtualDirs[name] || name == containerlink.StateDir) },
	})
	if err != nil {
		w.Header().Set(containerlink.TrailerError, strconv.Quote(fault.Clip(err.Error(), 500)))
	}
}

// unpackContainerPath serves PUT of containerlink.PathArchive.
func (g *Guest) unpackContainerPath(w http.ResponseWriter, r *http.Request) {
	if err := g.unpackForContainer(r); err != nil {
		drainAndReject(w, r, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (g *Guest) unpackForContainer(r *http.Request) error {
	dir, _ := containerPath(r)
	q := r.URL.Query()
	o := treetar.UnpackOptions{
		Limits: treetar.Limits{Entries: maxArchiveEntries}, MapOwner: func(uid, gid int) (int, int) { return uid, gid },
		KeepKinds: q.Get("keep_kinds") == "true", OnHoles: allocateSwap,
	}
	if q.Has("user") {
		u, err := g.lookupUser(q.Get("user"))
		if err != nil {
			return err
		}
		o.MapOwner = func(int, int) (int, int) { return int(u.uid), int(u.gid) }
	}
	destination, err := os.OpenRoot(dir)
	if err != nil {
		return dirError(dir, err)
	}
	_ = destination.Close() // it only had to exist
	root, err := os.OpenRoot("/")
	if err != nil {
		return err
	}
	defer root.Close()
	o.SystemRoot, o.Container = true, &treetar.ContainerRules{Dir: dir[1:], MakeNode: makeNode}
	err = treetar.Unpack(r.Context(), root, r.Body, o)
	if errors.Is(err, fault.ArchiveRefused) {
		return apiErrorf(connect.CodeInvalidArgument, fault.ArchiveRefused, "path '%s': %s", dir, err.Error())
	}
	return fileError(dir, err)
}

// makeNode creates the pipe or the device of an archive's entry.
func makeNode(name string, h *tar.Header) error {
	kind := map[byte]uint32{tar.TypeFifo: unix.S_IFIFO, tar.TypeChar: unix.S_IFCHR, tar.TypeBlock: unix.S_IFBLK}[h.Typeflag]
	return unix.Mknod("/"+name, kind|0o600, int(unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor)))) //nolint:gosec // the kernel checks the numbers
}
