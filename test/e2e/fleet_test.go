package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	harness "github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// fleet is what a platform team runs: masters and template centres behind an
// address each, three hosts, and a database, a Redis and an object store that
// they share.
type fleet struct {
	*cluster
	image string
}

// newFleet prepares a fleet of which nothing runs.
func newFleet(t *testing.T) *fleet {
	t.Helper()
	f := &fleet{image: busybox(t, service.Registry(t), "box:1")}
	f.cluster = prepare(t, harness.Options{Masters: 2, Centers: 2, Hosts: 3, Database: harness.MariaDB, Balancer: service.HAProxy, Env: shortLeases})
	f.Setenv("PADDOCK_HOST_STALE_AFTER=5s")
	for _, name := range []string{"host0", "host1", "host2"} {
		f.data = append(f.data, filepath.Join(f.Dir, name))
	}
	return f
}

// launch starts members, with more in their environment.
func (f *fleet) launch(names string, more ...string) {
	f.t.Helper()
	for _, name := range strings.Fields(names) {
		f.live = append(f.live, f.Launch(name, more...))
	}
}

// end kills a member and waits until it is gone.
func (f *fleet) end(name string) {
	f.t.Helper()
	f.Process(name).Kill()
	f.crashed(name)
}

type shownJob struct {
	JobID     string `json:"job_id"`
	Status    string `json:"status"`
	ErrorCode string `json:"error_code"`
	Expected  int    `json:"expected_node_count"`
	Ready     int    `json:"ready_node_count"`
}

// submit asks for a template and does not wait for it.
func (f *fleet) submit(alias string) string {
	f.t.Helper()
	var j shownJob
	if err := json.Unmarshal([]byte(f.Must("tpl", "create-from-image", "--image", f.image, "--alias", alias, "--detach", "-o", "json")), &j); err != nil || j.JobID == "" {
		f.t.Fatalf("submit: %+v %v", j, err)
	}
	return j.JobID
}

// outcome waits for the end of a job.
func (f *fleet) outcome(id string) (j shownJob) {
	f.t.Helper()
	f.eventually("an end of job "+id, 2*time.Minute, func() bool {
		out, _, _ := f.run("", "tpl", "status", "--job-id", id, "-o", "json")
		return json.Unmarshal([]byte(out), &j) == nil && (j.Status == "READY" || j.Status == "FAILED")
	})
	return j
}

// nothingLeft waits until no bytes are anywhere.
func (f *fleet) nothingLeft() {
	f.t.Helper()
	for _, dir := range []string{filepath.Join(f.S3.Dir, f.S3.Bucket), filepath.Join(f.Dir, "host0/cubelet/images"), filepath.Join(f.Dir, "host1/cubelet/images"), filepath.Join(f.Dir, "host2/cubelet/images"), filepath.Join(f.Dir, "center0/work"), filepath.Join(f.Dir, "center1/work")} {
		f.eventually("an empty "+filepath.Base(filepath.Dir(dir))+"/"+filepath.Base(dir), time.Minute, func() bool {
			files, err := filesOf(dir)
			return err == nil && len(files) == 0
		})
	}
}

// filesOf returns the files below dir, but not what an S3 server keeps of its
// own there, nor what names a store.
func filesOf(dir string) (files []string, err error) {
	err = filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		switch {
		case os.IsNotExist(err):
			return nil
		case err != nil:
			return err
		case d.IsDir() && strings.HasPrefix(d.Name(), ".sgw"):
			return filepath.SkipDir
		case !d.IsDir() && d.Name() != ".store-id" && !isMark(d.Name()):
			files = append(files, path)
		}
		return nil
	})
	return files, err
}

func TestFleet(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.launch("master0 master1 center0 center1 host0 host1 host2")
	f.hosts(3)
	if j := f.outcome(f.submit("box")); j.Status != "READY" || j.Expected != 3 || j.Ready != 3 {
		t.Fatalf("job: %+v", j)
	}
	var boxes []string
	for range 3 {
		boxes = append(boxes, f.sandbox("box"))
	}
	for _, id := range boxes {
		if out := f.Must("sandbox", "exec", id, "--", "echo", "here"); out != "here\n" {
			t.Errorf("sandbox %s said %q", id, out)
		}
	}
	f.Must(append([]string{"sandbox", "delete"}, boxes...)...)
	f.Must("tpl", "delete", "box")
	f.nothingLeft()
}

// A process that dies for ever holds nobody up: those that are left end its
// work.
func TestFleetWithoutTheDead(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.launch("master0 master1 center0 center1 host0 host1 host2")
	f.hosts(3)
	deaths := []struct{ name, place string }{
		{"center0", "rootfs.before_rename"},
		{"master0", "master.resume.after_targets"},
		{"center0", "rootfs.pull"},
		{"center0", "rootfs.before_finish"},
		{"master0", "master.built.after_commit"},
		{"master0", "master.resume.after_distribute"},
	}
	for _, dead := range deaths[:tier.Size(2, len(deaths), len(deaths))] {
		other := strings.Replace(dead.name, "0", "1", 1)
		f.end(dead.name)
		f.end(other) // so that the work is sure to be the other's
		f.launch(dead.name, "PADDOCK_FAILPOINTS="+dead.place+"=crash")
		var id string
		f.eventually("a job", time.Minute, func() bool {
			var j shownJob
			out, _, code := f.run("", "tpl", "create-from-image", "--image", f.image, "--alias", "box", "--detach", "-o", "json")
			id = ""
			if code == 0 && json.Unmarshal([]byte(out), &j) == nil {
				id = j.JobID
			}
			return id != ""
		})
		f.crashed(dead.name)
		f.launch(other)
		f.hosts(3)
		j := f.outcome(id)
		t.Logf("%s dead at %s: %s %s", dead.name, dead.place, j.Status, j.ErrorCode)
		if j.Status != "READY" {
			if j = f.outcome(f.submit("box")); j.Status != "READY" {
				t.Fatalf("after %s: %+v", dead.place, j)
			}
		}
		f.launch(dead.name) // what it left in a directory of its own, only it can remove
		f.awaitBanners()
		f.converge()
		f.nothingLeft()
	}
}

// A host that is away does not keep a template from going, and loses it when
// it returns.
func TestFleetDeletesPastADeadHost(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.launch("master0 center0 host0 host1 host2")
	f.hosts(3)
	if j := f.outcome(f.submit("box")); j.Ready != 3 {
		t.Fatalf("job: %+v", j)
	}
	f.end("host2")
	_, _, _ = f.run("", "tpl", "delete", "box") // it may say that a host is away
	f.launch("host2")
	f.hosts(3)
	f.converge()
	f.nothingLeft()
}
