package sshcmd

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestOpenSSHPassesEachWordUnchanged(t *testing.T) {
	tier.Integration(t)
	dir := t.TempDir()
	const odd = `a b'c"d %h 100% $HOME #é;` + "`id`" + `\'\`
	program, seen, file := filepath.Join(dir, odd), filepath.Join(dir, "seen"), filepath.Join(dir, "config")
	words := []string{program, seen, "--data-dir", odd, "~", "*", "https://[::1]:8089"}
	command, err := proxyCommand(words, "linux")
	if err = errors.Join(err,
		os.WriteFile(program, []byte("#!/bin/sh\nprintf '%s\\n' \"$0\" \"$@\" >\"$1\"\n"), 0o755),
		os.WriteFile(file, []byte("Host *.paddock\n  ProxyCommand "+command+"\n"), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	for _, shell := range []string{"/bin/sh", "/bin/bash"} {
		ssh := exec.CommandContext(t.Context(), "ssh", "-F", file, "1000:1000@box.paddock")
		ssh.Env = append(os.Environ(), "SHELL="+shell)
		output, _ := ssh.CombinedOutput() // it fails, since the program is no server
		got, err := os.ReadFile(seen)
		if want := strings.Join(words, "\n") + "\n--\n1000:1000@box.paddock\n"; string(got) != want || os.Remove(seen) != nil {
			t.Errorf("%s: the program got\n%s\nwant\n%s\n%v: %s", shell, got, want, err, output)
		}
	}
}

func TestProxyCommandOnWindows(t *testing.T) {
	got, err := proxyCommand([]string{`C:\Program Files\paddock.exe`, "--data-dir", `D:\`}, "windows")
	if want := `"C:\Program Files\paddock.exe" --data-dir "D:\\" -- "%r@%h"`; got != want || err != nil {
		t.Errorf("got %s (%v), want %s", got, err, want)
	}
}

func TestAValueCannotAddALine(t *testing.T) {
	if _, err := proxyCommand([]string{"paddock", "a\nForwardAgent yes"}, "linux"); !errors.Is(err, fault.InvalidInput) {
		t.Errorf("got %v, want invalid_input", err)
	}
}
