package node

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// maxSearched bounds the files that are searched for the name of a new path.
const maxSearched = 500

// sources is what a setup's result depends on in its commit. Paths are quoted.
type sources struct {
	// Tree has all paths of the commit: with their entry of [setupPlan.tree] if the content counts, and else with their mode.
	Tree map[string]string
	// Opened has the directories that the setup listed, and the files that it read with their modification times.
	Opened map[string]int64
	// History is the [Node.historyDigest], if the setup read Git's refs, objects or index.
	History string `json:",omitempty"`
}

// prose matches the files that no tool looks for on its own.
var prose = lazyregexp.New(`(?i)\.(md|rst|txt|adoc)$`)

func modeOf(entry string) string {
	mode, _, _ := strings.Cut(entry, " ")
	return mode
}

// newSources describes the part of tree that a setup has used, in the checkout at dir.
func newSources(dir string, tree map[string]string, opened func(name string) bool) sources {
	s := sources{Tree: make(map[string]string, len(tree)), Opened: map[string]int64{}}
	if opened(".") {
		s.Opened[strconv.Quote(".")] = 0
	}
	for name, entry := range tree {
		quoted, used := strconv.Quote(name), opened(name)
		// Following a link opens only its target, and tar does not open an empty file.
		empty := strings.HasSuffix(entry, " "+emptyBlobs["sha1"]) || strings.HasSuffix(entry, " "+emptyBlobs["sha256"])
		if s.Tree[quoted] = modeOf(entry); used && !isTree(entry) || modeOf(entry) == "120000" || empty && opened(path.Dir(name)) {
			s.Tree[quoted] = entry
		}
		if !used {
			continue
		}
		s.Opened[quoted] = 0
		if info, err := os.Lstat(filepath.Join(dir, name)); err == nil && info.Mode().IsRegular() {
			s.Opened[quoted] = info.ModTime().UnixNano()
		}
	}
	return s
}

// fit reports whether the setup would read the same in another commit. The kernel does not report
// a test for a file's existence, so a path that has come or gone also counts if the script or a file
// that it read names the path, or if the setup has opened anything in or below the path's directory.
func (s sources) fit(p setupPlan, read func(name string) (string, error)) bool {
	var differ []string
	for quoted, was := range s.Tree {
		name, err := strconv.Unquote(quoted)
		switch now := p.tree[name]; {
		case err != nil || was != modeOf(was) && was != now:
			return false
		case modeOf(was) != modeOf(now):
			differ = append(differ, name)
		}
	}
	for name := range p.tree {
		if s.Tree[strconv.Quote(name)] == "" {
			differ = append(differ, name)
		}
	}
	if len(differ) == 0 {
		return true
	}
	visited, files := map[string]bool{".": true}, []string{}
	for quoted := range s.Opened {
		name, _ := strconv.Unquote(quoted) // as in Tree
		if name != "." && !isTree(p.tree[name]) && !lockFile.MatchString(name) {
			files = append(files, name)
		}
		for dir := path.Dir(name); !visited[dir]; dir = path.Dir(dir) {
			visited[dir] = true
		}
	}
	names := map[string]bool{}
	for _, name := range differ {
		dir := path.Dir(name)
		if dir != "." && (!isTree(p.tree[dir]) || s.Tree[strconv.Quote(dir)] != modeOf(p.tree[dir])) {
			continue // the directory itself differs
		}
		if _, listed := s.Opened[strconv.Quote(dir)]; listed || visited[dir] && !prose.MatchString(name) {
			return false
		}
		names[path.Base(name)] = true
	}
	mentions := func(text string) bool {
		for name := range names {
			if strings.Contains(text, name) {
				return true
			}
		}
		return false
	}
	if max(len(files), len(names)) > maxSearched || mentions(p.text) {
		return false
	}
	for _, name := range files {
		if text, _ := read(name); mentions(text) { // a file that is too large is data
			return false
		}
	}
	return true
}

// restoreTimes gives the files that the setup read the times that they had then. Otherwise they would be
// newer than what it made from them, and build tools would start again.
func (s sources) restoreTimes(dir string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for quoted, modified := range s.Opened {
		if name, err := strconv.Unquote(quoted); err == nil && modified != 0 {
			if err := root.Chtimes(name, time.Time{}, time.Unix(0, modified)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}
