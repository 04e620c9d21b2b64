package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/service"
)

func (u *up) testRunOfImages(t *testing.T) {
	busybox, err := os.ReadFile(service.Busybox(t))
	check(t, err)
	registry := service.Registry(t)
	files := []service.File{
		{Name: "bin/busybox", Body: string(busybox), Mode: 0o755},
		{Name: "bin/sh", Link: "busybox"},
		{Name: "entry", Body: "#!/bin/sh\nexport ACTIVE=yes\nexec \"$@\"\n", Mode: 0o755},
	}
	for i, c := range []struct {
		entrypoint, cmd []string
		want            string
	}{
		{nil, nil, "."},
		{nil, []string{"nosuch"}, "."},
		{[]string{"/entry"}, []string{"sh", "-c", ": >/tmp/job"}, "yes."},
	} {
		image := service.ImageThatRuns(t, registry, fmt.Sprint("image:", i), c.entrypoint, c.cmd, files...)
		code, out, errs := u.run("", "sandbox", "run", "--disk", "32Mi", "--image", image, "--", "sh", "-c", "test ! -e /tmp/job && echo $ACTIVE.")
		if code != 0 || out != c.want+"\n" || strings.Contains(errs, "Warning:") {
			t.Errorf("%+v: status %d, %q, %s", c, code, out, errs)
		}
	}
	broken := service.ImageThatRuns(t, registry, "broken:1", nil, []string{"nosuch"}, files...)
	u.wantFailure(t, "sandbox run --disk 32Mi --image "+broken, "nosuch")
}

func (u *up) testRunCreatesItsDirectory(t *testing.T) {
	for flags, want := range map[string]string{
		"-w /job/deep": "/job/deep", "-w job": "/job", "-w /job -u 1234": "/job",
	} {
		line := append(strings.Fields("sandbox run box "+flags), "sh", "-c", ": >writable && pwd")
		if got := u.succeed(t, line...); got != want {
			t.Errorf("%s: got %q, want %q", flags, got, want)
		}
	}
	u.succeed(t, "sandbox", "run", "box", "--read-only", "-w", "/bin", "echo")
	u.wantFailure(t, "sandbox run box --read-only -w /job echo", "create the working directory")
	u.wantFailure(t, "sandbox run box -w /etc/passwd echo", "not a directory")
}
