package node

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/paddock-dev/paddock/internal/platform/passwd"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// privilegedGroups can become root through a daemon, a device or a password.
var privilegedGroups = []string{"root", "sudo", "wheel", "admin", "shadow", "disk", "kmem", "docker", "podman", "lxd", "incus-admin", "libvirt"}

func accountFiles() passwd.Files {
	open := func(name string) func() (io.ReadCloser, error) {
		return func() (io.ReadCloser, error) { return os.Open(name) }
	}
	return passwd.Files{Passwd: open("/etc/passwd"), Group: open("/etc/group")}
}

// account returns the user's account, if the template is a dev container that has one.
func (u user) account(files passwd.Files) (passwd.Account, bool) {
	if getenv(u.environ, nodelink.DevcontainerVariable) != "1" {
		return passwd.Account{}, false
	}
	uid := strconv.FormatUint(uint64(u.uid), 10)
	a, err := files.Find(uid)
	return a, err == nil && a.Name != uid
}

// groups returns the user's supplementary groups. Setup may change them.
func (u user) groups(files passwd.Files) []uint32 {
	a, ok := u.account(files)
	if !ok {
		return nil
	}
	denied := privilegedGIDs(files)
	slices.Sort(a.Groups)
	return slices.DeleteFunc(a.Groups, func(gid uint32) bool { return slices.Contains(denied, gid) })
}

// primaryGroup returns the user's gid, unless a dev container has given that to a privileged group.
func (u user) primaryGroup(files passwd.Files) uint32 {
	const nogroup = 65534
	if getenv(u.environ, nodelink.DevcontainerVariable) == "1" && slices.Contains(privilegedGIDs(files), u.gid) {
		return nogroup
	}
	return u.gid
}

func privilegedGIDs(files passwd.Files) []uint32 {
	gids := []uint32{0}
	for _, name := range privilegedGroups {
		if with, err := files.Find("0:" + name); err == nil {
			gids = append(gids, with.GID)
		}
	}
	return gids
}

// accountHome returns the home directory of the user's account, or "". The Node writes to it and may
// empty it, so it must be the user's own, outside the workspace, and in a place where the user cannot
// replace it with a link.
func (u user) accountHome(files passwd.Files, workspace string) string {
	a, ok := u.account(files)
	if !ok {
		return ""
	}
	home, err := filepath.EvalSymlinks(a.Home)
	if err != nil || home == "/" || strings.HasPrefix(home+"/", workspace+"/") || strings.HasPrefix(workspace, home+"/") {
		return ""
	}
	for dir := home; dir != "/"; dir = filepath.Dir(dir) {
		var st syscall.Stat_t
		if syscall.Lstat(dir, &st) != nil || st.Mode&syscall.S_IFMT != syscall.S_IFDIR || (st.Uid == u.uid) != (dir == home) {
			return ""
		}
		if dir != home && st.Mode&0o022 != 0 {
			return ""
		}
	}
	return home
}

// adoptHome prepares an account's home directory, if the user has that. The usual path leads to it, and
// login shells run line before the image's own profile.
func (n *Node) adoptHome(line string) error {
	if n.dirs.accountHome == "" {
		return nil
	}
	if err := os.Symlink(n.dirs.accountHome, n.dirs.defaultHome()); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	home, err := os.OpenRoot(n.dirs.accountHome)
	if err != nil {
		return err
	}
	defer home.Close()
	// A Dockerfile's steps often create these as root, and agents cannot start unless they can write there.
	for _, name := range []string{".cache", ".config", ".local", ".local/bin", ".local/lib", ".local/share", ".local/state"} {
		if info, err := home.Lstat(name); err == nil && info.IsDir() && !n.user.owns(info) {
			if err := home.Lchown(name, int(n.user.uid), int(n.user.gid)); err != nil {
				return err
			}
		}
	}
	for _, name := range []string{".profile", ".bash_profile", ".bash_login", ".zprofile"} {
		if text, err := readUserFile(n.dirs.accountHome, name, maxExports); err == nil && !strings.Contains(text, line) {
			if err := home.WriteFile(name, []byte(line+text), 0o644); err != nil {
				return err
			}
		}
	}
	return nil
}
