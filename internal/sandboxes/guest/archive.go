package guest

import (
	"context"
	"errors"
	"net/http"
	"os"
	"slices"
	"strconv"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/treetar"
)

const (
	archiveType       = "application/x-tar"
	maxArchiveEntries = 2_000_000 // Nothing limits an archive's size, because holes take no space.
	// trailerSkipped is the HTTP trailer with the number of files omitted from an archive.
	trailerSkipped = "X-Paddock-Left-Out"
)

// virtualDirs are kernel file systems, which an archive of / omits.
var virtualDirs = map[string]bool{"proc": true, "sys": true, "dev": true}

// pack serves GET /archive: it sends the directory at ?path= as a tar archive. A failure while streaming
// aborts the connection, so the client cannot mistake a partial archive for a complete one.
func (g *Guest) pack(w http.ResponseWriter, r *http.Request) {
	path, _, err := g.archiveTarget(r)
	if err != nil {
		httpError(w, err)
		return
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		httpError(w, dirError(path, err))
		return
	}
	defer root.Close()
	isRoot := g.isRoot(root)
	h := w.Header()
	h.Set("Content-Type", archiveType)
	h.Set("Trailer", trailerSkipped)
	skipped, err := treetar.Pack(r.Context(), w, root, treetar.PackOptions{
		Limits: treetar.Limits{Entries: maxArchiveEntries}, Owners: true,
		Exclude: func(name string) bool { return isRoot && virtualDirs[name] },
	})
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	h.Set(trailerSkipped, strconv.Itoa(skipped))
}

// unpack serves PUT /archive: it extracts a tar archive into ?path=, creating that directory if needed.
// After a failure a newly created directory is removed, but entries extracted into an existing one remain.
// Entries keep the archive's owners. With ?username= they belong to that user, and existing directories
// keep their owner and mode.
func (g *Guest) unpack(w http.ResponseWriter, r *http.Request) {
	path, u, err := g.archiveTarget(r)
	if err == nil {
		o := treetar.UnpackOptions{Limits: treetar.Limits{Entries: maxArchiveEntries}, MapOwner: func(uid, gid int) (int, int) { return uid, gid }}
		if r.URL.Query().Get("username") != "" {
			o.MapOwner, o.KeepDirs = func(int, int) (int, int) { return int(u.uid), int(u.gid) }, true
		}
		err = g.unpackAt(r.Context(), path, u, r, o)
	}
	if err != nil {
		drainAndReject(w, r, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (g *Guest) unpackAt(ctx context.Context, path string, u account, r *http.Request, o treetar.UnpackOptions) error {
	body, err := decodedBody(r)
	if err != nil {
		return err
	}
	var created newDirs
	if err := created.make(path, u); err != nil {
		created.undo()
		return err
	}
	path = trimSlash(simplify(path))
	o.ApplyRoot = slices.Contains(created, path)
	root, err := os.OpenRoot(path)
	if err != nil {
		return dirError(path, err)
	}
	defer root.Close()
	o.SystemRoot, o.OnHoles = g.isRoot(root), allocateSwap
	if err = treetar.Unpack(ctx, root, body, o); err != nil {
		if o.ApplyRoot {
			err = errors.Join(err, os.RemoveAll(path))
		}
		created.undo()
	}
	if errors.Is(err, fault.ArchiveRefused) {
		return apiErrorf(connect.CodeInvalidArgument, fault.ArchiveRefused, "path '%s': %s", path, err.Error())
	}
	return fileError(path, err)
}

// isRoot reports whether dir is the sandbox's /, by whichever path it was opened.
func (g *Guest) isRoot(dir *os.Root) bool {
	info, err := dir.Stat(".")
	root, rootErr := os.Stat(g.root)
	return err == nil && rootErr == nil && os.SameFile(info, root)
}

// archiveTarget returns the directory that the request names.
func (g *Guest) archiveTarget(r *http.Request) (string, account, error) {
	q := r.URL.Query()
	u, err := g.lookupUser(q.Get("username"))
	if err != nil {
		return "", u, err
	}
	if q.Get("path") == "" {
		return "", u, badInput("path is missing")
	}
	path, err := resolve(q.Get("path"), g.settings.current().workdir, u)
	return path, u, err
}

// dirError is like fileError for a path that must be a directory.
func dirError(path string, err error) error {
	if info, statErr := os.Stat(path); statErr == nil && !info.IsDir() {
		return badInput("path '%s' is not a directory", path)
	}
	return fileError(path, err)
}
