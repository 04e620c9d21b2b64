package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/node/lfsfilter"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// maxGitOutput bounds the output that the Node reads into memory.
const maxGitOutput = 32 << 20

var errGitMissing = &nodelink.Error{Code: fault.GitMissing.Name, Message: "the sandbox's template has no git"}

// gitOptions turn off everything that a repository's configuration could start besides the command.
var gitOptions = []string{
	"-c", "core.hooksPath=/dev/null", "-c", "core.fsmonitor=false", "-c", "commit.gpgSign=false",
	"-c", "gc.auto=0", "-c", "maintenance.auto=false", "-c", "credential.helper=", "-c", "advice.detachedHead=false",
}

// git runs git commands as the user, because a repository's filters can run any program. It ignores
// the template's Git configuration and environment, such as its proxy.
type git struct {
	user user
	dir  string
	env  []string
	opts []string // before the command

	stderr io.Writer // also receives the command's messages, if set
}

func (n *Node) git(dir string) git {
	return git{user: n.user, dir: dir, opts: gitOptions, env: []string{
		"PATH=" + getenv(n.user.environ, "PATH"), "HOME=/nonexistent", "LC_ALL=C",
		"GIT_CONFIG_NOSYSTEM=1", "GIT_TERMINAL_PROMPT=0", "GIT_NO_REPLACE_OBJECTS=1", "GIT_ALLOW_PROTOCOL=http:file",
	}}.withIdentity(&nodelink.Session{})
}

// with returns g with more environment variables.
func (g git) with(env ...string) git {
	g.env = slices.Concat(g.env, env)
	return g
}

func (g git) withConfig(setting string) git {
	g.opts = slices.Concat(g.opts, []string{"-c", setting})
	return g
}

// withLFS converts LFS files with the objects in dirs, of which the first gets new ones. The
// default is the repository's own lfs directory.
func (g git) withLFS(dirs ...string) git {
	return g.withConfig("filter.lfs.process=" + lfsFilterCommand(dirs...)).withConfig("filter.lfs.required=true")
}

func lfsFilterCommand(dirs ...string) string {
	self, _ := os.Executable() // git reports a command that does not start
	words := append([]string{self, lfsfilter.Mode}, dirs...)
	for i, word := range words {
		words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	return strings.Join(words, " ")
}

// bound returns g for package gitsource.
func (g git) bound(ctx context.Context) gitsource.Git {
	return func(stdin io.Reader, stdout io.Writer, args ...string) error {
		return g.stream(ctx, stdin, stdout, args...)
	}
}

func (g git) withIdentity(s *nodelink.Session) git { return g.with(identityEnv(s)...) }

func identityEnv(s *nodelink.Session) []string {
	name, email := cmp.Or(s.GitName, "Paddock"), cmp.Or(s.GitEmail, "paddock@localhost")
	return []string{
		"GIT_AUTHOR_NAME=" + name, "GIT_AUTHOR_EMAIL=" + email,
		"GIT_COMMITTER_NAME=" + cmp.Or(s.CommitterName, name), "GIT_COMMITTER_EMAIL=" + cmp.Or(s.CommitterEmail, email),
	}
}

// gitError is a git command that exited with a failure.
type gitError struct {
	command string
	status  int
	stderr  string
}

func (e *gitError) Error() string {
	return fmt.Sprintf("git %s: %s", e.command, cmp.Or(e.stderr, fmt.Sprint("exit status ", e.status)))
}

// diskFullMessages are how git reports a full disk. For a file of the work tree it names no cause.
var diskFullMessages = []string{"o space left on device", "Out of diskspace", "uota exceeded", "error: unable to write file "}

// Is reports a full disk as the system's error.
func (e *gitError) Is(target error) bool {
	return target == syscall.ENOSPC && slices.ContainsFunc(diskFullMessages, func(text string) bool { return strings.Contains(e.stderr, text) })
}

// stream runs a command with the given input and output, either of which may be nil.
func (g git) stream(ctx context.Context, stdin io.Reader, stdout io.Writer, args ...string) error {
	cmd, err := g.user.command(ctx, g.dir, g.env, slices.Concat([]string{"git"}, g.opts, args))
	if err != nil {
		return errGitMissing
	}
	var stderr tail
	output := &errorRecorder{w: stdout}
	cmd.Stdin, cmd.Stderr, cmd.WaitDelay = stdin, &stderr, time.Minute // a filter may leave a process that holds the pipes
	if g.stderr != nil {
		cmd.Stderr = io.MultiWriter(&stderr, g.stderr)
	}
	if stdout != nil {
		cmd.Stdout = output
	}
	if err := startUnprivileged(cmd); err != nil {
		return fmt.Errorf("start git in %s: %w", g.dir, err)
	}
	err = cmd.Wait()
	var exit *exec.ExitError
	switch {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("git %s: %w", args[0], context.Cause(ctx))
	case output.err != nil:
		return output.err
	case errors.As(err, &exit):
		return &gitError{command: args[0], status: exit.ExitCode(), stderr: stderr.String()}
	}
	return err
}

func (g git) run(ctx context.Context, args ...string) error { return g.stream(ctx, nil, nil, args...) }

// output returns what a command prints, without the final line break.
func (g git) output(ctx context.Context, args ...string) (string, error) {
	var out boundedBuffer
	err := g.stream(ctx, nil, &out, args...)
	return strings.TrimSuffix(out.b.String(), "\n"), err
}

// commit returns the id of the commit that name refers to, or "" if there is none.
func (g git) commit(ctx context.Context, name string) (string, error) {
	id, err := g.output(ctx, "rev-parse", "--quiet", "--verify", name+"^{commit}")
	if exitedWith(err, 1) {
		return "", nil
	}
	return id, err
}

func exitedWith(err error, status int) bool {
	var failed *gitError
	return errors.As(err, &failed) && failed.status == status
}

// errorRecorder remembers why a write failed. The command only reports a broken pipe.
type errorRecorder struct {
	w   io.Writer
	err error
}

func (k *errorRecorder) Write(p []byte) (n int, err error) {
	n, k.err = k.w.Write(p)
	return n, k.err
}

type boundedBuffer struct{ b bytes.Buffer }

func (b *boundedBuffer) Write(p []byte) (int, error) {
	if b.b.Len()+len(p) > maxGitOutput {
		return 0, fmt.Errorf("git printed more than %d bytes", maxGitOutput)
	}
	return b.b.Write(p)
}
