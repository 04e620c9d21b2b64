package defaults_test

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/service"
)

func checkRelativePaths(w world) {
	s := w.create(w.newTemplate(nil, &client.ContainerOverride{WorkingDir: "/app"}))
	ctx, local := w.t.Context(), filepath.Join(w.t.TempDir(), "a:b")
	w.Check(os.WriteFile(local, []byte("new"), 0o644))
	for _, name := range []string{"note", "~/home"} {
		w.Must("sandbox", "cp", local, s.id+":"+name)
	}
	w.Check(w.Master.MakeDirectory(ctx, s.id, "src"))
	w.equal("what a command finds", s.shell("busybox cat note ~/home; busybox ls -d /app/src"), "newnew/app/src")
	w.equal("a relative directory", s.do("exec", "--cwd", "src", "--", "busybox", "pwd"), "/app/src")
	s.do("exec", "--detach", "--cwd", "src", "--", "busybox", "touch", "mark")
	w.Eventually("the file of a background command", func() bool {
		_, err := w.Master.StatFile(ctx, s.id, "src/mark")
		return err == nil
	})

	s.shell("echo changed >note")
	var content strings.Builder
	w.Check(w.Master.ReadFile(ctx, s.id, "./src/../note", &content))
	w.equal("a download", content.String(), "changed\n")
	w.Check(w.Master.RemoveFile(ctx, s.id, "note"))
	w.equal("what remains", s.shell("busybox ls"), "src")
}

func checkImageCommand(w world) {
	entrypoint := service.File{Name: "entry", Mode: 0o755, Body: "#!/usr/bin/busybox sh\nexport ACTIVATED=yes\nexec /usr/bin/busybox \"$@\"\n"}
	image := service.ImageThatRuns(w.t, w.Registry, "job", []string{"/entry"}, []string{"sh", "-c", "echo default | busybox tee /ran"}, append(w.files, entrypoint)...)
	run := func(args ...string) string {
		return strings.TrimSpace(w.Must(append([]string{"sandbox", "run", "--image", image}, args...)...))
	}
	const report = "echo ${ACTIVATED:-no} $(busybox ps | busybox grep -c 'te[e]') $(busybox cat /ran 2>/dev/null)"
	w.equal("a command", run("--", "sh", "-c", report), "yes 0")
	w.equal("no command", run(), "default")
	w.equal("another entrypoint", run("--entrypoint", "busybox", "--", "sh", "-c", report), "no 0")
	w.refuses("no command", "sandbox", "run", "--image", image, "--entrypoint", "")
}

func checkCommas(w world) {
	s := w.create(template, "--env", "OPTS=-Da=1,b=2", "--label", "note=a=1,b=2")
	w.equal("a variable", s.do("exec", "--timeout", "0", "--env", "MORE=x=1,y=2", "--", "bash", "-c", "echo $OPTS $MORE $b$y"), "-Da=1,b=2 x=1,y=2")
	w.equal("a label", s.info().Labels["note"], "a=1,b=2")
	w.refuses("timeout(1)", "sandbox", "exec", "--detach", "--timeout", "5s", s.id, "--", "true")
}

func checkAmbiguity(w world) {
	w.AddTemplate("twice", w.image)
	w.create("twice").do("snapshot", "--name", "twice")
	w.refuses("names both", "sandbox", "create", "twice")
	w.refuses("--tenant", "run", "list", "--as-tenant", "other")
}
