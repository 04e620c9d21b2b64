package runs

import (
	"archive/tar"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestVolumeCommands(t *testing.T) {
	t.Parallel()
	volumeCommands(t, "runsc")
}

func TestVolumeCommandsOnMicroVM(t *testing.T) {
	tier.Long(t)
	volumeCommands(t, "microvm")
}

func volumeCommands(t *testing.T, driver string) {
	c := cluster.Start(t, cluster.Options{Driver: driver})
	c.AddTemplate(cluster.Template, service.GitImage(t, c.Registry,
		service.File{Header: &tar.Header{Name: "data/", Typeflag: tar.TypeDir, Mode: 0o700, Uid: 1000, Gid: 2000}},
		service.File{Header: &tar.Header{Name: "other/", Typeflag: tar.TypeDir, Mode: 0o755, Uid: 3000, Gid: 3000}}))
	create := []string{"sandbox", "create", cluster.Template, "--cpu", "1", "--memory", "128Mi", "--volume", "data:/data"}
	sh := func(id, user, script string) string {
		t.Helper()
		return strings.TrimSpace(c.Must("sandbox", "exec", "--user", user, id, "--", "sh", "-c", script))
	}
	c.Must("volume", "create", "data", "--size", "256Mi")
	first := strings.TrimSpace(c.Must(create...))
	if list := c.Must("volume", "list"); !strings.Contains(list, "IN_USE") || !strings.Contains(list, first) {
		t.Errorf("volume list:\n%s", list)
	}
	if r := c.Try("volume", "delete", "data"); !strings.Contains(r.Stderr, "is held by sandbox "+first) {
		t.Errorf("deleting a held volume: %+v", r)
	}

	// It has the owner of the directory that it covers, and anyone can write to it.
	owner := func(id, path string) string {
		t.Helper()
		fields := strings.Fields(sh(id, "0", "ls -nd "+path))
		return fields[0] + " " + fields[2] + ":" + fields[3]
	}
	if got := owner(first, "/data"); got != "drwxrwxrwt 1000:2000" {
		t.Errorf("a new volume is %s", got)
	}
	sh(first, "4000:4000", "echo >/data/anyones && rm /data/anyones")
	sh(first, "1000:1000", "chmod 750 /data")

	// The volume is larger than the sandbox's memory, which filling it must not exhaust.
	if got := sh(first, "0", "dd if=/dev/zero of=/data/big bs=1M 2>&1; rm /data/big"); !strings.Contains(got, "No space left") {
		t.Errorf("filling the volume: %s", got)
	}
	sh(first, "1000:1000", "git init -q /data/repo && echo hello > /data/repo/note")
	c.Must("sandbox", "pause", first)
	c.Must("sandbox", "resume", first)
	c.Must("sandbox", "delete", first)

	c.Must("volume", "create", "fresh", "--size", "16Mi")
	second := strings.TrimSpace(c.Must("sandbox", "create", cluster.Template, "--volume", "data:/other", "--volume", "fresh:/data/missing"))
	if got := sh(second, "1000:1000", "cd /other/repo && git status --short && cat note"); got != "?? note\nhello" {
		t.Errorf("in the next sandbox: %q", got)
	}
	if used, fresh := owner(second, "/other"), owner(second, "/data/missing"); used != "drwxr-x--- 1000:2000" || fresh != "drwxrwxrwt 0:0" {
		t.Errorf("over another user's directory, the volume is %s; a new one over no directory is %s", used, fresh)
	}
	c.Must("sandbox", "delete", second)
	c.Must("volume", "delete", "fresh")
	if info := c.Must("volume", "info", "data"); !strings.Contains(info, "AVAILABLE") {
		t.Errorf("volume info:\n%s", info)
	}
	c.Must("volume", "delete", "data")
	if left, err := filepath.Glob(filepath.Join(c.DataDir, "cubelet", "volumes", "*")); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
