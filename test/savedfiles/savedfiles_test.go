// Package savedfiles_test compares a sandbox's files before and after each way of saving them.
package savedfiles_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

var (
	drivers  = []string{"runsc", "oci"}
	aclNames = []string{"system.posix_acl_access", "system.posix_acl_default"}
)

func TestRandomFiles(t *testing.T) {
	tier.Slice(t)
	randomFiles(t, tier.Size(1, 1, 2), drivers...)
}

func TestRandomFilesOnMicroVM(t *testing.T) {
	tier.Long(t)
	randomFiles(t, 1, "microvm")
}

func randomFiles(t *testing.T, seeds int, drivers ...string) {
	c := start(t)
	image := service.BusyboxImage(t, c.Registry, "sh", "cat", "chmod", "sync")
	for n := range uint64(seeds) {
		seed := tier.Seed(t) + n
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rig{c.For(t), t}
			change := func(n uint64) string { return fmt.Sprintf("/filetree change %d 500", seed*10+n) }
			template := r.build(image, fmt.Sprint("random-", seed), change(0), change(1))
			for _, driver := range drivers {
				t.Run(driver, func(t *testing.T) {
					rig{c.For(t), t}.saveInEveryWay(template, driver, change(2)+" && chmod 751 /", change(3))
				})
			}
		})
	}
}

func TestRealWork(t *testing.T) {
	tier.Long(t)
	c := start(t)
	debs, err := exec.CommandContext(t.Context(), service.Tool("..", "scripts", "debian-mirror.sh")).Output()
	c.Check(err)
	mirror := httptest.NewServer(http.FileServer(http.Dir(strings.TrimSpace(string(debs)))))
	defer mirror.Close()
	c.MustSlowly(c.Dir, "tpl", "starter", "base", "--mirror", mirror.URL, "--security-mirror", "none")
	// The build's work is undone, so that each sandbox repeats it over the template's files.
	const work, undo = "bash /work.sh", "rm -r /opt/* && pip uninstall -y --break-system-packages extra && dpkg -P extra"
	template := rig{c, t}.build("template://base", "worked", "/filetree change 1 500", work+" iproute2")
	for _, driver := range []string{"runsc", "oci", "microvm"} {
		t.Run(driver, func(t *testing.T) {
			last := "true"
			if driver == "microvm" {
				// Under emulation, each listing of the whole image would take minutes, so the work ends by deleting most of it.
				last = "rm -rf /usr/{share,include,lib/git-core,bin/git*} /usr/lib/*-gnu/{gconv,perl*,libperl*,libnode*,libicu*}"
			}
			rig{c.For(t), t}.saveInEveryWay(template, driver, "/filetree change 2 500 && "+undo+" && "+work+" procps && bash -c '"+last+"'", undo)
		})
	}
}

func start(t *testing.T) *cluster.Cluster {
	return cluster.Start(t, cluster.Options{Env: service.DriverEnv("microvm", "PADDOCK_DRIVERS=runsc,oci,microvm", "PADDOCK_DEFAULT_DRIVER=runsc")})
}

type rig struct {
	*cluster.Cluster
	t *testing.T
}

func (r rig) run(args ...string) string {
	r.t.Helper()
	return strings.TrimSpace(r.MustSlowly(r.Dir, args...))
}

func (r rig) shell(id, script string) string {
	r.t.Helper()
	return r.run("sandbox", "exec", "--timeout", "10m", "--user", "root", id, "--", "sh", "-c", script)
}

// build runs two steps, and compares the template with what the second one left.
func (r rig) build(from, alias, first, second string) string {
	dir := r.t.TempDir()
	r.Check(exec.CommandContext(r.t.Context(), "cp", runtimetest.Build(r.t, "test/savedfiles/filetree"), "work.sh", dir).Run())
	dockerfile := fmt.Appendf(nil, "FROM %s\nUSER root\nCOPY . /\nRUN %s\nRUN %s && /filetree list >/listing\n", from, first, second)
	r.Check(os.WriteFile(filepath.Join(dir, "Dockerfile"), dockerfile, 0o600))
	result := r.Exec(r.SlowCommand(dir, "tpl", "build", "--alias", alias, dir))
	if result.Code != 0 {
		r.t.Fatal(result.Stderr)
	}
	if !strings.Contains(result.Stderr, "does not keep sockets and devices") {
		r.t.Errorf("the build does not report what it left out:\n%s", result.Stderr)
	}
	id := r.run("sandbox", "create", alias, "--driver", "oci")
	r.compare("a build", r.parse(r.shell(id, "cat /listing")).inImage("nanoseconds"), r.list(id).inImage("nanoseconds"))
	r.run("sandbox", "delete", id)
	return alias
}

