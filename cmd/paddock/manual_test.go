package main

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// otherFlags has the flags of other programs that a page names without their program.
var otherFlags = map[string]string{
	"docs/faults.md":                    "--network",
	"docs/guides/container.md":          "--env --network --privileged --publish --stop-timeout --tmpfs --volume",
	"docs/guides/evaluation-results.md": "--ek",
	"docs/guides/evaluations.md":        "--env --agent-setup-timeout-multiplier --agent-timeout-multiplier --environment-build-timeout-multiplier --verifier-timeout-multiplier",
	"docs/guides/inspect.md":            "--model --sandbox --solver",
	"docs/guides/kubernetes.md":         "--set",
	"docs/interoperability.md":          "--containerport",
	"docs/reference/agents.md":          "--token",
	"docs/reference/docker-api.md":      "--cpu-period --cpu-quota --cpus --dns-option --dns-search --entrypoint --expose --gpus --init --network --platform --security-opt --stop-signal --stop-timeout --ulimit --cap-add --cap-drop --dns --force --label --name --read-only --rm --shm-size --add-host --change --health-cmd --hostname --pids-limit --ssh --tmpfs",
	"docs/reference/dockerfiles.md":     "--checksum --chmod --chown --device --exclude --from --keep-git-dir --link --mount --network --parents --platform --security --unpack",
	"docs/reference/e2b.md":             "--mount",
	"docs/reference/evaluations.md":     "--no-sandbox-cleanup --sandbox",
	"docs/reference/gpus.md":            "--ek --gpus",
	"docs/reference/packages.md":        "--network --privileged --stop-timeout",
	"docs/reference/recordings.md":      "--ek",
	"docs/troubleshooting.md":           "--privileged --tmpfs",
}

// alsoPrograms are the commands that share their name with a program, whose short flags the manual uses.
var alsoPrograms = []string{"bash", "env", "install", "ssh"}

