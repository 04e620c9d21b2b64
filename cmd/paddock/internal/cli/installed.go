package cli

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// The files that the units of `paddock install` read.
const (
	InstalledConfig = "/etc/paddock/paddock.yaml"
	InstalledEnv    = "/etc/paddock/paddock.env"
)

// usesInstalled reports whether this invocation is about the machine's installation: there is
// one, and nothing names another configuration or data directory.
func (a *App) usesInstalled() bool {
	if runtime.GOOS != "linux" || a.NamesLocalServer() {
		return false
	}
	f, err := os.Open(InstalledConfig)
	return err == nil && f.Close() == nil
}

// NamesLocalServer reports whether a flag or variable names a configuration or a data directory.
func (a *App) NamesLocalServer() bool {
	return a.ConfigFile+a.DataDir+os.Getenv(config.FileVariable)+os.Getenv("PADDOCK_DATA_DIR") != ""
}

// loadInstalled reads the settings as the units do, with this process's environment over them.
func loadInstalled() (*config.Loaded, error) {
	environ, envErr := ReadEnvFile(InstalledEnv)
	l, err := config.Read(config.LoadOptions{File: InstalledConfig, Environ: append(environ, os.Environ()...)})
	l.Notices = append(l.Notices, EnvFileNotices(InstalledEnv)...)
	return l, errors.Join(envErr, err)
}

// assignment matches the lines of an environment file that need no unescaping.
var assignment = regexp.MustCompile(`^([A-Za-z_]\w*)=(?:'([^']*)'|"([^"\\]*)"|([^'"\\][^\\]*|))$`)

// ReadEnvFile returns the variables in an optional EnvironmentFile of systemd. It accepts only
// the part of that syntax in which a value stands for itself.
func ReadEnvFile(path string) (environ []string, _ error) {
	text, err := textfile.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fault.Wrap(fault.BadConfig, err, "environment file")
	}
	// systemd ends a line at a carriage return too.
	for i, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(withoutMarks(string(text))), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		m := assignment.FindStringSubmatch(line)
		if m == nil {
			return nil, fault.New(fault.BadConfig, "%s:%d: must be NAME=value, or NAME='value' if the value has a backslash or starts with a quote", path, i+1)
		}
		environ = append(environ, m[1]+"="+m[2]+m[3]+m[4])
	}
	return environ, nil
}

// withoutMarks removes the byte order marks that joining files leaves at the start of lines.
func withoutMarks(text string) string { return strings.ReplaceAll(text, "\n"+textfile.BOM, "\n") }

// ConvertedEnvFile returns the text of an environment file in plain UTF-8, which systemd needs. It returns
// nil if the file has that form, or cannot be read.
func ConvertedEnvFile(path string) []byte {
	raw, _ := os.ReadFile(path) // ReadEnvFile reports the error
	if text := withoutMarks(textfile.Decode(string(raw))); text != string(raw) {
		return []byte(text)
	}
	return nil
}

// EnvFileNotices says why the units do not get the variables that were meant for an environment file.
func EnvFileNotices(path string) (notices []string) {
	if ConvertedEnvFile(path) != nil {
		notices = append(notices, path+" has a byte order mark or is UTF-16, so systemd does not read all of its variables; `paddock install` converts it to plain UTF-8")
	}
	for _, name := range textfile.NearMissesOf(path) {
		notices = append(notices, filepath.Join(filepath.Dir(path), name)+" is not read: rename it to "+filepath.Base(path))
	}
	return notices
}
