package node

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// runState names the entries of a Git directory that differ between runs, so a cache entry cannot have them as files.
var runState = []string{"HEAD", "config", "index", "logs", "packed-refs", "refs", "reftable", "shallow"}

// repositoryState is what [runState] means in one repository.
type repositoryState struct {
	digest string              // of the refs and the index
	config map[string][]string // values by key
}

// configChange is a setting that a setup has changed, as Husky does with core.hooksPath. It has bytes so
// that it survives JSON.
type configChange struct {
	GitDir, Key []byte
	Values      [][]byte // none: it was removed
}

// repositories returns the repositories of the checkout and its submodules, by the directory of their work tree.
func (n *Node) repositories() (map[string]gitDir, error) {
	b, err := n.loadBaseline()
	if err != nil {
		return nil, err
	}
	all := n.clonedTrees(b)
	all[n.dirs.checkout()], _ = n.gitDirOf(n.dirs.checkout())
	return all, nil
}

// historyDigest identifies the checkout's refs, and so all that git can tell a script about its commit.
func (n *Node) historyDigest(ctx context.Context) (string, error) {
	g, _ := n.gitDirOf(n.dirs.checkout())
	return g.refsDigest(ctx)
}

func (g gitDir) refsDigest(ctx context.Context) (string, error) {
	refs, err := g.refs(ctx)
	branch, commit := g.head(ctx, refs)
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", branch, commit, refs, g.shallowCommits()))), err
}

// state reads the repository whose work tree is dir.
func (g gitDir) state(ctx context.Context, dir string) (s repositoryState, err error) {
	if s.digest, err = g.refsDigest(ctx); err != nil {
		return s, err
	}
	index := sha256.New()
	if err := g.node.git(dir).stream(ctx, nil, index, "ls-files", "--stage", "-v", "-z"); err != nil {
		return s, err
	}
	s.digest, s.config = fmt.Sprintf("%s %x", s.digest, index.Sum(nil)), map[string][]string{}
	listing, err := g.node.git("/").output(ctx, "config", "--file", filepath.Join(g.path, "config"), "--list", "-z")
	for _, setting := range splitNUL(listing) {
		key, value, ok := strings.Cut(setting, "\n")
		if !ok {
			value = "true"
		}
		s.config[key] = append(s.config[key], value)
	}
	return s, err
}

func configChanges(g gitDir, before, after map[string][]string) (changes []configChange) {
	for _, key := range distinct(slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after))) {
		if slices.Equal(before[key], after[key]) {
			continue
		}
		c := configChange{GitDir: []byte(g.path), Key: []byte(key)}
		for _, value := range after[key] {
			c.Values = append(c.Values, []byte(value))
		}
		changes = append(changes, c)
	}
	return changes
}

func (n *Node) applyConfig(ctx context.Context, c configChange) error {
	config := func(action string, value ...string) error {
		return n.git("/").run(ctx, append([]string{"config", "--file", filepath.Join(string(c.GitDir), "config"), action, "--", string(c.Key)}, value...)...)
	}
	if len(c.Values) == 0 {
		if err := config("--unset-all"); !exitedWith(err, 5) { // 5: it is not set
			return err
		}
	}
	action := "--replace-all"
	for _, value := range c.Values {
		if err := config(action, string(value)); err != nil {
			return err
		}
		action = "--add"
	}
	return nil
}
