package node

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

const maxCheckoutWarnings = 20

// assembly builds a checkout from its repository, submodules and LFS files.
type assembly struct {
	node      *Node
	execution string
	record    checkoutRecord
	dir       string
	files     userTree            // of dir
	manifest  *gitsource.Manifest // nil for a URL or a bundle
	gitDirs   []string            // of the submodules so far
}

// member is one repository of a checkout. Its paths are relative to the checkout.
type member struct {
	gitsource.Repository
	gitDir string
	url    string // of its origin
	route  string // at which the gateway serves it
	parent *member
}

func (m *member) depth() int {
	if m.parent == nil {
		return 0
	}
	return m.parent.depth() + 1
}

// foreign reports whether m, or a submodule that contains it, is on another host than the Project.
func (m *member) foreign() bool {
	host := func(address string) string {
		name, _, _ := strings.Cut(strings.TrimPrefix(gitsource.HTTPS(address), "https://"), "/")
		return strings.ToLower(strings.TrimSuffix(name, ":443"))
	}
	return m.parent != nil && (m.parent.foreign() || host(m.url) != host(m.parent.url))
}

func (a *assembly) top() *member {
	return &member{gitDir: ".git", url: a.record.Repository, route: nodelink.GatewayGit + a.execution}
}

func (a *assembly) git(m *member) git { return a.node.git(filepath.Join(a.dir, m.Path)) }

func (a *assembly) warnf(format string, args ...any) {
	text := failure(fault.CloneFailed, format, args...).Message
	if len(a.record.Warnings) >= maxCheckoutWarnings {
		text = "More submodules or LFS files are missing."
	}
	if !slices.Contains(a.record.Warnings, text) {
		a.record.Warnings = append(a.record.Warnings, text)
		a.node.log.Warn("the checkout is incomplete", "reason", text)
	}
}

// reasonOf describes a failure for a warning.
func reasonOf(err error) string {
	if coded, ok := errors.AsType[*nodelink.Error](err); ok {
		return coded.Message + " (" + coded.Code + ")"
	}
	return err.Error()
}

// build creates the checkout in a.dir and completes a.record.
func (a *assembly) build(ctx context.Context) (err error) {
	n, in, top := a.node, a.record.Clone, a.top()
	if _, err := lookPath("git", n.user.environ); err != nil {
		return errGitMissing
	}
	if in.Bundle {
		if err := a.readManifest(ctx); err != nil {
			return sourceError{err}
		}
	}
	if a.manifest != nil {
		a.record.ID = a.manifest.Keys[0]
		if top.Repository, err = selectRef(a.manifest.Repositories[0], in); err == nil {
			err = a.unpack(ctx, a.dir, 0, &top.Repository)
		}
	} else {
		err = n.withSource(ctx, a.execution, in.Bundle, func(source string) (err error) {
			if top.Head, err = n.cloneInto(ctx, a.dir, source, in, "--no-single-branch"); isDiskFull(err) {
				a.warnf("Only one branch was cloned, because the sandbox's disk is too small for all. Pass a larger --disk.")
				top.Head, err = n.cloneInto(ctx, a.dir, source, in, "--single-branch")
			}
			return err
		})
	}
	if err != nil {
		return err
	}
	if a.files, err = openUserTree(a.dir, n.user); err != nil {
		return err
	}
	defer a.files.Close()
	a.record.Commit = top.Head
	return a.populate(ctx, top)
}

// populate configures a repository that has its objects, and writes its files and submodules.
func (a *assembly) populate(ctx context.Context, m *member) error {
	g := a.git(m)
	if err := a.configure(ctx, m); err != nil {
		return err
	}
	tree, err := gitsource.ScanTree(g.bound(ctx), m.Head)
	if err != nil {
		return err
	}
	if err := a.downloadLFS(ctx, m, tree); err != nil {
		return err
	}
	if err := g.run(ctx, "reset", "--quiet", "--hard"); err != nil {
		return err
	}
	for _, s := range tree.Submodules {
		if err := a.addSubmodule(ctx, m, s); err != nil {
			return err
		}
	}
	return nil
}

// addSubmodule checks out a submodule. One that its server or the upload lacks stays an empty directory, with a warning.
func (a *assembly) addSubmodule(ctx context.Context, parent *member, s gitsource.Submodule) error {
	m := &member{gitDir: path.Join(parent.gitDir, "modules", s.Name), route: a.top().route, parent: parent}
	m.Path = path.Join(parent.Path, s.Path)
	if s.Skipped && (a.manifest == nil || a.manifest.Find(m.Path) < 0) {
		return nil
	}
	err := a.checkSubmodule(m, s)
	if err == nil {
		a.gitDirs = append(a.gitDirs, m.gitDir)
		if err = a.fetchSubmodule(ctx, m, s); err == nil {
			err = a.populate(ctx, m)
		}
		if err == nil {
			return a.files.append(parent.gitDir+"/config", fmt.Sprintf("[submodule %s]\n\tactive = true\n\turl = %s\n", quoteConfig(s.Name), quoteConfig(m.url)))
		}
		if err := errors.Join(ctx.Err(), a.files.RemoveAll(m.gitDir), a.files.RemoveAll(m.Path), a.files.mkdirs(m.Path)); err != nil {
			return err
		}
	}
	if isDiskFull(err) {
		return fmt.Errorf("submodule %s: %w", m.Path, err)
	}
	a.warnf("Submodule %s is not checked out: %s.", m.Path, reasonOf(err))
	return nil
}

