package node

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

var (
	// exportCommand matches the arguments of export, or an assignment that extends PATH.
	exportCommand = lazyregexp.New(`(?:^|[;&|({]|\b(?:then|do|else)\b)\s*(?:(?:export|declare -x|typeset -x)\s+([^;&|]+)|(PATH)\+?=["']?(?:[/~.:]|\$\{?(?:[A-Z]|\())[^\s;&|]*\s*(?:$|[;&|]))`)
	exportedName  = lazyregexp.New(`(?:^|\s)["']?([A-Za-z_]\w*)=|^(\w[\w\s]*)(?:#|$)`)
	// exportAll matches the usual ways to export the variables of a .env file.
	exportAll = lazyregexp.New(`\bset\s+(-[a-z]*a|-o\s+allexport)|\bexport\s+"?(\$\(|\x60)`)
	// sourceCommand matches the commands that take variables from a file or a program.
	sourceCommand = lazyregexp.New(`(?:^|[;&|({]|\b(?:then|do|else)\b)\s*(?:\\?\.|source|eval)\s+\S`)
	// harmlessSource matches files that export nothing, or a directory that is on the agent's PATH.
	harmlessSource = lazyregexp.New(`/etc/(os|lsb)-release|\.cargo/env|\.local/bin/env|\.deno/env|/\.paddock/profile`)
)

// startupFiles returns the files from which a shell takes variables, by path. The agent is not started by a shell.
func (n *Node) startupFiles() map[string]string {
	names, _ := filepath.Glob("/etc/profile.d/*.sh") // the pattern is valid
	names = append(names, "/etc/profile", "/etc/bash.bashrc", "/etc/environment")
	for _, name := range []string{".bashrc", ".bash_profile", ".bash_login", ".profile", ".zshrc", ".zshenv", ".zprofile"} {
		names = append(names, filepath.Join(n.dirs.home(), name))
	}
	files := map[string]string{}
	for _, name := range names {
		files[name], _ = readUserFile(filepath.Dir(name), filepath.Base(name), maxExports) // most do not exist
	}
	return files
}

// lostExports describes the variables that a script, or the lines that it added to startup files, set
// in ways that do not reach the agent. exports are those that do.
func lostExports(script string, before, after map[string]string, exports []string) (lost []string) {
	passed := func(name string) bool {
		return name == "DEBIAN_FRONTEND" || slices.ContainsFunc(exports, func(pair string) bool { return strings.HasPrefix(pair, name+"=") })
	}
	scan := func(text, old, where string) {
		var names []string
		// Which variables a file sets is unknown. One that activates a tool sets PATH, and a .env file sets others.
		sourcePassed := passed("PATH")
		if exportAll.MatchString(text) {
			sourcePassed = slices.ContainsFunc(exports, func(pair string) bool { return !strings.HasPrefix(pair, "PATH=") })
		}
		for line := range strings.Lines(text) {
			if line = strings.TrimSpace(line); strings.HasPrefix(line, "#") || strings.Contains(old, line) {
				continue
			}
			if where == " in /etc/environment" {
				line = "export " + line
			}
			for _, command := range exportCommand().FindAllStringSubmatch(line, -1) {
				for _, name := range exportedName().FindAllStringSubmatch(command[1]+command[2], -1) {
					names = append(names, strings.Fields(name[1]+name[2])...)
				}
			}
			if !sourcePassed && (sourceCommand.MatchString(line) || exportAll.MatchString(line)) && !harmlessSource.MatchString(line) {
				names = append(names, "those from source or eval")
			}
		}
		if names = slices.DeleteFunc(distinct(names), passed); len(names) > 0 {
			lost = append(lost, strings.Join(names[:min(len(names), 10)], ", ")+where)
		}
	}
	scan(script, "", "")
	for _, name := range slices.Sorted(maps.Keys(after)) {
		scan(after[name], before[name], " in "+name)
	}
	return lost
}

// warnOfLostExports names the way to pass the variables that a script has set only for shells.
func (s *setup) warnOfLostExports(what string, p script, before map[string]string) error {
	if err := s.warnOfQuotedExports(); err != nil {
		return err
	}
	texts := []string{p.text}
	for _, word := range distinct(strings.Fields(strings.ReplaceAll(p.text, ";", " "))) {
		// A command, or a dev container's, may only call the real script.
		if word == setupScript && p.title != nodelink.StartScript || strings.HasSuffix(word, ".sh") && p.title == p.text {
			text, _ := readUserFile(s.node.dirs.checkout(), word, maxScript) // the word need not name a file
			texts = append(texts, text)
		}
	}
	lost := lostExports(strings.Join(texts, "\n"), before, s.node.startupFiles(), s.exports)
	if len(lost) == 0 {
		return nil
	}
	return s.session.Note(what + " sets variables that the agent and the check do not get: " + strings.Join(lost, "; ") +
		`. To pass one on, add a line such as: echo "PATH=$PATH" >>"$PADDOCK_ENV"`)
}
