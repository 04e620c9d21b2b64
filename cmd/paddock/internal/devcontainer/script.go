package devcontainer

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/jsonc"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// maxScript is the server's limit for a setup command.
const maxScript = 16 << 10

// reserved are the variables that the run or the shell must control.
var reserved = []string{"HOME", "PADDOCK_ENV", "UID", "EUID", "PPID", "SHELLOPTS", "BASHOPTS", "BASH_VERSINFO"}

// checkoutPath matches an absolute path in the checkout.
var checkoutPath = regexp.MustCompile(`(?:` + nodelink.CheckoutDir + `|` + mountRoot + `[^/\s]+)/([\w./*@+-]+)`)

// script returns the run's setup command: the variables, and then the creation commands.
func (r *reader) script() string {
	if r.NoSetup {
		r.ignore(r.root.Get("containerEnv"))
		r.ignore(r.root.Get("remoteEnv"))
		return ""
	}
	variables := slices.Concat(r.exports("containerEnv"), r.exports("remoteEnv"))
	commands := []string{r.Setup}
	if r.Setup == "" {
		commands = r.commands()
	}
	if len(variables) == 0 && (r.Setup != "" || len(commands) == 0) {
		return r.Setup
	}
	link := quote(mountRoot + r.Name)
	lines := []string{
		"# dev container",
		`paddock_sudo=$(command -v sudo)`,
		fmt.Sprintf(`[ -e %[1]s ] || sudo sh -c 'mkdir -p %[2]s && ln -s %[3]s "$0"' %[1]s`, link, mountRoot, nodelink.CheckoutDir),
	}
	if lines = append(lines, variables...); len(variables) > 0 {
		lines = append(lines, `PATH=${paddock_sudo%/*}:$PATH`) // the file may have replaced it
	}
	script := strings.Join(append(lines, commands...), "\n")
	// The setup's cache depends on the files that it names by a relative path.
	for _, match := range checkoutPath.FindAllStringSubmatch(script, -1) {
		script += "\n# " + match[1]
	}
	if len(script) > maxScript {
		r.root.Failf("the variables and commands exceed %d KiB; move the commands to a script", maxScript>>10)
	}
	return script
}

// exports returns the lines that give a property's variables to setup and to the agent. They are
// assigned together, so that each reference sees the earlier value.
func (r *reader) exports(property string) []string {
	var assignments, values string
	for _, v := range r.root.Get(property).Members() {
		if !v.IsSet() {
			continue
		}
		if !shellName.MatchString(v.Key) || slices.Contains(reserved, v.Key) || strings.ContainsAny(r.expand(v.Scalar()), "\r\n") {
			r.ignore(v)
			continue
		}
		assignments += " " + v.Key + "=" + r.word(v)
		values += fmt.Sprintf(` "%[1]s=$%[1]s"`, v.Key)
	}
	if assignments == "" {
		return nil
	}
	return []string{"export" + assignments, `printf '%s\n'` + values + ` >>"$PADDOCK_ENV"`}
}

// commands returns the lines that run the creation commands. As in a container, they run as root
// unless the file names another user, for whom the agent's user stands in.
func (r *reader) commands() (lines []string) {
	user, _, _ := strings.Cut(r.expand(cmp.Or(r.root.Get("remoteUser").Text(), r.root.Get("containerUser").Text())), ":")
	asRoot := user == "" || user == "root" || user == "0"
	for _, property := range []string{"onCreateCommand", "updateContentCommand", "postCreateCommand"} {
		steps := []jsonc.Value{r.root.Get(property)}
		if steps[0].IsObject() {
			steps = steps[0].Members()
		}
		for _, step := range steps {
			if command := r.command(step); command != "" {
				if asRoot {
					command = "sudo -E " + command
				}
				lines = append(lines, "echo "+quote("Running "+step.Path()), command)
			}
		}
	}
	if len(lines) > 0 && r.subdir != "" {
		lines = slices.Insert(lines, 0, "cd "+quote(r.folder()))
	}
	if len(lines) > 0 && asRoot { // only root's files, because the cache holds every file that changes; BusyBox has no --from
		lines = append(lines, fmt.Sprintf(`sudo chown -hR --from=0 %[1]d:%[2]d %[3]s 2>/dev/null || sudo find %[3]s -user 0 -exec chown -h %[1]d:%[2]d {} +`,
			nodelink.AgentUID, nodelink.AgentGID, nodelink.CheckoutDir+` "$HOME"`))
	}
	return lines
}

// command returns the command line of a string, which /bin/sh runs, or of an array of arguments.
func (r *reader) command(v jsonc.Value) string {
	if !v.IsArray() {
		if v.Text() == "" {
			return ""
		}
		return "/bin/sh -c " + r.word(v)
	}
	var words []string
	for _, arg := range v.Elements() {
		words = append(words, r.word(arg))
	}
	if len(words) == 0 {
		return ""
	}
	return `/bin/sh -c 'exec "$@"' sh ` + strings.Join(words, " ") // a program, never a builtin of this script
}
