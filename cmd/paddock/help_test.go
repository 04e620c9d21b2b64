package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// every returns all commands that a user sees, a parent before its own.
func every(c *cobra.Command) []*cobra.Command {
	list := []*cobra.Command{c}
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			list = append(list, every(sub)...)
		}
	}
	return list
}

func tree() *cobra.Command {
	root := newRoot(&cli.App{Version: version})
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	return root
}

// help is what `paddock words... --help` prints.
func help(t *testing.T, c *cobra.Command) string {
	t.Helper()
	var out, errs bytes.Buffer
	words := append(strings.Fields(c.CommandPath())[1:], "--help")
	if code := run(context.Background(), words, strings.NewReader(""), &out, &errs); code != 0 || errs.Len() > 0 {
		t.Errorf("%v: exit status %d, %s", words, code, errs.String())
	}
	return out.String()
}

func TestEveryCommandExplainsItself(t *testing.T) {
	for _, c := range every(tree()) {
		path, text := c.CommandPath(), help(t, c)
		if !strings.Contains(text, "Usage:\n  "+path) && !strings.Contains(text, "Usage:\n  paddock [command]") {
			t.Errorf("%s: no usage in\n%s", path, text)
		}
		if c.Short == "" || strings.HasSuffix(c.Short, ".") || !strings.Contains(text, strings.TrimSpace(cmp.Or(c.Long, c.Short))) {
			t.Errorf("%s: %q says too little, or ends with a dot", path, c.Short)
		}
	}
}

var (
	repeatedHelp = regexp.MustCompile(`(?m)\nGlobal Flags:\n(?:.+\n)+|^ +-h, --help .*\n|\nUse ".*" for more information.*\n`)
	emptyFlags   = regexp.MustCompile(`\nFlags:\n$`)
)

// referenceEntry returns a command's help without the text that its parents' entries have.
func referenceEntry(t *testing.T, c *cobra.Command) string {
	text := help(t, c)
	if c.HasParent() {
		text = emptyFlags.ReplaceAllString(repeatedHelp.ReplaceAllString(text, ""), "")
	}
	var inherited []string
	c.InheritedFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && c.Root().PersistentFlags().Lookup(f.Name) == nil {
			inherited = append(inherited, "--"+f.Name)
		}
	})
	if inherited != nil {
		text += "\nInherited: " + strings.Join(inherited, ", ") + "\n"
	}
	return fmt.Sprintf("\n## %s\n\n```text\n%s```\n", c.CommandPath(), text)
}

// TestReference compares docs/cli.md with the commands' help.
func TestReference(t *testing.T) {
	const path = "../../docs/cli.md"
	var b bytes.Buffer
	b.WriteString("# The command line\n\nGenerated from the code; do not edit. `UPDATE=1 go test ./cmd/paddock -run TestReference` regenerates it.\n\n" +
		"Data goes to standard output; progress and errors go to standard error. An error has a code, whose class sets the exit\n" +
		"status: see [faults.md](faults.md). `sandbox exec` exits with the status of its command.\n\n" +
		"Each flag is listed once. The flags of [`paddock`](#paddock) apply to every command, and inherited flags are described at the parent command.\n")
	for _, c := range every(tree()) {
		if strings.Contains(c.CommandPath(), " completion ") || c.Name() == "help" {
			continue // of the library
		}
		b.WriteString(referenceEntry(t, c))
	}
	if n := strings.Count(b.String(), "--as-tenant string"); n != 1 {
		t.Errorf("a global flag is listed %d times", n)
	}
	if os.Getenv("UPDATE") != "" {
		check(t, os.WriteFile(path, b.Bytes(), 0o644))
	}
	now, err := os.ReadFile(path)
	check(t, err)
	if !bytes.Equal(now, b.Bytes()) {
		t.Errorf("%s does not show the commands as they are: run UPDATE=1 go test ./cmd/paddock", path)
	}
}

