package guest

import (
	"path"
	"strings"
)

// envUserPath is the variable in which an image names a directory, relative to each user's home, for that user's own programs.
const envUserPath = "PADDOCK_USER_PATH"

// addUserPath puts that directory first on the PATH of every user but root. An image cannot do so itself,
// because its PATH is also root's.
func addUserPath(env map[string]string, user account) {
	dir := path.Join(env["HOME"], env[envUserPath])
	if user.uid != 0 && env[envUserPath] != "" && path.IsAbs(env["HOME"]) && !strings.Contains(dir, ":") {
		env["PATH"] = strings.TrimSuffix(dir+":"+env["PATH"], ":")
	}
}
