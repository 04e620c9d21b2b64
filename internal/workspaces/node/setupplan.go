package node

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

const (
	setupScript = ".paddock/setup.sh"
	maxScript   = 120 << 10 // it may become one argument
	// setupFormat is a part of every cache key. Change it with the format of an entry.
	setupFormat = 2
)

const lockName = `[^/]*[.-]lock(b|ed|file|\.(json|ya?ml|toml|txt|hcl))?`

var lockFile = lazyregexp.New(`(?i)(^|/)` + lockName + `$`)

// dependencyFile matches the paths of lock files, manifests and package managers' settings.
var dependencyFile = lazyregexp.New(`(?i)(^|/)(` +
	`\.paddock/.*|\.gitattributes|` + lockName + `|` +
	`package\.json|npm-shrinkwrap\.json|pnpm-workspace\.yaml|deno\.jsonc?|bunfig\.toml|\.npmrc|\.nvmrc|\.yarnrc(\.yml)?|patches/[^/]*\.patch|` +
	`pyproject\.toml|setup\.(py|cfg)|Pipfile|(uv|pixi|pylock[^/]*)\.toml|[^/]*(requirements|constraints).*\.(txt|in)|environment[^/]*\.ya?ml|` +
	`go\.(mod|sum|work|work\.sum)|Cargo\.toml|rust-toolchain(\.toml)?|Gemfile|[^/]*\.gemspec|composer\.json|mix\.exs|pubspec\.yaml|` +
	`pom\.xml|[^/]*\.gradle(\.kts)?|gradle[^/]*\.properties|libs\.versions\.toml|[^/]*\.sbt|[^/]*\.[cf]sproj|Directory\.Packages\.props|` +
	`Package\.(swift|resolved)|vcpkg\.json|conanfile\.(txt|py)|[^/]*\.cabal|cabal\.project[^/]*|stack\.yaml|(Project|Manifest)\.toml|MODULE\.bazel|` +
	`\.tool-versions|\.?mise\.toml|\.[a-z]+-version|\.pre-commit-config\.yaml)$`)

// script is a command of the user or a script of the repository. Without argv, there is none.
type script struct {
	title string
	text  string
	argv  []string
}

// setupPlan is the setup of the commit that is checked out.
type setupPlan struct {
	script
	inputs string            // digest of the inputs that are known before it runs
	tree   map[string]string // the commit's paths, each with "MODE TYPE ID"
}

// shell returns the template's bash, or else its sh.
func (n *Node) shell() string {
	path, _ := lookPath("bash", n.user.environ) // it need not have one
	return cmp.Or(path, "/bin/sh")
}

// commandScript returns a shell command as a script that calls itself name.
func (n *Node) commandScript(name, command string) script {
	s := script{title: command, text: command, argv: []string{n.shell(), "-e", "-c", command, name}}
	if first, _, more := strings.Cut(command, "\n"); more && strings.HasPrefix(first, "# ") { // a script's heading
		s.title = first[len("# "):]
	}
	return s
}

func (n *Node) hasFile(name string) bool {
	_, err := os.Lstat(filepath.Join(n.dirs.checkout(), name))
	return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR)
}

// findScript returns the command, or else the repository's script at file, if it exists.
func (n *Node) findScript(command, file string) (s script, err error) {
	if command != "" {
		return n.commandScript(strings.TrimSuffix(path.Base(file), ".sh"), command), nil
	}
	if s.title = file; !n.hasFile(file) {
		return s, nil
	}
	if s.text, err = readUserFile(n.dirs.checkout(), file, maxScript); err == nil {
		s.argv, err = scriptCommand(file, s.text, n.shell())
	}
	if strings.ContainsRune(s.text, 0) { // UTF-16; the text of other scripts is a part of stored cache keys
		s.text = textfile.Decode(s.text)
	}
	return s, err
}

// planSetup returns the plan for a command or else for the repository's script. Without either, it
// has no argv. commit must have the files of the work tree.
func (n *Node) planSetup(ctx context.Context, command, commit string) (p setupPlan, err error) {
	if p.script, err = n.findScript(command, setupScript); err != nil || p.argv == nil {
		return p, err
	}
	listing, err := n.git(n.dirs.checkout()).output(ctx, "ls-tree", "-r", "-t", "-z", commit)
	if err != nil {
		return p, err
	}
	p.tree = map[string]string{}
	for line := range strings.SplitSeq(listing, "\x00") {
		if entry, name, ok := strings.Cut(line, "\t"); ok {
			p.tree[name] = entry
		}
	}
	repository, err := n.repositoryID()
	p.inputs = setupInputs(repository, p.text, p.tree, func(name string) string {
		text, _ := readUserFile(n.dirs.checkout(), name, maxScript) // an unreadable script refers to no files
		return text
	})
	return p, err
}

