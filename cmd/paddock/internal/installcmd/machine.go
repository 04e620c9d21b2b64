// Package installcmd implements `paddock install` and `paddock uninstall`, which run the roles
// under systemd. Nothing changes before every setting and check has passed, and a start that
// fails is undone.
package installcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/admincmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// machine is what the commands act on. Tests replace its parts.
type machine struct {
	*cli.App
	root      string // prefix of /etc and /run
	euid      int
	program   func() (string, error)
	run       func(ctx context.Context, name string, args ...string) (string, error)
	preflight func(context.Context, *cli.App, config.Config, []string, []admincmd.Listener) error
}

func thisMachine(a *cli.App) *machine {
	return &machine{App: a, euid: os.Geteuid(), program: os.Executable, run: runProgram, preflight: admincmd.Preflight}
}

func runProgram(ctx context.Context, name string, args ...string) (string, error) {
	c := exec.CommandContext(ctx, name, args...)
	c.WaitDelay = time.Second
	var stderr strings.Builder
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		first, _, _ := strings.Cut(stderr.String(), "\n")
		err = fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, first)
	}
	return string(out), err
}

// requireSystemd fails unless root runs this on a machine that systemd manages.
func (m *machine) requireSystemd() error {
	if m.euid != 0 {
		return &fault.Error{Code: fault.MachineUnfit, Message: "only root can change system services", Remedy: "run the command with sudo"}
	}
	if _, err := os.Stat(m.root + "/run/systemd/system"); err != nil {
		return &fault.Error{Code: fault.MachineUnfit, Message: "systemd does not manage this machine", Cause: err, Remedy: "run `paddock up` under the machine's own service manager"}
	}
	return nil
}

func (m *machine) systemctl(ctx context.Context, args ...string) error {
	_, err := m.run(ctx, "systemctl", args...)
	return err
}

// unitState is what systemd says about a unit.
type unitState struct{ active, status string }

func (m *machine) state(ctx context.Context, unit string) (s unitState, _ error) {
	out, err := m.run(ctx, "systemctl", "show", "--property=ActiveState,StatusText", unit)
	for line := range strings.Lines(out) {
		switch name, value, _ := strings.Cut(strings.TrimSpace(line), "="); name {
		case "ActiveState":
			s.active = value
		case "StatusText":
			s.status = value
		}
	}
	return s, err
}

func (m *machine) isActive(ctx context.Context, unit string) bool {
	s, err := m.state(ctx, unit)
	return err == nil && s.active == "active"
}

// load validates the text of a configuration file as the units would read it: with their
// environment file, and without this process's environment.
func (m *machine) load(name string, text []byte) (*config.Loaded, error) {
	environ, envErr := cli.ReadEnvFile(m.root + cli.InstalledEnv)
	l, err := config.Read(config.LoadOptions{File: name, Text: append([]byte{}, text...), Environ: environ})
	return l, errors.Join(envErr, err)
}

// convertEnvFile rewrites an environment file whose encoding systemd does not read. That may activate
// settings, so it returns a function that undoes it.
func (m *machine) convertEnvFile() (restore func() error, err error) {
	path := m.root + cli.InstalledEnv
	text := cli.ConvertedEnvFile(path)
	if text == nil {
		return func() error { return nil }, nil
	}
	info, statErr := os.Stat(path)
	original, err := os.ReadFile(path)
	if err := errors.Join(statErr, err); err != nil {
		return nil, err
	}
	return func() error { return replaceFile(path, original, info.Mode().Perm()) }, replaceFile(path, text, info.Mode().Perm())
}

// readOptional returns nil if the file does not exist.
func readOptional(path string) ([]byte, error) {
	text, err := textfile.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return append([]byte{}, text...), err
}

// replaceFile writes the whole file or nothing. Nil content removes it.
func replaceFile(path string, content []byte, mode fs.FileMode) error {
	if content == nil {
		return ignore.NotExist(os.Remove(path))
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil { // the usual mode below /etc
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".paddock-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }() // gone after the rename
	_, err = f.Write(content)
	if err = errors.Join(err, f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
