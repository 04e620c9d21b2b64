package devcontainer

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/jsonc"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	// maxScript is the server's limit for a setup or start command.
	maxScript   = 16 << 10
	setupScript = ".paddock/setup.sh"
	// failuresFile lists the failed creation commands of the image and its features. It is cached with the
	// setup, and the start command turns it into a warning.
	failuresFile = `"$HOME/.paddock-failed"`
	heading      = workspace.DevContainerHeading
)

// tryFunction runs a creation command of the image or a feature. Those never fail a run.
const tryFunction = `paddock_try() { paddock_name=$1; shift; echo "Running $paddock_name"; ` +
	`if command -v timeout >/dev/null; then set -- timeout 600 "$@"; fi; ` +
	`"$@" || echo "$paddock_name failed during setup, with status $?" >>` + failuresFile + `; }`

// rootPrograms puts wrappers with sudo beside sudo, for the programs that insist on uid 0.
const rootPrograms = `for p in apt apt-get aptitude add-apt-repository dpkg dpkg-reconfigure apk dnf microdnf yum rpm zypper pacman adduser addgroup chsh su runuser service pg_ctlcluster; do ` +
	`if at=$(command -v $p || command -v /usr/sbin/$p || command -v /sbin/$p); then printf '#!/bin/sh\n[ -O / ] && exec %s "$@"\nexec %s -E %s "$@"\n' "$at" "$paddock_sudo" "$at" | ` +
	`sudo sh -c 'cat >"$0" && chmod 755 "$0"' "${paddock_sudo%/*}/$p"; fi; done`

// ownFunction runs a creation command of the file as the image's user. If that fails, it tries root, which some need.
const ownFunction = `paddock_own() { sudo -E --keep-user "$@" || { echo "Trying again as root"; sudo -E "$@"; }; }`

// asDaemon runs a command as root, with nothing in its PATH or home directory that the agent can write.
const asDaemon = "sudo -E -H PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "

// handBack gives root's files to the agent, and only those, because the cache holds every file that
// changes. BusyBox has no --from.
var handBack = fmt.Sprintf(`sudo chown -hR --from=0 %[1]d:%[2]d %[3]s 2>/dev/null || sudo find %[3]s -user 0 -exec chown -h %[1]d:%[2]d {} +`,
	nodelink.AgentUID, nodelink.AgentGID, nodelink.CheckoutDir+` "$HOME"`)

var creationCommands = []string{"onCreateCommand", "updateContentCommand", "postCreateCommand"}

// reserved are the variables that the run or the shell must control.
var reserved = []string{"HOME", "PADDOCK_ENV", "UID", "EUID", "PPID", "SHELLOPTS", "BASHOPTS", "BASH_VERSINFO"}

// checkoutPath matches an absolute path in the checkout.
var checkoutPath = regexp.MustCompile(`(?:` + nodelink.CheckoutDir + `|` + mountRoot + `[^/\s]+)/([\w./*@+-]+)`)

// script returns the run's setup command: the variables, and then the creation commands. Those of the
// image's metadata come first. last, if not empty, is one more line.
func (r *reader) script(user account, inherited []jsonc.Value, last string) string {
	if r.NoSetup {
		r.ignore(r.root.Get("containerEnv"))
		r.ignore(r.root.Get("remoteEnv"))
		return ""
	}
	variables := slices.Concat(r.exports("containerEnv", inherited), r.exports("remoteEnv", inherited))
	commands := []string{r.Setup}
	if r.Setup == "" {
		commands = r.commands(user, inherited)
	}
	if len(variables) == 0 && (r.Setup != "" || len(commands) == 0) {
		return r.Setup
	}
	lines := slices.Concat([]string{heading, `paddock_sudo=$(command -v sudo)`, r.link()}, variables)
	if len(variables) > 0 {
		lines = append(lines, `PATH=${paddock_sudo%/*}:$PATH`) // the file may have replaced it
	}
	if lines = append(lines, commands...); last != "" {
		lines = append(lines, "cd "+nodelink.CheckoutDir, last)
	}
	// The setup's cache depends on the files that it names by a relative path.
	for _, match := range checkoutPath.FindAllStringSubmatch(strings.Join(lines, "\n"), -1) {
		lines = append(lines, "# "+match[1])
	}
	return strings.Join(lines, "\n")
}

