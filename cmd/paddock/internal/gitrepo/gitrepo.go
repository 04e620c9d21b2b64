// Package gitrepo runs git for the commands of runs. It uploads a local branch,
// and reads the untrusted bundles that sandboxes deliver. It never changes a
// work tree, an index or the current branch.
//
// The Python SDK repeats the upload in its package _repository. A change to what is uploaded must be
// made there too, and sdk/python/tests/test_repository.py compares the two.
package gitrepo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
)

// Repo is a Git repository.
type Repo struct {
	dir string
	env []string // added to git's environment
}

// Open returns the repository that contains dir.
func Open(ctx context.Context, dir string) (Repo, error) {
	r := Repo{dir: dir}
	_, err := r.output(ctx, "rev-parse", "--git-dir")
	if failed(err) {
		return r, fault.Wrap(fault.InvalidInput, err, "%s is not a Git repository", dir)
	}
	return r, err
}

// initBare creates a bare repository in dir for commit IDs like the given one.
func initBare(ctx context.Context, dir, commit string) (Repo, error) {
	format := "sha1"
	if len(commit) == 64 {
		format = "sha256"
	}
	if _, err := (Repo{dir: dir}).output(ctx, "init", "--quiet", "--bare", "--template=", "--object-format="+format); err != nil {
		return Repo{}, err
	}
	return Repo{dir: dir, env: []string{"GIT_DIR=."}}, nil // safe.bareRepository may forbid discovery
}

// Config returns a setting, or "" if it is not set. It also works outside a repository.
func Config(ctx context.Context, dir, key string) string {
	value, _ := Repo{dir: dir}.output(ctx, "config", "--get", key) // every failure means that there is no value
	return value
}

// locationVariables would direct git to another repository. They are set in hooks, for example.
var locationVariables = []string{
	"GIT_DIR", "GIT_WORK_TREE", "GIT_COMMON_DIR", "GIT_INDEX_FILE", "GIT_NAMESPACE", "GIT_OBJECT_DIRECTORY", "GIT_ALTERNATE_OBJECT_DIRECTORIES",
}

// gitError is a git command that ran and failed.
type gitError struct{ stderr string }

func (e *gitError) Error() string { return "git: " + e.stderr }

// failed reports whether git ran and reported a failure, as opposed to being absent or interrupted.
func failed(err error) bool {
	_, ok := errors.AsType[*gitError](err)
	return ok
}

// run runs git. stdin and stdout may be nil.
func (r Repo) run(ctx context.Context, stdin io.Reader, stdout io.Writer, args ...string) error {
	cmd := exec.CommandContext(ctx, "git", append([]string{"-C", r.dir}, args...)...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return slices.Contains(locationVariables, name)
	}), r.env...)
	if runtime.GOOS != "windows" { // there, a process can only be killed
		cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // git then removes its lock files
	}
	cmd.WaitDelay = time.Minute
	var stderr headBuffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, &stderr
	err := cmd.Run()
	exit, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, exec.ErrNotFound):
		return &fault.Error{Code: fault.ToolMissing, Message: "git is not installed", Remedy: "install git 2.31 or later"}
	case !exited:
		return fmt.Errorf("run git: %w", err)
	case brokenPipe(exit):
		return syscall.EPIPE
	case len(stderr) == 0:
		return &gitError{err.Error()}
	}
	return &gitError{strings.Join(strings.Fields(string(stderr)), " ")}
}

// bound returns r for package gitsource.
func (r Repo) bound(ctx context.Context) gitsource.Git {
	return func(stdin io.Reader, stdout io.Writer, args ...string) error {
		return r.run(ctx, stdin, stdout, frugal(args...)...)
	}
}

func brokenPipe(exit *exec.ExitError) bool {
	status, ok := exit.Sys().(syscall.WaitStatus)
	return ok && status.Signal() == syscall.SIGPIPE
}

// output runs git and returns its output without the final line break.
func (r Repo) output(ctx context.Context, args ...string) (string, error) {
	var stdout bytes.Buffer
	err := r.run(ctx, nil, &stdout, args...)
	return strings.TrimSuffix(stdout.String(), "\n"), err
}

// commit returns the ID of the commit that name refers to, or "" if there is none.
func (r Repo) commit(ctx context.Context, name string) string {
	id, _ := r.output(ctx, "rev-parse", "--quiet", "--verify", "--end-of-options", name+"^{commit}") // a failure prints nothing
	return id
}

// objectDir returns the absolute path of the object database.
func (r Repo) objectDir(ctx context.Context) (string, error) {
	return r.output(ctx, "rev-parse", "--path-format=absolute", "--git-path", "objects")
}

// borrowing returns r with additional read access to the object database in dir.
func (r Repo) borrowing(dir string) Repo {
	// The variable is a list. Quotes protect a colon in the path.
	quoted := `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(dir) + `"`
	return r.withEnv("GIT_ALTERNATE_OBJECT_DIRECTORIES=" + quoted)
}

func (r Repo) withEnv(variable string) Repo {
	r.env = append(slices.Clip(r.env), variable)
	return r
}

// headBuffer keeps the beginning of git's messages, whose length a bundle can control.
type headBuffer []byte

func (b *headBuffer) Write(p []byte) (int, error) {
	const limit = 2 << 10
	*b = append(*b, p[:min(len(p), limit-len(*b))]...)
	return len(p), nil
}