// saveInEveryWay runs the script first, and later the script second on restored files.
func (r rig) saveInEveryWay(template, driver, first, second string) {
	id := r.run("sandbox", "create", template, "--driver", driver)
	r.shell(id, first)
	want := r.list(id)
	check := func(after, sandbox string) {
		r.t.Helper()
		if r.compare(after, want, r.list(sandbox)); sandbox != id {
			r.run("sandbox", "delete", sandbox)
		}
	}
	r.run("sandbox", "pause", id)
	r.run("sandbox", "resume", id)
	check("a pause", id)
	r.run("sandbox", "pause", id)
	r.run("sandbox", "resume", "--files-only", id)
	check("a files-only resume", id)
	snapshot := r.run("sandbox", "snapshot", id)
	check("a snapshot", id)
	check("a clone", r.run("sandbox", "clone", id))

	r.shell(id, second)
	atSnapshot := want
	want = r.list(id)
	check("a clone without memory", r.run("sandbox", "clone", "--memory=false", id))
	if driver != "microvm" {
		r.crash(id)
		check("a crash", id)
	}
	r.losePower(id)
	r.run("sandbox", "resume", id)
	check("an autosave", id)

	want = atSnapshot
	r.run("sandbox", "rollback", id, snapshot)
	check("a rollback", id)

	r.run("tpl", "commit", id, "--alias", template+driver)
	if log := r.run("sandbox", "logs", id); !strings.Contains(log, "a commit does not keep sockets") {
		r.t.Errorf("the commit does not report what it left out:\n%s", log)
	}
	var hidden []string
	if driver == "runsc" { // gVisor does not read a template's ACLs
		hidden = aclNames
	}
	committed := r.run("sandbox", "create", template+driver, "--driver", driver)
	r.compare("a commit", want.inImage(hidden...), r.list(committed).inImage(hidden...))
	r.run("sandbox", "delete", id, committed)
}

// crash kills the runtime of a sandbox that has synced its files, and resumes it.
func (r rig) crash(id string) {
	r.shell(id, "sync")
	_, e := hostdisk.Of(r.t, r.Cluster).Sandbox(id)
	r.Check(e.Kernel.Kill())
	r.Eventually("the sandbox is paused", func() bool { return strings.Contains(r.Try("sandbox", "info", id).Stdout, "PAUSED") })
	r.run("sandbox", "resume", id)
}

// losePower kills Paddock and the sandbox after a sync.
func (r rig) losePower(id string) {
	_, e := hostdisk.Of(r.t, r.Cluster).Sandbox(id)
	r.shell(id, "sync")
	r.Process("up").Kill()
	r.Check(e.Kernel.Kill())
	r.Eventually("the sandbox's end", func() bool { return !e.Kernel.Alive() })
	r.Spawn("up", "up")
	r.WaitReady()
	r.Eventually("the sandbox is paused", func() bool { return strings.Contains(r.Try("sandbox", "info", id).Stdout, "PAUSED") })
}

// tree has the properties of each path.
type tree map[string]map[string]string

func (r rig) list(id string) tree { return r.parse(r.shell(id, "/filetree list")) }

func (r rig) parse(listing string) (t tree) {
	r.Check(json.Unmarshal([]byte(listing), &t))
	return t
}

// inImage removes what a template does not hold, and further properties.
func (t tree) inImage(ignored ...string) tree {
	for path, file := range t {
		if slices.Contains([]string{"socket", "char", "block"}, file["type"]) {
			delete(t, path)
		}
		maps.DeleteFunc(file, func(key, _ string) bool { return key == "atime" || slices.Contains(ignored, key) })
	}
	return t
}

func (r rig) compare(after string, want, got tree) {
	r.t.Helper()
	all := maps.Clone(want)
	maps.Copy(all, got)
	var differences []string
	for path := range all {
		if !maps.Equal(want[path], got[path]) {
			differences = append(differences, fmt.Sprintf("%.100s\n\twas %.70v\n\tnow %.70v", path, want[path], got[path]))
		}
	}
	if n := len(differences); n > 0 {
		r.t.Errorf("after %s, %d of %d paths differ:\n%s", after, n, len(all), strings.Join(differences[:min(n, 5)], "\n"))
	}
}