func (r *reader) link() string {
	return fmt.Sprintf(`[ -e %[1]s ] || sudo sh -c 'mkdir -p %[2]s && ln -s %[3]s "$0"' %[1]s`, quote(mountRoot+r.Name), mountRoot, nodelink.CheckoutDir)
}

// exports returns the lines that give a property's variables to setup and to the agent. They are
// assigned together, so that each reference sees the earlier value.
func (r *reader) exports(property string, inherited []jsonc.Value) []string {
	var names []string
	words := map[string]string{}
	set := func(v jsonc.Value) {
		if delete(words, v.Key); !v.IsSet() {
			return
		}
		if !shellName.MatchString(v.Key) || slices.Contains(reserved, v.Key) || strings.ContainsAny(r.expand(v.Scalar()), "\r\n") {
			r.ignore(v)
			return
		}
		names, words[v.Key] = append(names, v.Key), r.word(v)
	}
	for _, entry := range inherited {
		if property == "containerEnv" && entry.Get("id").IsSet() { // a feature's are in the image
			continue
		}
		r.optional(entry.Get(property), func(all jsonc.Value) {
			for _, v := range all.Members() {
				if v.Key == "PATH" && strings.ContainsAny(containerRef.ReplaceAllString(r.expand(v.Scalar()), ""), `$"'`) {
					v.Failf("refer to the earlier value as ${containerEnv:PATH}")
				} else if !v.IsObject() && !v.IsArray() && !strings.ContainsRune(v.Scalar(), 0) {
					set(v)
				}
			}
		})
	}
	for _, v := range r.root.Get(property).Members() {
		set(v)
	}
	var assignments, values strings.Builder
	for _, name := range names {
		if word, ok := words[name]; ok {
			delete(words, name)
			fmt.Fprintf(&assignments, " %s=%s", name, word)
			fmt.Fprintf(&values, ` "%[1]s=$%[1]s"`, name)
		}
	}
	if assignments.Len() == 0 {
		return nil
	}
	return []string{"export" + assignments.String(), `printf '%s\n'` + values.String() + ` >>"$PADDOCK_ENV"`}
}

// step is a command of a lifecycle property.
type step struct{ name, command string }

// steps returns the commands of a string, an array, or an object of those.
func (r *reader) steps(v jsonc.Value) (steps []step) {
	values := []jsonc.Value{v}
	if v.IsObject() {
		values = v.Members()
	}
	for _, v := range values {
		if command := r.command(v); command != "" {
			steps = append(steps, step{v.Path(), command})
		}
	}
	return steps
}

func (r *reader) optionalSteps(v jsonc.Value) (steps []step) {
	if r.optional(v, func(v jsonc.Value) { steps = r.steps(v) }) {
		return steps
	}
	return nil
}

// commands returns the lines that run the creation commands, each once. The agent's user stands in for
// any user but root. If only the image names that user, the file's commands keep root's power.
func (r *reader) commands(user account, inherited []jsonc.Value) (lines []string) {
	var as, ownAs string
	if user.root {
		as, ownAs = "sudo -E ", "sudo -E "
	} else if user.implied {
		ownAs = "paddock_own "
	}
	var own, tries bool
	for _, property := range creationCommands {
		for _, entry := range inherited {
			for _, s := range r.optionalSteps(entry.Get(property)) {
				lines, tries = append(lines, "paddock_try "+quote(s.name+" of "+origin(entry))+" "+as+s.command), true
			}
		}
		for _, s := range r.steps(r.root.Get(property)) {
			lines, own = append(lines, "echo "+quote("Running "+s.name), ownAs+s.command), true
		}
	}
	if len(lines) > 0 && r.subdir != "" {
		cd := "cd " + quote(r.folder())
		if !own {
			cd += " || :" // the image's commands never fail a run
		}
		lines = slices.Insert(lines, 0, cd)
	}
	if tries {
		lines = slices.Insert(lines, 0, tryFunction)
	}
	if own && user.implied {
		lines = slices.Insert(lines, 0, rootPrograms, ownFunction)
	}
	if len(lines) > 0 && user.root || own && user.implied {
		lines = append(lines, handBack)
	}
	return lines
}

