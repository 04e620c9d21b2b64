package paths_test

import (
	"archive/tar"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// layouts are the links of images whose /etc is /store/v1/etc. tmp is where /tmp leads.
var layouts = []struct {
	name, tmp string
	files     []service.File
}{
	{"chained", "/var/tmp", []service.File{
		{Name: "etc", Link: "store/bin/../etc"},
		{Name: "store/bin", Link: "/store/v1/bin"},
		{Name: "store/v1/bin/"},
		{Name: "tmp", Link: "/scratch"},
		{Name: "scratch", Link: "../var/tmp"},
		{Name: "var/tmp/", Mode: 0o1777},
	}},
	{"relative", "/var/tmp", []service.File{{Name: "etc", Link: "store/v1/etc"}, {Name: "tmp", Link: "var/tmp"}, {Name: "var/tmp/", Mode: 0o1777}}},
	{"absolute", "/run/new/tmp", []service.File{{Name: "etc", Link: "/store/v1/etc/"}, {Name: "tmp", Link: "/run/new/tmp"}}},
}

func TestLinkedDirectories(t *testing.T) {
	r := rig{Cluster: cluster.Start(t, cluster.Options{}), t: t}
	r.savesKeepLinks(0, "runsc")
	r.buildsKeepLinks()

	// A volume where /tmp leads must not be covered.
	r.run("volume", "create", "scratch", "--size", "64Mi")
	for _, script := range []string{"touch /tmp/kept", "[ -f /tmp/kept ]"} {
		id := r.run("sandbox", "create", layouts[0].name, "--volume", "scratch:"+layouts[0].tmp)
		r.shell(id, script)
		r.run("sandbox", "delete", id)
	}
}

func TestLinkedDirectoriesOfEachLayout(t *testing.T) {
	tier.Slice(t)
	eachLayout(t, "oci", "runsc", "oci")
}

func TestLinkedDirectoriesOnMicroVM(t *testing.T) {
	tier.Long(t)
	eachLayout(t, "microvm", "microvm")
}

func eachLayout(t *testing.T, extra string, drivers ...string) {
	c := cluster.Start(t, cluster.Options{Env: service.DriverEnv(extra, "PADDOCK_DEFAULT_DRIVER=runsc")})
	for i, layout := range layouts {
		t.Run(layout.name, func(t *testing.T) { rig{Cluster: c.For(t), t: t}.savesKeepLinks(i, drivers...) })
	}
}

// expectLinks checks the image's files, the generated ones, and what the script more tests.
func (r rig) expectLinks(after, id, tmp, more string) {
	r.t.Helper()
	script := `[ -L /etc ]; [ -L /tmp ]; [ "$(realpath /etc)" = /store/v1/etc ]; [ "$(realpath /tmp)" = ` + tmp + ` ]
		grep -q ^dev: /etc/passwd; [ "$(stat -c %a:%u /store/v1)" = 751:7 ]; [ "$(stat -Lc %a /tmp)" = 1777 ]
		[ -f /etc/resolv.conf ]; grep -q "$(cat /etc/hostname)" /etc/hosts; grep -q localhost /etc/hosts; touch /tmp/writable; ` + more
	if result := r.Exec(r.SlowCommand(r.Dir, "sandbox", "exec", "--user", "root", id, "--", "sh", "-exc", script)); result.Code != 0 {
		r.t.Errorf("after %s:\n%s", after, result.Stderr)
	}
}

func (r rig) savesKeepLinks(n int, drivers ...string) {
	layout := layouts[n]
	program, err := os.ReadFile(service.Busybox(r.t))
	r.Check(err)
	files := []service.File{
		{Name: "bin/busybox", Body: string(program), Mode: 0o755},
		{Header: &tar.Header{Name: "store/v1/", Typeflag: tar.TypeDir, Mode: 0o751, Uid: 7}},
		{Name: "store/v1/etc/passwd", Body: "root:x:0:0::/:/bin/sh\ndev:x:1000:1000::/:/bin/sh\n"},
		{Name: "store/v1/etc/hosts", Body: "the image's\n"},
	}
	for _, applet := range strings.Fields("sh cat grep realpath stat touch ln") {
		files = append(files, service.File{Name: "bin/" + applet, Link: "busybox"})
	}
	r.AddTemplate(layout.name, service.Image(r.t, r.Registry, layout.name, append(files, layout.files...)...))
	for _, driver := range drivers {
		const written = "[ -f /etc/mine ]; [ -f /tmp/mine ]; "
		expect := func(after, id, more string) { r.expectLinks(after+" under "+driver, id, layout.tmp, more) }
		id := r.run("sandbox", "create", layout.name, "--driver", driver)
		expect("a create", id, "touch /etc/mine /tmp/mine; ln /etc/hostname /name")
		first := r.shell(id, "cat /etc/hostname")
		if driver != "oci" {
			r.run("sandbox", "pause", id)
			r.run("sandbox", "resume", id)
			expect("a pause", id, written)
		}
		r.run("sandbox", "pause", id)
		r.run("sandbox", "resume", "--files-only", id)
		expect("a files-only resume", id, written+"[ -s /name ]")
		clone := r.run("sandbox", "clone", "--memory=false", id)
		expect("a clone", clone, written+`[ "$(cat /etc/hostname)" != `+first+` ]`)

		r.run("tpl", "commit", id, "--alias", layout.name+driver)
		committed := r.run("sandbox", "create", layout.name+driver, "--driver", driver)
		expect("a commit", committed, written)
		r.expectImageHosts(layout.name + driver)
		r.run("sandbox", "delete", id, clone, committed)

		id = r.run("sandbox", "create", layout.name, "--driver", driver, "--read-only")
		expect("a create with a read-only root", id, "if touch /etc/mine; then false; fi")
		if driver != "oci" {
			clone = r.run("sandbox", "clone", id)
			expect("a clone with a read-only root", clone, "")
			r.run("sandbox", "delete", clone)
		}
		r.run("sandbox", "delete", id)
	}
}

// image returns the host's copy of a template's ext4 file.
func (r rig) image(template string) string {
	r.t.Helper()
	artifact := regexp.MustCompile(`rfs-[0-9a-f]+`).FindString(r.run("tpl", "info", template))
	return filepath.Join(hostdisk.Of(r.t, r.Cluster).Dir, "images", artifact+".ext4")
}

// expectImageHosts checks that no sandbox's /etc/hosts has reached a template.
func (r rig) expectImageHosts(template string) {
	r.t.Helper()
	if got := r.run("image", "inspect", r.image(template), "--cat", "/store/v1/etc/hosts"); got != "the image's" {
		r.t.Errorf("template %s has the hosts file %q", template, got)
	}
}

// buildsKeepLinks builds on the first layout, and then lets RUN and COPY make the links.
func (r rig) buildsKeepLinks() {
	dir := r.t.TempDir()
	build := func(alias, dockerfile string) string {
		r.Check(os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(dockerfile), 0o600))
		r.run("tpl", "build", "--alias", alias, dir)
		return r.run("sandbox", "create", alias)
	}
	id := build("built", `FROM template://chained
RUN grep -q localhost /etc/hosts && touch /etc/mine /tmp/mine && echo changed >/etc/hosts
COPY --chown=dev Dockerfile /etc/
USER dev
RUN grep -q localhost /etc/hosts && [ -O /store/v1/etc/Dockerfile ]
`)
	r.expectLinks("a build", id, layouts[0].tmp, "[ -f /etc/mine ]; [ -f /tmp/mine ]")
	r.expectImageHosts("built")

	moved := build("moved", "FROM "+service.BusyboxImage(r.t, r.Registry, "grep", "ln", "mkdir", "mv")+`
RUN mkdir /store && mv /etc /tmp /store && ln -s /store/etc /store/tmp /
RUN grep -q localhost /etc/hosts && echo text >/etc/mine
`)
	r.shell(moved, "[ -L /etc ]; [ -L /tmp ]; grep -q text /etc/mine; grep -q localhost /store/etc/hosts")
	if result := r.Try("image", "inspect", r.image("moved"), "--cat", "/store/etc/hosts"); !strings.Contains(result.Stderr, "file_not_found") {
		r.t.Errorf("the builder's hosts file is in the template: %+v", result)
	}

	r.local(dir, "mkdir -p root/bin root/store/etc; cp "+service.Busybox(r.t)+` root/bin; cd root; ln -s /store/etc etc; ln -s store/tmp tmp
		ln -s busybox bin/sh; ln -s busybox bin/grep; echo dev:x:1000:1000::/:/bin/sh >store/etc/passwd`)
	const works = "[ -L /etc ] && [ -L /tmp ] && grep -q dev /etc/passwd && grep -q localhost /etc/hosts && echo >>/tmp/mine"
	copied := build("copied", "FROM scratch\nCOPY root /\nRUN "+works+"\n")
	r.shell(copied, works)
	r.run("sandbox", "delete", id, moved, copied)
}
