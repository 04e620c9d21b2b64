package guest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

func TestUserPathIsNeverRoots(t *testing.T) {
	b := newTestbed(t)
	const system = "/usr/bin:/bin"
	path := func(user string, envs map[string]string) string {
		m := shell(`printf %s "$PATH"`)
		m.Process.Envs = envs
		return b.runAs(user, m).stdout
	}
	check(t, b.g.apply(initRequest{EnvVars: map[string]string{"PATH": system}}, ""))
	if got := path("agent", nil); got != system {
		t.Errorf("in an image that names no directory: %s", got)
	}

	check(t, b.g.apply(initRequest{EnvVars: map[string]string{envUserPath: "own"}}, ""))
	own := filepath.Join(b.home, "own")
	for _, c := range []struct {
		user string
		envs map[string]string
		want string
	}{
		{"agent", nil, own + ":" + system},
		{"root", nil, system},
		{"0:777", map[string]string{"HOME": b.home}, system},
		{"agent", map[string]string{"PATH": "/bin"}, "/bin"},
	} {
		if got := path(c.user, c.envs); got != c.want {
			t.Errorf("%s with %v has %s, want %s", c.user, c.envs, got, c.want)
		}
	}

	check(t, os.Mkdir(own, 0o755))
	check(t, os.WriteFile(filepath.Join(own, "mine"), []byte("#!/bin/sh\necho found\n"), 0o755))
	if got := b.run(&envdpb.StartRequest{Process: &envdpb.ProcessConfig{Cmd: "mine"}}).stdout; got != "found\n" {
		t.Errorf("without a shell: %q", got)
	}
}