// scriptCommand returns the command line for the repository's script, which need not be executable.
func scriptCommand(file, text, shell string) ([]string, error) {
	plain := strings.ReplaceAll(textfile.Decode(text), "\r\n", "\n")
	if strings.ContainsRune(plain, 0) || len(plain) > maxScript {
		return nil, errors.New(file + " contains NUL bytes or is too long; save it as UTF-8")
	}
	if !strings.Contains(plain, "\n") {
		plain = strings.ReplaceAll(plain, "\r", "\n")
	}
	argv := []string{shell, "-e"}
	first, _, _ := strings.Cut(plain, "\n")
	if interpreter, ok := strings.CutPrefix(first, "#!"); ok && strings.TrimSpace(interpreter) != "" {
		argv = strings.Fields(interpreter)
	}
	if plain != text { // shells take a byte order mark or a carriage return for a part of a word
		// The copy is beside the script, which may find the checkout from its own path.
		const runCopy = `printf %s "$1" >"$0" || exit; shift; "$@" "$0"; status=$?; rm -f "$0"; exit $status`
		return append([]string{"/bin/sh", "-c", runCopy, file + ".lf", plain}, argv...), nil
	}
	return append(argv, file), nil
}

func isTree(entry string) bool { return strings.Contains(entry, " tree ") }

// setupInputs returns a digest of a script, the files that it names, the dependency files and the
// commits of submodules. It follows names through shell scripts, which read returns.
func setupInputs(repository, script string, tree map[string]string, read func(name string) string) string {
	inputs := map[string]string{}
	var follow func(dir, text string)
	follow = func(dir, text string) {
		for _, name := range namedFiles(dir, text, tree) {
			if inputs[name] != "" {
				continue
			}
			if inputs[name] = tree[name]; strings.HasSuffix(name, ".sh") || strings.HasPrefix(tree[name], "100755") {
				follow(path.Dir(name), read(name))
			}
		}
	}
	follow(path.Dir(setupScript), script)
	for name, entry := range tree {
		if strings.Contains(entry, " commit ") || !isTree(entry) && name != nodelink.StartScript && dependencyFile.MatchString(name) {
			inputs[name] = entry
		}
	}
	sum := sha256.New()
	fmt.Fprintf(sum, "%d %s %q %q\n", setupFormat, runtime.GOARCH, repository, script)
	for _, name := range slices.Sorted(maps.Keys(inputs)) {
		fmt.Fprintf(sum, "%q %s\n", name, inputs[name])
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// scriptWords returns the words of a script, as the paths that they may stand for.
func scriptWords(script string) []string {
	words := strings.FieldsFunc(script, func(r rune) bool { return strings.ContainsRune(" \t\r\n,:;&|<>()=\"'`", r) })
	for i, word := range words {
		if word == "make" {
			words[i] = "Makefile"
		} else if _, rest, ok := strings.Cut(word, "/"); ok && word[0] == '$' { // such as $ROOT/bootstrap.sh
			words[i] = rest
		}
	}
	return words
}

// namedFiles returns the files that the words of a script in dir may refer to: from the top, from
// dir, or from a directory that it names. Patterns are expanded, except a bare *.
func namedFiles(dir, script string, tree map[string]string) (files []string) {
	words, dirs := map[string]bool{}, []string{".", dir}
	for _, word := range scriptWords(script) {
		words[strings.TrimRight(word, ".")] = true
		for _, from := range dirs {
			if name := path.Join(from, word); isTree(tree[name]) && !slices.Contains(dirs, name) {
				dirs = append(dirs, name)
			}
		}
	}
	for word := range words {
		for _, from := range dirs {
			name := path.Join(from, word)
			if files = append(files, name); !strings.Contains(word, "*") || strings.Trim(word, "*./") == "" {
				continue
			}
			for other := range tree {
				if ok, _ := path.Match(name, other); ok { // a malformed pattern matches nothing
					files = append(files, other)
				}
			}
		}
	}
	return slices.DeleteFunc(files, func(name string) bool { return tree[name] == "" || isTree(tree[name]) })
}