// commonCommands must have an example.
var commonCommands = []string{
	"", "up", "mcp", "doctor", "config show", "audit", "schedule", "sim", "ctl", "certs issue", "image build", "image inspect",
	"whoami", "version", "webhook test", "sandbox run", "sandbox shell", "sandbox url",
	"sandbox create", "sandbox list", "sandbox info", "sandbox exec", "sandbox cp", "sandbox port-forward", "sandbox logs", "sandbox delete",
	"sandbox pause", "sandbox resume", "sandbox timeout", "sandbox update", "sandbox snapshot", "sandbox rollback", "sandbox clone", "sandbox commit",
	"run", "run list", "run info", "run logs", "run send", "run wait", "run end", "run cancel", "run diff", "run fetch", "run shell",
	"agent add", "model add", "credential add",
	"snapshot list", "snapshot delete", "tpl create-from-image", "tpl list", "tpl info", "tpl logs", "tpl status", "tpl watch", "tpl cancel", "tpl delete",
	"host list", "host info", "host cordon", "host uncordon", "host drain", "host label", "host quota", "host remove",
}

func TestCommonCommandsHaveExamples(t *testing.T) {
	for _, path := range commonCommands {
		c, rest, err := tree().Find(strings.Fields(path))
		if err != nil || len(rest) > 0 || !strings.Contains(c.Example, c.CommandPath()) {
			t.Errorf("paddock %s has no example of itself: %v", path, err)
		}
	}
}

var (
	// invocation matches the arguments of paddock in a shell line, up to an unquoted operator.
	invocation = regexp.MustCompile(`(?:^|[ (])paddock((?: +(?:'[^']*'|[^ '|;&<>()#]+))+)`)
	shellWord  = regexp.MustCompile(`'[^']*'|[^ ]+`)
)

// checkExample parses each paddock invocation in a shell line without running it.
func checkExample(line string) error {
	matches := invocation.FindAllStringSubmatch(line, -1)
	if matches == nil {
		return errors.New("the line does not run paddock")
	}
	for _, m := range matches {
		args := shellWord.FindAllString(m[1], -1)
		for i := range args {
			args[i] = strings.Trim(args[i], "'")
		}
		c, args, err := tree().Find(args)
		if err == nil {
			err = c.ParseFlags(args)
		}
		if err == nil {
			err = c.ValidateArgs(c.Flags().Args())
		}
		if err != nil {
			return err
		}
		// A command that only groups others accepts any arguments, to suggest a subcommand.
		if c.HasSubCommands() && c.Use == c.Name() {
			return fmt.Errorf("%s needs a subcommand", c.CommandPath())
		}
	}
	return nil
}

func TestExamplesParse(t *testing.T) {
	for _, c := range every(tree()) {
		for line := range strings.Lines(c.Example) {
			if err := checkExample(strings.TrimSpace(line)); err != nil {
				t.Errorf("%s: example %q: %v", c.CommandPath(), line, err)
			}
		}
	}
	for _, bad := range []string{
		"ls", "paddock nosuch", "paddock sandbox nosuch", "paddock sandbox list --nosuch", "paddock sandbox info",
		"id=$(paddock sandbox create a b)", "paddock sandbox create a --count many", "paddock host list | paddock sim extra",
	} {
		if checkExample(bad) == nil {
			t.Errorf("%q passes as an example", bad)
		}
	}
}

func TestRunsGuideParses(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guides/runs.md")
	check(t, err)
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(guide), -1)
	if len(blocks) == 0 {
		t.Fatal("the guide has no commands")
	}
	for _, block := range blocks {
		for line := range strings.Lines(strings.ReplaceAll(block[1], `"`, "'")) {
			if err := checkExample(strings.TrimSpace(line)); err != nil {
				t.Errorf("%q: %v", line, err)
			}
		}
	}
}

func TestRootHelpGroupsCommands(t *testing.T) {
	root := tree()
	for _, c := range root.Commands() {
		if c.GroupID == "" && c.Name() != "help" && c.Name() != "completion" {
			t.Errorf("%s is in no group", c.CommandPath())
		}
	}
	if text := help(t, root); !strings.Contains(text, "Work with sandboxes:\n  sandbox ") {
		t.Errorf("the root help does not start with the sandbox group:\n%s", text)
	}
}
