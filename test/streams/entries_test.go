package streams

import (
	"strings"

	"github.com/paddock-dev/paddock/client"
)

func fileCalls(r rig) {
	ctx, id, api := r.t.Context(), r.create(), r.Master
	r.shell(id, `cd /tmp; busybox mkdir -p tree/inner kept empty; echo hello >file; touch kept/file tree/inner/file
		for link in file:to-file kept:to-kept ../kept:tree/out missing:dangling loop:loop /:to-root; do busybox ln -s ${link%:*} ${link#*:}; done`)

	entry, err := api.StatFile(ctx, id, "/tmp/to-file")
	if err != nil || entry.Name != "to-file" || entry.Type != "file" || entry.SizeBytes != 6 || entry.LinkTarget != "/tmp/file" {
		r.t.Errorf("a link to a file: %+v, %v", entry, err)
	}
	stat := func(path string) error { _, err := api.StatFile(ctx, id, path); return err }
	mkdir := func(path string) error { return api.FilesAs("1234").MakeDirectory(ctx, id, path) }
	remove := func(path string) error { return api.RemoveFile(ctx, id, path) }
	removeTree := func(path string) error { return api.RemoveTree(ctx, id, path) }
	for _, step := range []struct {
		name  string
		call  func(string) error
		paths []string
		want  string
	}{
		{"stat", stat, []string{"/", "/dev/null", "/tmp/to-kept/", "/tmp/to-kept/file"}, ""},
		{"stat", stat, []string{"/tmp/missing", "/tmp/dangling", "/tmp/loop", "/tmp/file/", "/tmp/file/a/b"}, "file_not_found"},
		{"stat", stat, []string{"", "/a\x00", "/\xff"}, "invalid_input"},
		{"mkdir", mkdir, []string{"/tmp/a/b/c", "/tmp/a/b/c/", "/tmp/to-kept", "/"}, ""},
		{"mkdir", mkdir, []string{"", "/tmp/file", "/tmp/file/a", "/tmp/dangling"}, "invalid_input"},
		{"remove", remove, []string{"/tmp/missing", "/tmp/file/a"}, "file_not_found"},
		{"remove", remove, []string{"/tmp/tree"}, "state_conflict"},
		{"remove", remove, []string{"/tmp/to-file", "/tmp/dangling", "/tmp/loop", "/tmp/empty/"}, ""},
		{"remove a tree", removeTree, []string{"", "/", "//", "/tmp/..", "/tmp/kept/.", "/tmp/to-kept/", "/tmp/to-root/"}, "invalid_input"},
		{"remove a tree", removeTree, []string{"/tmp/tree", "/tmp/to-kept", "/tmp/to-root"}, ""},
		{"remove a tree", removeTree, []string{"/tmp/tree"}, "file_not_found"},
	} {
		for _, path := range step.paths {
			if err := step.call(path); code(err) != step.want || step.want == "" && err != nil {
				r.t.Errorf("%s %q: got %v, want %q", step.name, path, err, step.want)
			}
		}
	}
	r.want("what remains", r.shell(id, "cd /tmp; busybox find . | busybox sort | busybox xargs"), ". ./a ./a/b ./a/b/c ./file ./kept ./kept/file\n")
	r.want("the owners", r.shell(id, "busybox stat -c %u /tmp/a /tmp/a/b/c /tmp/kept"), "1234\n1234\n0\n")

	r.shell(id, "busybox rm /bin/sh")
	r.Check(mkdir("/tmp/without/shell"))
	r.Check(removeTree("/tmp/without"))
	r.Eventually("the audit log has the removal", func() bool {
		list, _, err := api.ListAuditPage(ctx, client.AuditQuery{Subject: id, Action: "sandbox.file_write"})
		r.Check(err)
		for _, e := range list {
			if e.Detail["operation"] == "remove_tree" && e.Detail["path"] == "/tmp/without" {
				return true
			}
		}
		return false
	})
}

func defaultDirectories(r rig) {
	ctx := r.t.Context()
	created, err := r.Master.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "box", Containers: []client.Container{{WorkingDir: "/app"}}})
	r.Check(err)
	id := created.SandboxID
	defer r.Must("sandbox", "delete", id)
	for user, home := range map[string]string{"": "/root", "1234": "/"} {
		paths, err := r.Master.FilesAs(user).SandboxPaths(ctx, id)
		if err != nil || paths.Home != home || paths.WorkingDir != "/app" {
			r.t.Errorf("the paths of user %q: %+v, %v", user, paths, err)
		}
	}
	_, err = r.Master.FilesAs("nobody-at-all").SandboxPaths(ctx, id)
	r.want("an unknown user", code(err), "invalid_input")

	r.Check(r.Master.MakeDirectory(ctx, id, "src"))
	for _, args := range []string{"exec --cwd src ID -- sh -c :", "exec -d --cwd src ID -- sh -c :", "shell --cwd src ID"} {
		cmd := r.SlowCommand(r.Dir, strings.Fields("sandbox "+strings.Replace(args, "ID", id, 1))...)
		if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "Warning") {
			r.t.Errorf("%s: %v: %s", args, err, out)
		}
	}
}

func helpfulErrors(r rig) {
	ctx, id, long := r.t.Context(), r.create(), strings.Repeat("x", 128<<10)
	many := make([]string, 25)
	for i := range many {
		many[i] = long[:100<<10]
	}
	for want, request := range map[string]client.ExecRequest{
		"argument 2 of the command is too long: it has 131072 bytes, and Linux allows less than 128 KiB": {Command: []string{"sh", "-c", long}},
		"the variable 'BIG' is too long: it has 131076 bytes, and Linux allows less than 128 KiB":        {Command: []string{"cat"}, Envs: map[string]string{"BIG": long}},
		"Linux usually allows 2 MiB": {Command: append([]string{"cat"}, many...)},
	} {
		request.SandboxID = id
		if _, err := r.Master.Exec(ctx, request, nil, nil); code(err) != "invalid_input" || !strings.Contains(err.Error(), want) {
			r.t.Errorf("got %v, want %q", err, want)
		}
	}
	r.shell(id, "#"+long[2:]) // This is the longest argument that fits.
}