var (
	codeBlock = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```")
	codeSpan  = regexp.MustCompile("`([^`]+)`")
	// shellToken matches an operator, a comment, or a word with its quoted parts.
	shellToken = regexp.MustCompile(`(?:\w*=)?"?\$\(|\)"?|[\n|;&(\x60]|#.*|(?:'[^'\n]*'|"(?:[^"$\n]|\$[^(\n])*"|[^\s|;&()'"\x60])+`)
	flagWord   = regexp.MustCompile(`^\[?(--[a-z][a-z0-9-]*|-[a-zA-Z]+)(?:$|[=\],.:])`)
	shortFlag  = regexp.MustCompile(`^-[a-zA-Z]`)
	looseFlag  = regexp.MustCompile(`(?:^|[\s(|,/"'\[])(--[a-z][a-z0-9-]*)`)
	plainWord  = regexp.MustCompile(`^[a-z][\w.-]*$`)
)

// manualPage checks the flags on one page.
type manualPage struct {
	root     *cobra.Command
	named    map[*cobra.Command]bool // the commands that the page names
	loose    []string                // the flags that it names without a command
	problems []string
}

func hasFlag(c *cobra.Command, flag string) bool {
	c.InitDefaultHelpFlag()
	c.InitDefaultVersionFlag()
	for _, set := range []*pflag.FlagSet{c.Flags(), c.InheritedFlags()} {
		if name, long := strings.CutPrefix(flag, "--"); long && set.Lookup(name) != nil || !long && set.ShorthandLookup(flag[1:2]) != nil {
			return true
		}
	}
	return false
}

func subcommand(c *cobra.Command, word string) *cobra.Command {
	for _, sub := range c.Commands() {
		if sub.Name() == word || sub.HasAlias(word) {
			return sub
		}
	}
	return nil
}

// invocation checks the words after one of commands. Each flag must belong to one of those that they select.
func (p *manualPage) invocation(commands []*cobra.Command, words []string) {
	if end := slices.Index(words, "--"); end >= 0 {
		words = words[:end]
	}
	for i, word := range words {
		var deeper []*cobra.Command
		for _, c := range commands {
			if sub := subcommand(c, strings.TrimSuffix(word, ":")); sub != nil {
				deeper = append(deeper, sub)
			}
		}
		if deeper != nil {
			commands = deeper
		} else if !strings.HasPrefix(word, "-") && (i == 0 || !strings.HasPrefix(words[i-1], "-")) {
			break
		}
	}
	for _, c := range commands {
		p.named[c] = true
	}
	for _, word := range words {
		if m := flagWord.FindStringSubmatch(word); m != nil && !slices.ContainsFunc(commands, func(c *cobra.Command) bool { return hasFlag(c, m[1]) }) {
			p.problems = append(p.problems, fmt.Sprintf("%s has no flag %s", commands[0].CommandPath(), m[1]))
		}
	}
}

// shell checks the invocations of paddock in shell text, also inside quotes. Prose may omit the leading
// words of a command, or all of them.
func (p *manualPage) shell(text string, prose bool) {
	var words []string
	var outer [][]string // the commands around a substitution
	for _, token := range append(shellToken.FindAllString(strings.ReplaceAll(text, "\\\n", " "), -1), ";") {
		switch {
		case strings.HasSuffix(token, "$("):
			outer, words = append(outer, words), nil
		case token[0] == ')' && len(outer) > 0:
			p.command(words, prose)
			outer, words = outer[:len(outer)-1], append(outer[len(outer)-1], "$()")
		case strings.ContainsAny(token[:1], "\n|;&()`#"):
			p.command(words, prose)
			if words = nil; token[0] == '#' {
				p.shell(token[1:], false)
			}
		default:
			if words = append(words, token); len(token) > 2 && strings.ContainsAny(token[:1], `'"`) {
				p.shell(token[1:len(token)-1], false)
			}
		}
	}
}

func (p *manualPage) command(words []string, prose bool) {
	ours := false
	for i, word := range words {
		// After a flag or another program's subcommand, the word is a name, such as that of a Helm release.
		isProgram := i == 0 || !plainWord.MatchString(words[0]) || i+1 < len(words) && subcommand(p.root, words[i+1]) != nil
		if (word == "paddock" || strings.HasSuffix(word, "bin/paddock") || word == "./paddock") && isProgram {
			ours = true
			p.invocation([]*cobra.Command{p.root}, words[i+1:])
		}
	}
	if ours || !prose || len(words) == 0 || words[0] == "docker" { // Without "paddock", that word is Docker's own CLI.
		return
	}
	var commands []*cobra.Command
	for _, parent := range every(p.root) {
		if sub := subcommand(parent, words[0]); sub != nil {
			commands = append(commands, sub)
		}
	}
	if commands != nil {
		if slices.Contains(alsoPrograms, words[0]) {
			words = slices.DeleteFunc(words, shortFlag.MatchString)
		}
		p.invocation(commands, words[1:])
	} else if !plainWord.MatchString(words[0]) {
		p.addLoose(strings.Join(words, " "))
	}
}

func (p *manualPage) addLoose(text string) {
	for _, m := range looseFlag.FindAllStringSubmatch(text, -1) {
		p.loose = append(p.loose, m[1])
	}
}

// checkPage returns the wrong flags of a Markdown page. A flag without a command must belong to a
// command that the page names, or be one of others.
func checkPage(root *cobra.Command, text string, others []string) []string {
	p := &manualPage{root: root, named: map[*cobra.Command]bool{}}
	for _, m := range codeBlock.FindAllStringSubmatch(text, -1) {
		p.shell(m[2], false)
	}
	text = codeBlock.ReplaceAllString(text, "")
	for _, m := range codeSpan.FindAllStringSubmatch(text, -1) {
		p.shell(strings.NewReplacer("\n", " ", `\|`, "|").Replace(m[1]), true)
	}
	p.addLoose(codeSpan.ReplaceAllString(text, "code"))
	for _, flag := range p.loose {
		var owners []string
		found := slices.Contains(others, flag) || hasFlag(root, flag)
		for _, c := range every(root) {
			if hasFlag(c, flag) {
				found, owners = found || p.named[c], append(owners, c.CommandPath())
			}
		}
		if !found {
			p.problems = append(p.problems, fmt.Sprintf("no command on the page has %s: name its command, perhaps one of %q, or add it to otherFlags", flag, owners))
		}
	}
	for _, flag := range others {
		if !slices.Contains(p.loose, flag) {
			p.problems = append(p.problems, "remove "+flag+" from otherFlags")
		}
	}
	slices.Sort(p.problems)
	return slices.Compact(p.problems)
}

func TestManualNamesRealFlags(t *testing.T) {
	root, repository := tree(), os.DirFS("../..")
	pages := []string{"README.md"}
	check(t, fs.WalkDir(repository, "docs", func(name string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(name, ".md") {
			pages = append(pages, name)
		}
		return err
	}))
	for _, page := range pages {
		text, err := fs.ReadFile(repository, page)
		check(t, err)
		for _, problem := range checkPage(root, string(text), strings.Fields(otherFlags[page])) {
			t.Errorf("%s: %s", page, problem)
		}
	}
}

func TestWrongFlagsInTheManualAreFound(t *testing.T) {
	block := func(text string) string { return "```sh\n" + text + "\n```\n" }
	for page, want := range map[string]int{
		block("paddock sandbox list --nosuch"):                                      1,
		block("paddock -o json sandbox create app \\\n  --alias a -Z"):              2,
		block(`id="$(sudo bin/paddock sandbox create app --alias=a)"`):              1,
		block(`ssh a 'paddock host list --count 2' # or paddock up --nosuch`):       2,
		block(`paddock sandbox exec "$(cat id)" --nosuch`):                          1,
		"Pass `paddock sandbox\nlist --count`, `tpl list --count` or `kill --cpu`.": 3,
		"`paddock sandbox list` takes `--count N` and --nosuch.":                    2,
		"`paddock sandbox create` takes `--count N`, and `--output`.":               0,
		"Use `git switch --detach`, or `clone --count 2`.":                          0,
		block("paddock sandbox exec a -- ls --all | sort --reverse"):                0,
		block("helm install paddock ./chart --wait"):                                0,
	} {
		if got := checkPage(tree(), page, nil); len(got) != want {
			t.Errorf("%q: got %q, want %d problems", page, got, want)
		}
	}
}
