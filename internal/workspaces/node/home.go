package node

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

const (
	defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	// exportsFile, in the home directory, has the variables that setup passes to the agent.
	exportsFile = ".paddock-env"
	maxExports  = 64 << 10
)

// home is the home directory of setup and of the agent. Its path is the same in every run, because
// installed programs refer to it.
func (d dirs) home() string { return cmp.Or(d.accountHome, d.defaultHome()) }

func (d dirs) defaultHome() string { return filepath.Join(d.workspace, "home") }

func (d dirs) profile() string { return filepath.Join(d.managed(), filepath.Base(nodelink.Profile)) }

// createHome creates the home directory, with the files that the template does not have there.
func (n *Node) createHome() error {
	own := func(path string) error { return os.Lchown(path, int(n.user.uid), int(n.user.gid)) }
	if err := errors.Join(os.MkdirAll(n.dirs.home(), 0o755), own(n.dirs.home())); err != nil {
		return err
	}
	readProfile := fmt.Sprintf("[ ! -r %[1]s ] || . %[1]s\n", shellQuote(n.dirs.profile())) // /etc/profile resets PATH
	files := map[string]string{
		".profile": readProfile + "case ${BASH_VERSION:+$-} in *i*) [ ! -r ~/.bashrc ] || . ~/.bashrc ;; esac\n",
		".npmrc":   "prefix=~/.local\n", // for `npm install -g`
	}
	if err := n.adoptHome(readProfile); err != nil {
		return err
	}
	if getenv(n.user.environ, "NVM_DIR") != "" || isDirectory(filepath.Join(n.dirs.home(), ".nvm")) { // nvm rejects a prefix
		delete(files, ".npmrc")
	}
	for name, text := range files {
		f, err := os.OpenFile(filepath.Join(n.dirs.home(), name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if err == nil {
			_, err = f.WriteString(text)
			err = errors.Join(err, own(f.Name()), f.Close())
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// freeHome removes the home directory, with its caches, if a delivery might find the disk full.
func (n *Node) freeHome() {
	var disk unix.Statfs_t
	if unix.Statfs(n.dirs.home(), &disk) != nil || int64(disk.Bavail)*disk.Bsize >= 4*reserveSize {
		return
	}
	root, _ := n.gitDirOf(n.dirs.checkout())
	for _, tree := range root.children("worktrees") {
		if strings.HasPrefix(tree.linkedDir(), n.dirs.home()+"/") {
			return // it has work to save
		}
	}
	n.removeAll(n.dirs.home())
}

// userVariables returns what setup and the agent get besides the template's variables.
func (a *agentSession) userVariables() []string {
	n, path := a.node, ""
	for _, dir := range []string{".local", ".cargo", "go", ".bun", ".deno", ".yarn"} { // where package managers install programs
		path += filepath.Join(n.dirs.home(), dir, "bin") + ":"
	}
	users, _ := accountFiles().Names()
	name := cmp.Or(users[n.user.uid], "agent")
	return append(append(n.trustVariables(), identityEnv(&a.input)...),
		"HOME="+n.dirs.home(), "PATH="+path+cmp.Or(getenv(n.user.environ, "PATH"), defaultPath), "USER="+name, "LOGNAME="+name, "GIT_TERMINAL_PROMPT=0")
}

// trustVariables returns the variables with which programs trust the egress proxy. The host writes them to
// /.paddock/trust/env when the sandbox gets injection rules, which for a setup is after the Node has started.
func (n *Node) trustVariables() (variables []string) {
	text, _ := readUserFile(filepath.Join(filepath.Dir(n.dirs.state), "trust"), "env", maxExports) // most sandboxes have none
	for line := range strings.SplitSeq(text, "\n") {
		if match := assignment.FindStringSubmatch(line); match != nil {
			variables = append(variables, match[1]+"="+match[2])
		}
	}
	return variables
}

var assignment = lazyregexp.New(`^(?:export +)?([A-Za-z_][A-Za-z0-9_]*)=([^\x00]*)$`)

// readExports returns the variables that setup wrote to the file $PADDOCK_ENV.
func (n *Node) readExports() (variables []string, _ error) {
	text, err := readUserFile(n.dirs.home(), exportsFile, maxExports)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for i, line := range strings.Split(textfile.Decode(text), "\n") {
		if line = strings.TrimSpace(strings.TrimPrefix(line, textfile.BOM)); line == "" || line[0] == '#' {
			continue
		}
		match := assignment.FindStringSubmatch(line)
		switch {
		case match == nil:
			return nil, errors.New("line " + strconv.Itoa(i+1) + " of $PADDOCK_ENV is not NAME=VALUE")
		case match[1] == "PATH" && strings.ContainsAny(match[2], `$"'`):
			return nil, errors.New(`values in $PADDOCK_ENV are literal, so let the script expand PATH: echo "PATH=$PWD/bin:$PATH" >>"$PADDOCK_ENV"`)
		}
		variables = append(variables, match[1]+"="+strings.ReplaceAll(match[2], n.dirs.sudo()+":", ""))
	}
	return variables, nil
}

// writeProfile stores variables for login shells and `paddock run shell`.
func (n *Node) writeProfile(variables []string) error {
	var b strings.Builder
	for _, pair := range variables {
		name, _, _ := strings.Cut(pair, "=")
		value := shellQuote(getenv(variables, name))
		export := "export " + name + "=" + value
		// An SSH session keeps what /etc/profile has added to PATH, and the variables that its client sent.
		if name == "PATH" {
			export = fmt.Sprintf("case ${SSH_CLIENT:+:$PATH:} in *:%s:*) ;; *) %s ;; esac", value, export)
		}
		fmt.Fprintf(&b, "case :${PADDOCK_SSH_SENT-}: in *:%s:*) ;; *) %s ;; esac\n", shellQuote(name), export)
	}
	return os.WriteFile(n.dirs.profile(), []byte(b.String()), 0o644)
}

func shellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// readUserFile reads a regular file in a directory of the user, and follows no link out of it.
func readUserFile(dir, name string, limit int64) (string, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return "", err
	}
	defer root.Close()
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() || info.Size() > limit {
		return "", cmp.Or(err, fmt.Errorf("%s must be a regular file of at most %d KiB", name, limit>>10))
	}
	data, err := io.ReadAll(io.LimitReader(f, limit))
	return string(data), err
}
