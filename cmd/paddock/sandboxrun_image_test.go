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
	const skips, also = "skips the image's entrypoint; if your command needs it, put it first: -- ", "beside your command: "
	for i, c := range []struct {
		entrypoint, cmd, before []string
		want                    []string // one for each warning
	}{
		{nil, nil, nil, nil},
		{nil, []string{"/bin/sh"}, nil, nil},
		{nil, []string{"/bin/sh", "-c", "sh"}, nil, nil},
		{nil, []string{"sh", "-c", ": >/tmp/job"}, nil, []string{also + "sh -c ': >/tmp/job';"}},
		{[]string{"sh"}, nil, []string{"/entry"}, []string{skips + "sh COMMAND"}},
		{[]string{"/entry"}, []string{"sh"}, nil, []string{skips + "/entry COMMAND", also + "/entry sh;"}},
		{[]string{"/entry"}, []string{"sh"}, []string{"/entry"}, []string{also + "/entry sh;"}},
	} {
		image := service.ImageThatRuns(t, registry, fmt.Sprint("image:", i), c.entrypoint, c.cmd, files...)
		line := append(append([]string{"sandbox", "run", "--disk", "32Mi", "--image", image, "--"}, c.before...), "sh", "-c", "echo $ACTIVE")
		code, out, errs := u.run("", line...)
		if code != 0 || (out == "yes\n") != (c.before != nil) || strings.Count(errs, "Warning:") != len(c.want) {
			t.Errorf("%+v: status %d, %q, %s", c, code, out, errs)
		}
		for _, want := range c.want {
			if !strings.Contains(errs, want) {
				t.Errorf("%+v: %s", c, errs)
			}
		}
	}
	broken := service.ImageThatRuns(t, registry, "broken:1", nil, []string{"nosuch"}, files...)
	u.wantFailure(t, "sandbox run --disk 32Mi --image "+broken+" sh -c :", "nosuch", "the image's own ENTRYPOINT or CMD")
}

func (u *up) testRunCreatesItsDirectory(t *testing.T) {
	for flags, want := range map[string]string{
		"-w /job/deep": "/job/deep", "-w job": "/root/job", "-w /job -u 1234": "/job",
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
