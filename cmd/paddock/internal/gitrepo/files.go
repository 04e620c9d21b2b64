package gitrepo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Files are the files of a commit. They are read from Git's objects without filters, so neither a
// link nor an attribute can reach anything else on this machine.
type Files struct {
	repo   Repo
	commit string
}

// Files returns the files of the source's commit.
func (s Source) Files() Files { return Files{s.repo, s.Commit} }

// Name returns the name of the repository's top directory, or "" if it has no work tree.
func (s Source) Name(ctx context.Context) string {
	top, err := s.repo.output(ctx, "rev-parse", "--show-toplevel")
	if err != nil {
		return ""
	}
	return path.Base(top)
}

// FetchFiles fetches the tip of a branch or tag into dir, an empty directory that the caller removes.
// An empty ref means the default branch. Large files are fetched when they are read, if the server allows that.
func FetchFiles(ctx context.Context, dir, url, ref string) (Files, error) {
	r, args := Repo{dir: dir}, []string{"clone", "--quiet", "--bare", "--template=", "--depth=1", "--no-tags", "--filter=blob:limit=1m"}
	if ref != "" && ref != "HEAD" {
		if err := r.checkBranchName(ctx, ref); err != nil {
			return Files{}, err
		}
		args = append(args, "--branch="+ref)
	}
	if _, err := r.output(ctx, append(args, "--", url, ".")...); failed(err) {
		return Files{}, fault.Wrap(fault.InvalidInput, err, "fetch %s on this machine", url)
	} else if err != nil {
		return Files{}, err
	}
	r = r.withEnv("GIT_DIR=.") // safe.bareRepository may forbid discovery
	commit := r.commit(ctx, "HEAD")
	if commit == "" {
		return Files{}, fault.New(fault.RepositoryEmpty, "the default branch of %s has no commits", url)
	}
	return Files{r, commit}, nil
}

// ErrOutside means that a path, or a link on it, leads out of the repository.
var ErrOutside = errors.New("it leads out of the repository")

// find returns the ID and size of the blob or tree at a path, and follows links within the commit.
func (f Files) find(ctx context.Context, name, kind string) (id string, size int, _ error) {
	if !fs.ValidPath(name) || strings.ContainsAny(name, "\r\n") {
		return "", 0, ErrOutside
	}
	object := f.commit + ":" + name
	if name == "." {
		object = f.commit + "^{tree}"
	}
	var out bytes.Buffer
	if err := f.repo.run(ctx, strings.NewReader(object+"\n"), &out, "cat-file", "--batch-check", "--follow-symlinks"); err != nil {
		return "", 0, err
	}
	line, _, _ := strings.Cut(out.String(), "\n")
	switch fields := strings.Fields(line); {
	case len(fields) == 2 && fields[0] == "symlink":
		return "", 0, ErrOutside
	case len(fields) == 3 && fields[1] == kind && !strings.Contains(fields[0], ":"):
		size, err := strconv.Atoi(fields[2])
		return fields[0], size, err
	}
	return "", 0, fs.ErrNotExist
}

// ReadFile returns a file of at most limit bytes. It fails with fs.ErrNotExist if there is none.
func (f Files) ReadFile(ctx context.Context, name string, limit int) ([]byte, error) {
	id, size, err := f.find(ctx, name, "blob")
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, fmt.Errorf("it is larger than %d KiB", limit>>10)
	}
	var out bytes.Buffer
	err = f.repo.run(ctx, nil, &out, "cat-file", "blob", id)
	return out.Bytes(), err
}