func (a *assembly) checkSubmodule(m *member, s gitsource.Submodule) error {
	overlaps := func(other string) bool {
		return len(other) > len(m.parent.gitDir) && (strings.HasPrefix(m.gitDir+"/", other+"/") || strings.HasPrefix(other, m.gitDir+"/"))
	}
	switch {
	case s.Name == "" || slices.ContainsFunc(a.gitDirs, overlaps):
		return errors.New(".gitmodules has no valid entry for it")
	case m.depth() > gitsource.MaxNesting || len(a.gitDirs) == gitsource.MaxSubmodules:
		return fmt.Errorf("the limit is %d submodules, %d deep", gitsource.MaxSubmodules, gitsource.MaxNesting)
	case a.record.Bundle && (a.manifest == nil || a.manifest.Find(m.Path) < 0):
		return errors.New("it was not uploaded")
	case !a.record.Bundle && s.Resolve(m.parent.url) == "":
		return errors.New("its URL names no Git server; start the run from a local clone")
	}
	for dir := m.Path; dir != "."; dir = path.Dir(dir) {
		if info, err := a.files.Lstat(dir); err != nil || !info.IsDir() {
			return errors.New("its path is not a directory")
		}
	}
	return nil
}

// fetchSubmodule creates a submodule's Git directory where git would, with HEAD at its commit.
func (a *assembly) fetchSubmodule(ctx context.Context, m *member, s gitsource.Submodule) (err error) {
	const incoming = ".git/incoming"
	dir := filepath.Join(a.dir, incoming)
	defer a.node.removeAll(dir)
	if a.manifest != nil {
		i := a.manifest.Find(m.Path)
		m.Repository = a.manifest.Repositories[i]
		m.Head, m.Branch = s.Commit, ""
		err = a.unpack(ctx, dir, i, &m.Repository)
	} else {
		m.Head, m.url = s.Commit, s.Resolve(m.parent.url)
		if m.route += "/"; m.foreign() {
			m.route += nodelink.GitAnonymous
		}
		m.route += nodelink.GitRemote + base64.RawURLEncoding.EncodeToString([]byte(m.url))
		err = a.node.withRemote(ctx, m.route, func(source string) error { return a.cloneSubmodule(ctx, dir, source, m) })
	}
	if err != nil {
		return err
	}
	toGitDir, _ := filepath.Rel(m.Path, m.gitDir) // both are below the checkout
	toWorkTree, _ := filepath.Rel(m.gitDir, m.Path)
	return cmp.Or(
		a.files.mkdirs(path.Dir(m.gitDir)),
		a.files.Rename(incoming+"/.git", m.gitDir),
		a.files.append(m.gitDir+"/config", "[core]\n\tworktree = "+quoteConfig(toWorkTree)+"\n"),
		a.files.append(m.Path+"/.git", "gitdir: "+toGitDir+"\n"),
	)
}

func (a *assembly) cloneSubmodule(ctx context.Context, dir, source string, m *member) error {
	if err := a.node.user.mkdir(dir); err != nil {
		return err
	}
	if err := a.node.git("/").run(ctx, "clone", "--quiet", "--no-checkout", "--", source, dir); err != nil {
		return err
	}
	g := a.node.git(dir)
	if found, _ := g.commit(ctx, m.Head); found == "" { // it may be on no branch
		if err := g.run(ctx, "fetch", "--quiet", "--no-recurse-submodules", "origin", m.Head); err != nil {
			return fmt.Errorf("fetch commit %.12s from %s: %w", m.Head, m.url, err)
		}
	}
	return g.run(ctx, "update-ref", "--no-deref", "HEAD", m.Head)
}

// userTree writes files for the user, in a directory whose links the user or a repository chose.
type userTree struct {
	*os.Root
	owner user
}

func openUserTree(dir string, owner user) (userTree, error) {
	root, err := os.OpenRoot(dir)
	return userTree{root, owner}, err
}

func (t userTree) mkdirs(dir string) error {
	if _, err := t.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == "." {
		return err
	}
	return cmp.Or(t.mkdirs(path.Dir(dir)), t.Mkdir(dir, 0o755), t.Lchown(dir, int(t.owner.uid), int(t.owner.gid)))
}

// open opens a file for writing, and creates it and its directory if necessary.
func (t userTree) open(name string, flag int) (*os.File, error) {
	if err := t.mkdirs(path.Dir(name)); err != nil {
		return nil, err
	}
	f, err := t.OpenFile(name, os.O_WRONLY|os.O_CREATE|flag, 0o644)
	if err != nil {
		return nil, err
	}
	if err := f.Chown(int(t.owner.uid), int(t.owner.gid)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (t userTree) append(name, text string) error {
	f, err := t.open(name, os.O_APPEND)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
