package upgrade

import (
	"errors"
	"os"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/client"
)

func faultCode(err error) string {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Code
	}
	return ""
}

// addOldGuest adds a sandbox with a background command. After the upgrade, its guest must serve the
// calls on commands and paths, or refuse them clearly.
func addOldGuest(in *installation, version string) func() {
	id := in.run("sandbox", "create", "box", "--timeout", "1h")
	in.shell(id, "cd /tmp; busybox mkdir -p /root tree; echo >tree/file; busybox ln -s tree link; busybox ln -s missing dangling")
	pid, err := strconv.ParseUint(in.run("sandbox", "exec", "-d", id, "--", "busybox", "sleep", "3600"), 10, 32)
	in.Check(err)

	return func() {
		key, err := os.ReadFile(in.path("data", "secrets", "api-key"))
		in.Check(err)
		ctx, api := in.t.Context(), client.New("http://"+in.master, strings.TrimSpace(string(key)))
		commands, err := api.ListCommands(ctx, id)
		if n := len(commands); err != nil || n == 0 || commands[n-1].PID != uint32(pid) || strings.Join(commands[n-1].Command, " ") != "busybox sleep 3600" {
			in.t.Errorf("the commands of an old guest: %+v, %v", commands, err)
		}
		if version <= fifth {
			_, err = api.WatchCommand(ctx, id, uint32(pid), client.WatchOptions{})
			in.want("a watch with an old guest", faultCode(err), "unsupported")
		}
		paths, err := api.SandboxPaths(ctx, id)
		in.Check(err)
		in.want("the home directory", paths.Home, "/root")
		in.want("the working directory", paths.WorkingDir, in.shell(id, "pwd"))

		for _, path := range []string{"/tmp/missing", "/tmp/dangling", "/tmp/tree/file/a/b"} {
			_, err := api.StatFile(ctx, id, path)
			in.want("the description of "+path, faultCode(err), "file_not_found")
		}
		in.want("the removal of a full directory", faultCode(api.RemoveFile(ctx, id, "/tmp/tree")), "state_conflict")
		in.Check(errors.Join(api.RemoveTree(ctx, id, "/tmp/link"), api.MakeDirectory(ctx, id, "/tmp/tree"), api.MakeDirectory(ctx, id, "/tmp/tree/a/b")))
		in.want("the files that remain", in.shell(id, "echo /tmp/tree/*"), "/tmp/tree/a /tmp/tree/file")
		in.Check(api.RemoveTree(ctx, id, "/tmp/tree"))
		in.run("sandbox", "delete", id)
	}
}
