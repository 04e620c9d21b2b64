package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// Hint says what to use in place of commands or flags that people know from Docker.
type Hint struct {
	Commands string // below `paddock`, separated by commas
	Words    string // their unknown subcommands or flags, separated by spaces
	Text     string
}

const (
	atTopOrSandbox = ",sandbox"
	creating       = "sandbox create,sandbox run"
)

// DockerHints are the remedies for those of Docker's spellings that Paddock lacks.
var DockerHints = []Hint{
	{atTopOrSandbox, "stop", "`paddock sandbox pause` keeps a sandbox's files and processes, and `paddock sandbox delete` ends it"},
	{atTopOrSandbox, "start unpause", "use `paddock sandbox resume`"},
	{atTopOrSandbox, "restart", "use `paddock sandbox pause`, and then `paddock sandbox resume --files-only`"},
	{atTopOrSandbox, "attach", "`paddock sandbox shell` opens a shell, and `paddock sandbox logs --follow` shows the start command's output"},
	{atTopOrSandbox, "port", "use `paddock sandbox url` or `paddock sandbox port-forward`"},
	{"", "container containers sandboxes", "use `paddock sandbox`"},
	{"", "template templates", "use `paddock tpl`"},
	{"", "images", "use `paddock tpl list`"},
	{"", "build", "use `paddock tpl build`"},
	{"", "pull import load", "use `paddock tpl create-from-image`, or `paddock sandbox run --image`"},
	{"", "rmi", "use `paddock tpl delete`"},
	{"", "tag", "use `paddock tpl alias`"},
	{"", "push save", "use `paddock tpl export`"},
	{"image", "ls list rm pull", "sandboxes start from templates: see `paddock tpl`"},

	{creating, "-p --publish -P --publish-all --expose", "use --port, and then `paddock sandbox url` or `paddock sandbox port-forward`"},
	{creating, "-m", "use --memory"},
	{creating, "--cpus", "use --cpu"},
	{creating, "--network --net", "a sandbox has no network access without --allow-out or --allow-internet-access"},
	{creating, "--privileged", "add single capabilities with --cap-add"},
	{creating, "--entrypoint", "the start command is the template's: `paddock tpl create-from-image --cmd` sets it"},
	{"sandbox create", "-i -t --interactive --tty --rm -w --workdir -u --user", "`paddock sandbox run` creates a sandbox, runs a command in it and deletes it"},
	{"sandbox create", "-d --detach", "omit it: a sandbox always runs in the background"},
	{"sandbox run", "-d --detach", "use `paddock sandbox create`, and then `paddock sandbox exec --detach`"},
	{"sandbox run,sandbox exec", "--interactive", "use -i"},
	{"sandbox shell", "-i -t --interactive --tty", "omit it: a shell gets your input and your terminal"},
	{"sandbox logs", "-n", "use --tail"},
	{"sandbox logs", "--since --until -t --timestamps", "a sandbox's output has no times: use --tail, or `paddock events --since` for the changes of its state"},
	{"sandbox list", "-f --filter", "filter with --label, --state or --template"},
	{"sandbox list,sandbox info,sandbox metrics,tpl list,tpl info,volume list,volume info,events,version", "--format", "use -o json or -o yaml"},
	{"sandbox info", "-f", "use -o json or -o yaml"},
	{"events", "--filter", "filter with --type, or with an ID"},
	{"run", "--rm -t --tty -p -w --name --image", RunHint},
	{"run", "-e --env --env-file", "an agent gets the variables that its setup or start command writes to $PADDOCK_ENV, and secrets through --inject; " + RunHint},
}

// RunHint is for those who expect `paddock run` to be like `docker run`.
const RunHint = "to run a command instead of an agent, use `paddock sandbox run`"

func dockerHint(c *cobra.Command, word string) string {
	_, path, _ := strings.Cut(c.CommandPath(), " ")
	for _, h := range DockerHints {
		if slices.Contains(strings.Split(h.Commands, ","), path) && slices.Contains(strings.Fields(h.Words), word) {
			return h.Text
		}
	}
	return ""
}

// commandHint says what to use in place of an unknown subcommand of c. Docker has the commands of
// `paddock sandbox` at the top level.
func commandHint(c *cobra.Command, word string) string {
	name := word
	if word == "inspect" {
		name = "info"
	}
	if sub := subcommand(cmp.Or(subcommand(c, "sandbox"), c), name); sub != nil {
		return "use `" + sub.CommandPath() + "`"
	}
	return dockerHint(c, word)
}
