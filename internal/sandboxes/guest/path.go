package guest

import (
	"cmp"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
)

// target looks up the user of a file operation and resolves path for that user.
func (g *Guest) target(username, path string) (string, account, error) {
	u, err := g.lookupUser(username)
	if err != nil {
		return "", u, err
	}
	full, err := absolute(path, g.settings.current().workdir, u)
	return full, u, err
}

// servePaths reports a user's home directory, and where that user's commands start by default.
func (g *Guest) servePaths(w http.ResponseWriter, r *http.Request) {
	home, u, err := g.target(r.URL.Query().Get("username"), "~")
	if err != nil {
		httpError(w, err)
		return
	}
	workdir := g.settings.current().workdir
	dir, err := resolve("", workdir, u)
	if err != nil {
		httpError(w, err)
		return
	}
	// A command creates a missing working directory, but not a missing home. See Guest.workdir.
	if info, err := os.Stat(dir); workdir == "" && (err != nil || !info.IsDir()) {
		dir = "/"
	}
	writeJSON(w, http.StatusOK, map[string]string{"home": trimSlash(home), "workingDir": dir})
}

// absolute makes path absolute and simple. Relative paths and ~ start at the home of u, and an empty path
// means the default directory.
func absolute(path, workdir string, u account) (string, error) {
	switch {
	case strings.ContainsRune(path, 0):
		return "", badInput("a path contains a NUL byte")
	case len(path) > 2*syscall.PathMax: // simplify works on every name
		return "", badInput("path '%.80s...' is too long", path)
	case path == "" && workdir != "":
		return absolute(workdir, "", u)
	case path == "" || path == "~":
		path = u.home
	case !filepath.IsAbs(path):
		path = u.home + "/" + strings.TrimPrefix(path, "~/")
	}
	return simplify(path), nil
}

// resolve is absolute for a directory, so the result has no final slash.
func resolve(path, workdir string, u account) (string, error) {
	full, err := absolute(path, workdir, u)
	return trimSlash(full), err
}

// simplify is filepath.Clean without a change of meaning. A final slash stays, because it demands a
// directory and follows a link. ".." goes up from where a link leads, and stays if what precedes it
// is not a directory, so that the kernel reports why.
func simplify(path string) string {
	at, name, stuck := "", "", false
	for name = range strings.SplitSeq(path, "/") {
		if name == "" || name == "." {
			continue
		}
		if name == ".." && !stuck {
			dir, ok := realDir(at)
			if stuck = !ok; ok {
				at = strings.TrimSuffix(filepath.Dir(dir), "/")
				continue
			}
		}
		at += "/" + name
	}
	if at == "" || name == "" || name == "." || name == ".." {
		at += "/"
	}
	return at
}

// realDir returns a name for the directory at path whose last element is not a link. "" is the root.
func realDir(path string) (string, bool) {
	if info, err := os.Lstat(path); path == "" || err == nil && info.IsDir() {
		return cmp.Or(path, "/"), true
	}
	if _, err := os.Stat(path + "/"); err != nil {
		return "", false
	}
	dir, err := filepath.EvalSymlinks(path)
	return dir, err == nil
}

func trimSlash(path string) string {
	if path == "/" {
		return path
	}
	return strings.TrimSuffix(path, "/")
}

// parent is filepath.Dir for a result of simplify, which may still have a final slash or "..".
func parent(path string) string {
	dir, _ := filepath.Split(trimSlash(path))
	return trimSlash(dir)
}

// physical returns path with no link among its directories, which must exist.
func physical(path string) (string, error) {
	dir, name := filepath.Split(trimSlash(path))
	dir, err := filepath.EvalSymlinks(dir)
	return filepath.Join(dir, name), err
}

// refuseDots rejects a path that ends in "." or "..", which Linux neither removes nor renames.
func refuseDots(requested string) error {
	if name := filepath.Base(requested); requested != "" && (name == "." || name == "..") {
		return badInput("path '%s' ends in '%s': give the directory's own name", requested, name)
	}
	return nil
}

// validUTF8 makes s safe for JSON and protobuf. File names can contain arbitrary bytes.
func validUTF8(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// makeDirs creates dir and any missing parents, owned by u.
func makeDirs(dir string, u account) error { return new(newDirs).make(dir, u) }

// newDirs lists the directories that a request has created, parents first.
type newDirs []string

// make is makeDirs. Like mkdir -p, it creates a directory that ".." follows, but not the target of a link.
func (n *newDirs) make(dir string, u account) error {
	dir = trimSlash(dir)
	switch info, err := os.Stat(dir); {
	case err == nil && info.IsDir():
		return nil
	case err == nil:
		return badInput("path '%s' is not a directory", dir)
	case !errors.Is(err, fs.ErrNotExist) || dir == "":
		return fileError(dir, err)
	}
	if err := n.make(parent(dir), u); err != nil {
		return err
	}
	err := os.Mkdir(dir, 0o755) // readable by all users of the sandbox
	if err == nil {
		*n = append(*n, simplify(dir))
		return fileError(dir, chown(dir, u))
	}
	if !errors.Is(err, fs.ErrExist) {
		return fileError(dir, err)
	}
	if _, err = os.Stat(dir + "/"); errors.Is(err, fs.ErrNotExist) {
		return apiErrorf(connect.CodeNotFound, fault.FileNotFound, "path '%s' is a symbolic link whose target does not exist", dir)
	}
	return fileError(dir, err) // nil for a directory that was created concurrently, or that ".." leads to
}

// undo removes the directories that are still empty.
func (n *newDirs) undo() {
	for _, dir := range slices.Backward(*n) {
		_ = syscall.Rmdir(dir) // another request may use it by now
	}
}

// chown makes u the owner of a new file. It does nothing if the guest runs as u, so that case needs no
// privilege.
func chown(path string, u account) error {
	if u.isGuest() {
		return nil
	}
	return os.Lchown(path, int(u.uid), int(u.gid))
}