// start returns the run's optional start command: the features' entrypoints, and then each
// postStartCommand. One that fails does not stop the others. report adds the failures of setup.
// A postStartCommand is never root, because a server that it leaves may run the agent's code.
func (r *reader) start(user account, inherited []jsonc.Value, report bool) string {
	if r.NoSetup {
		r.ignore(r.root.Get("postStartCommand"))
		return ""
	}
	var lines []string
	add := func(steps []step, of, as string) {
		for i, s := range steps { // the commands of an object run side by side
			lines = append(lines, fmt.Sprintf("%s & paddock_%d=$!", as+s.command, i))
		}
		for i, s := range steps {
			lines = append(lines, fmt.Sprintf(`wait $paddock_%d || { echo %s "failed with status $?"; paddock_status=1; }`, i, quote(s.name+of)))
		}
	}
	for _, entry := range inherited {
		add(r.optionalSteps(entry.Get("entrypoint")), " of "+origin(entry), asDaemon)
	}
	for _, entry := range inherited {
		add(r.optionalSteps(entry.Get("postStartCommand")), " of "+origin(entry), "")
	}
	if add(r.optionalSteps(r.root.Get("postStartCommand")), "", ""); len(lines) > 0 {
		if lines = slices.Insert(lines, 0, r.link()+" || :"); r.subdir != "" {
			lines = slices.Insert(lines, 1, "cd "+quote(r.folder()))
		}
		if user.root {
			lines = slices.Insert(lines, 0, `paddock_sudo=$(command -v sudo)`, rootPrograms)
			lines = append(lines, `[ $paddock_status = 0 ] || echo "postStartCommand does not run as root; write sudo where it needs that"`)
		}
	}
	if report {
		lines = append(lines, `if [ -s `+failuresFile+` ]; then cat `+failuresFile+`; paddock_status=1; fi`)
	}
	if len(lines) == 0 {
		return ""
	}
	return strings.Join(slices.Concat([]string{heading, "paddock_status=0"}, lines, []string{"exit $paddock_status"}), "\n")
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

// scripts returns the setup and start commands for an image. What the image adds must not break a
// file that works without it, so it is left out if there is no room for it.
func (r *reader) scripts(im image) (setup, start string) {
	user := r.account(im)
	if problem := user.problem(im); problem != "" {
		r.warnf("%s, so the commands and the agent run as uid %d, without that user's groups and home", problem, nodelink.AgentUID)
	}
	setup = r.script(user, im.entries, "")
	if setup != "" && r.ownSetup == "" && r.repositorySetup != nil { // the image's settings must not replace it
		if last := setupCommand(*r.repositorySetup); last == "" {
			r.warnf("the variables and creation commands of the image and its features are ignored, because %s has a byte order mark or carriage returns", setupScript)
			setup = ""
		} else {
			setup = r.script(user, im.entries, last)
		}
	}
	if len(setup) > maxScript {
		r.warnf("the user, variables and creation commands of the image and its features are ignored, because setup would exceed %d KiB", maxScript>>10)
		setup = r.ownSetup
	}
	if start = r.start(user, im.entries, strings.Contains(setup, tryFunction)); len(start) > maxScript {
		r.warnf("the start commands are ignored, because they exceed %d KiB", maxScript>>10)
		start = ""
	}
	return setup, start
}

// setupCommand returns a line that runs the repository's setup script as a run would, or "" if its
// text needs a conversion.
func setupCommand(text string) string {
	if strings.ContainsAny(text, "\r\ufeff\x00") {
		return ""
	}
	var words []string
	first, _, _ := strings.Cut(text, "\n")
	if interpreter, ok := strings.CutPrefix(first, "#!"); ok {
		for word := range strings.FieldsSeq(interpreter) {
			words = append(words, quote(word))
		}
	}
	return cmp.Or(strings.Join(words, " "), `"$(command -v bash || echo /bin/sh)" -e`) + " " + setupScript
}
