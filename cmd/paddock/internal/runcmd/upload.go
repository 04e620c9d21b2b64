package runcmd

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/gitrepo"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandbox"
)

const fileScheme = "file://"

// remoteLike matches git's short form of an ssh URL, and a URL without its scheme.
var remoteLike = regexp.MustCompile(`^([^/]+:|[\w-]+(\.[\w-]+)+/)`)

// isURL reports whether the server has to fetch a repository. It never opens a caller's path.
func isURL(repository string) bool {
	return strings.Contains(repository, "://") && !strings.HasPrefix(repository, fileScheme)
}

// localPath returns the directory that --repo names.
func localPath(repository string) (string, error) {
	dir, err := filepath.Abs(cmp.Or(strings.TrimPrefix(repository, fileScheme), "."))
	if err != nil {
		return "", err
	}
	const remedy = "pass an https:// URL, or the path of a local clone"
	switch _, err := os.Stat(dir); {
	case err != nil && remoteLike.MatchString(repository): // not shown, because it may contain a password
		return "", &fault.Error{Code: fault.InvalidInput, Message: "--repo is neither a directory nor an https:// URL", Remedy: remedy}
	case err != nil:
		return "", &fault.Error{Code: fault.InvalidInput, Message: "--repo " + repository + " is not a Git repository", Cause: err, Remedy: remedy}
	}
	return dir, nil
}

// uploadBranch uploads a bundle of a branch in dir, and returns its URL and the branch's name.
func (s session) uploadBranch(ctx context.Context, dir, ref string) (url, branch string, err error) {
	repo, err := gitrepo.Open(ctx, dir)
	if err != nil {
		return "", "", withRemedy(err, fault.InvalidInput, "pass an https:// URL or the path of a clone with --repo")
	}
	source, err := repo.Source(ctx, ref)
	if err != nil {
		return "", "", err
	}
	if source.Dirty {
		s.Warnf("%s has uncommitted changes, which are not included; commit them if the agent needs them", dir)
	}
	bundle, err := tempFile()
	if err != nil {
		return "", "", err
	}
	defer bundle.Close()
	if err := source.WriteBundle(ctx, bundle); err != nil {
		return "", "", err
	}
	info, err := bundle.Stat()
	if err != nil {
		return "", "", err
	}
	s.screen.statusf("Uploading %s at %.12s from %s (%s)\n", source.Branch, source.Commit, dir, sandbox.FormatBytes(info.Size()))
	upload, err := s.api.Upload(ctx, bundle, info.Size())
	return upload.URL, source.Branch, err
}

// tempFile returns a file without a name, so that nothing is left if the process is killed.
func tempFile() (*os.File, error) {
	f, err := os.CreateTemp("", "paddock-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// withRemedy replaces the remedy of a local error that has the given code.
func withRemedy(err error, code *fault.Code, remedy string) error {
	if e, ok := errors.AsType[*fault.Error](err); ok && e.Code == code {
		e.Remedy = remedy
	}
	return err
}
