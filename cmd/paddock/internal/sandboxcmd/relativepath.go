package sandboxcmd

import (
	"context"
	"path"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// pathsTimeout bounds the delay that the warning about a relative path may cause.
const pathsTimeout = 10 * time.Second

// warnRelativeCwd warns if a command's directory is relative and will not be found from where the
// sandbox's commands usually start, as most people would expect. A path that begins with ~ names the
// home directory on purpose.
func warnRelativeCwd(ctx context.Context, a *cli.App, api *client.Client, r client.ExecRequest) {
	if r.Cwd == "" || r.Cwd == "~" || strings.HasPrefix(r.Cwd, "~/") || path.IsAbs(r.Cwd) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pathsTimeout)
	defer cancel()
	paths, err := api.FilesAs(r.User).SandboxPaths(ctx, r.SandboxID)
	if err != nil || paths.Home == paths.WorkingDir {
		return // The command itself will report a failure.
	}
	a.Warnf("--cwd %q means %q, because relative paths start at the home directory; to start at the sandbox's working directory, write %q",
		r.Cwd, path.Join(paths.Home, r.Cwd), path.Join(paths.WorkingDir, r.Cwd))
}
