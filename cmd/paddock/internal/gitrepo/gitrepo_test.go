package gitrepo

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/tier"
)

func init() { tier.IntegrationPackage() }

func TestMain(m *testing.M) {
	for name, value := range map[string]string{
		"GIT_CONFIG_GLOBAL": os.DevNull, "GIT_CONFIG_NOSYSTEM": "1", "GIT_CEILING_DIRECTORIES": os.TempDir(),
		"GIT_AUTHOR_NAME": "Test", "GIT_AUTHOR_EMAIL": "test@localhost", "GIT_COMMITTER_NAME": "Test", "GIT_COMMITTER_EMAIL": "test@localhost",
	} {
		if err := os.Setenv(name, value); err != nil {
			panic(err)
		}
	}
	m.Run()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, code *fault.Code, text string) {
	t.Helper()
	if !errors.Is(err, code) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %s with %q", err, code.Name, text)
	}
}

// fixture is a repository that a test manipulates with plain git.
type fixture struct {
	Repo
	t *testing.T
}

func newFixture(t *testing.T, initFlags ...string) fixture {
	f := fixture{Repo{dir: filepath.Join(t.TempDir(), `a: "repo"`)}, t}
	check(t, os.Mkdir(f.dir, 0o700))
	f.git(append([]string{"init", "--quiet", "--initial-branch=main"}, initFlags...)...)
	return f
}

func (f fixture) clone(flags ...string) fixture {
	c := fixture{Repo{dir: filepath.Join(f.t.TempDir(), "a:clone")}, f.t}
	f.git(append(append([]string{"clone", "--quiet", "--no-local"}, flags...), f.dir, c.dir)...)
	return c
}

func (f fixture) git(args ...string) string { f.t.Helper(); return f.pipe("", args...) }

func (f fixture) pipe(stdin string, args ...string) string {
	f.t.Helper()
	return strings.TrimSuffix(f.raw(stdin, args...), "\n")
}

func (f fixture) raw(stdin string, args ...string) string {
	f.t.Helper()
	cmd := exec.Command("git", args...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stdin, cmd.Stderr = f.dir, strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		f.t.Fatalf("git %q: %v: %s", args, err, &stderr)
	}
	return string(out)
}

func (f fixture) write(path, text string) {
	path = filepath.Join(f.dir, path)
	check(f.t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(f.t, os.WriteFile(path, []byte(text), 0o700))
}

func (f fixture) commitFile(path, text string) string {
	f.write(path, text)
	f.git("add", "--all")
	f.git("commit", "--quiet", "--message", path)
	return f.git("rev-parse", "HEAD")
}

func (f fixture) has(object string) bool {
	return exec.Command("git", "-C", f.dir, "cat-file", "-e", object).Run() == nil
}

func section(data string) *io.SectionReader {
	return io.NewSectionReader(strings.NewReader(data), 0, int64(len(data)))
}

// revision bundles the commits from base to HEAD.
func (f fixture) revision(base string) Revision {
	f.t.Helper()
	rev, err := NewRevision(base, f.git("rev-parse", "HEAD"), section(f.raw("", "bundle", "create", "-", "HEAD", "^"+base)))
	check(f.t, err)
	return rev
}

// quarantine fetches the base of rev from origin and unpacks rev.
func (f fixture) quarantine(rev Revision) (*Quarantine, error) {
	if err := f.FetchBase(f.t.Context(), rev, Remote{Name: "origin", Branch: "main"}); err != nil {
		return nil, err
	}
	return f.Quarantine(f.t.Context(), rev, f.t.TempDir())
}

func (f fixture) accept(rev Revision) {
	f.t.Helper()
	q, err := f.quarantine(rev)
	check(f.t, err)
	check(f.t, q.Accept(f.t.Context()))
}
