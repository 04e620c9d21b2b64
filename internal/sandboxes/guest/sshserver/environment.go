package sshserver

import (
	"maps"
	"os"
	"slices"
	"strings"
)

// environment has a session's variables, by name.
type environment map[string]string

// environment returns the server's variables, with those of sshd and of the client.
func (s *session) environment(shell string) environment {
	env := environment{"MAIL": "/var/mail/" + os.Getenv("USER")}
	env.read("/etc/environment")
	env.read("/etc/default/locale")
	systemPath := env["PATH"]
	env.set(os.Environ()...)
	for dir := range strings.SplitSeq(systemPath, ":") {
		if strings.HasPrefix(dir, "/") && !slices.Contains(strings.Split(env["PATH"], ":"), dir) {
			env["PATH"] += ":" + dir
		}
	}
	// A shell may have started the server. For a command, bash reads ~/.bashrc only with SSH_CLIENT and at the first level.
	for _, name := range []string{"SHLVL", "PWD", "OLDPWD", "SSH_TTY"} {
		delete(env, name)
	}
	env.set("SHELL="+shell, "SSH_CLIENT=127.0.0.1 0 22", "SSH_CONNECTION=127.0.0.1 0 127.0.0.1 22")
	sent := environment{}
	sent.set(s.env...)
	maps.Copy(env, sent)
	env["PADDOCK_SSH_SENT"] = strings.Join(slices.Sorted(maps.Keys(sent)), ":") // a run's profile leaves these alone
	if t := s.terminal; t != nil {
		env["SSH_TTY"] = t.tty.Name()
		if t.kind != "" {
			env["TERM"] = t.kind
		}
	}
	env["PADDOCK_SSH_PATH"] = env["PATH"]
	return env
}

func (e environment) set(pairs ...string) {
	for _, pair := range pairs {
		if name, value, ok := strings.Cut(pair, "="); ok {
			e[name] = value
		}
	}
}

// read adds the assignments in a file of pam_env, whose values are literal.
func (e environment) read(file string) {
	text, _ := os.ReadFile(file) // many images have none
	for line := range strings.Lines(string(text)) {
		name, value, ok := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "export "), "=")
		if !ok || name == "" || strings.ContainsAny(name, "# \t") || strings.Contains(line, "\x00") {
			continue
		}
		if strings.IndexAny(value, `"'`) != 0 {
			value, _, _ = strings.Cut(value, " #")
		} else if end := strings.LastIndexByte(value, value[0]); end > 0 {
			value = value[1:end]
		}
		e[name] = value
	}
}

func (e environment) list() (pairs []string) {
	for name, value := range e {
		pairs = append(pairs, name+"="+value)
	}
	slices.Sort(pairs)
	return pairs
}
