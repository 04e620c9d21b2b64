package node

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/passwd"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestAccountGrantsNoPrivileges(t *testing.T) {
	file := func(text string) func() (io.ReadCloser, error) {
		return func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(text)), nil }
	}
	files := passwd.Files{Passwd: file("dev:x:1000:1001::/etc:/bin/sh\n"), Group: file("zero:x:0:dev\ndocker:x:5:dev\nalias:x:5:dev\ntools:x:7:dev\n")}
	u := user{uid: 1000, gid: 1000}
	if got := u.groups(files); got != nil {
		t.Errorf("outside a dev container, got the groups %v", got)
	}
	u.environ = []string{nodelink.DevcontainerVariable + "=1"}
	if got, home := u.groups(files), u.accountHome(files, nodelink.WorkspaceDir); !slices.Equal(got, []uint32{7, 1001}) || home != "" {
		t.Errorf("got the groups %v and the home %q", got, home)
	}
	if got := u.primaryGroup(files); got != 1000 {
		t.Errorf("got the primary group %d", got)
	}
	if files.Group = file("docker:x:1000:\n"); u.primaryGroup(files) == 1000 {
		t.Error("the primary group is docker")
	}
}

// A COPY or RUN as root leaves such directories.
func TestAgentCanWriteToTheImagesHome(t *testing.T) {
	tier.Integration(t)
	home, outside := t.TempDir(), t.TempDir()
	n := &Node{user: user{uid: 1000, gid: 1000}, dirs: dirs{workspace: t.TempDir(), accountHome: home}}
	if err := errors.Join(os.MkdirAll(home+"/.local/share", 0o755), os.Mkdir(home+"/.cache", 0o700), os.Symlink(outside, home+"/.config"), n.createHome()); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{".local": true, ".local/share": true, ".cache": true, ".config": false} {
		if info, err := os.Stat(filepath.Join(home, name)); err != nil || n.user.owns(info) != want {
			t.Errorf("the user's ownership of %s should be %v: %v", name, want, err)
		}
	}
}
