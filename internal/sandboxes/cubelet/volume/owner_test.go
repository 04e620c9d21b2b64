package volume_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestOwnerIsLookedUpInTheTemplate(t *testing.T) {
	tier.Integration(t)
	root, outside, user := t.TempDir(), t.TempDir(), volume.Owner{UID: 100_000, GID: 7}
	check(t, os.Mkdir(filepath.Join(root, "home"), 0o700))
	check(t, os.WriteFile(filepath.Join(root, "file"), nil, 0o600))
	for _, path := range []string{filepath.Join(root, "home"), filepath.Join(root, "file"), outside} {
		check(t, os.Chown(path, int(user.UID), int(user.GID)))
	}
	for name, target := range map[string]string{"absolute": "/home", "up": "../../home", "host": outside, "loop": "loop"} {
		check(t, os.Symlink(target, filepath.Join(root, name)))
	}
	for target, want := range map[string]volume.Owner{
		"/home": user, "/absolute": user, "/up": user,
		"/home/missing": {}, "/file": {}, "/file/below": {}, "/host": {}, "/loop": {}, "/" + strings.Repeat("long", 100): {},
	} {
		if got, err := volume.OwnerAt(root, target); err != nil || got != want {
			t.Errorf("%s: %v, %v; want %v", target, got, err, want)
		}
	}
}
