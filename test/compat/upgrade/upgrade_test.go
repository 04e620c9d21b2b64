// Package upgrade runs each release, replaces its programs with today's, and
// checks that everything the release stored is whole and usable.
package upgrade

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

const projects = "/api/v1/tenants/default/projects"

// stored is what the release leaves behind.
type stored struct {
	running, secure, pausedWithMemory, pausedWithFiles string // sandbox ids

	token, snapshot, project string
	projectRequest           string
	processes                map[string]string // pid by sandbox id
	records                  map[string]string // responses by URL
	metrics                  []string
}

// release has what differs between the upgrades from the releases.
type release struct {
	version    string
	oldRuntime bool // its gVisor is the one that today's runsc bundles
	// populate stores what only this release's test covers, and returns its check.
	populate func(*stored, *installation) (check func())
}

var (
	first  = release{"0.1.0", true, (*stored).addWorkspaceTenant}
	second = release{"0.2.0", true, (*stored).addTenantAndRuns}
)

const (
	// third is the last release without packs, events and reports of versions.
	third = "0.3.0"
	// fourth is the last release without names, eviction, direct transfers and images in packs.
	fourth = "0.4.0"
	// fifth is the last release without recordings, Docker's API, retirements everywhere and watched commands.
	fifth = "0.5.0"
)

func TestUpgrade(t *testing.T) {
	t.Parallel()
	upgradeRecent(t, cluster.NewestRelease, cluster.SQLite)
}

// TestUpgradeOnMariaDB is not parallel, because a process can have one Internet at a time.
func TestUpgradeOnMariaDB(t *testing.T) {
	tier.Long(t)
	upgradeRecent(t, cluster.NewestRelease, cluster.MariaDB)
}

// upgradeRecent upgrades 0.3.0 or a later release.
func upgradeRecent(t *testing.T, version string, database cluster.Database) {
	internet, in := newInternet(t), newInstallation(t, cluster.Options{Release: version, Database: database})
	in.Setenv(internet.Env...)
	hooks := newReceiver(in)
	add := func(s *stored, in *installation) func() {
		clone := prepareRuns(in, internet.Files()...)
		checks := inOrder(s.addTenant(in), addSecrets(in), s.addForks(in), s.addRuns(in, clone), addCachedSetup(in, clone, version), addOldGuest(in, version))
		if version > fifth {
			checks = inOrder(checks, addRecording(in), addStoppedContainer(in), addIgnoredPrivileges(in))
		}
		if version == third {
			return checks
		}
		return inOrder(addFormat4(in, hooks, "released"), checks)
	}
	testUpgrade(in, release{version, false, add}, busybox(t))
}

func TestUpgradeFromOlderReleases(t *testing.T) {
	tier.Long(t)
	databases := []cluster.Database{cluster.SQLite, cluster.MariaDB}
	for _, version := range []string{fifth, fourth, third} {
		for _, database := range databases {
			t.Run(version+"/"+string(database), func(t *testing.T) { upgradeRecent(t, version, database) })
		}
	}
	upgradeEarly(t, second, databases)
	upgradeEarly(t, first, databases)
}

// upgradeEarly upgrades 0.1.0 or 0.2.0 on each database.
func upgradeEarly(t *testing.T, from release, databases []cluster.Database) {
	image := busybox(t)
	for _, database := range databases {
		t.Run(from.version+"/"+string(database), func(t *testing.T) {
			t.Parallel()
			testUpgrade(newInstallation(t, cluster.Options{Release: from.version, Database: database}), from, image)
		})
	}
}

// inOrder combines checks.
func inOrder(checks ...func()) func() {
	return func() {
		for _, check := range checks {
			check()
		}
	}
}

func testUpgrade(in *installation, from release, image string) {
	in.start("PADDOCK_ON_STOP=keep")
	s := populate(in, image)
	checkOwn := from.populate(s, in)
	s.record(in)
	in.upgrade()

	s.checkRecords(in)
	checkOwn()
	in.Eventually("the removal of the runs' sandboxes", func() bool {
		return !strings.Contains(in.run("sandbox", "list", "-o", "json"), "paddock.dev/")
	})
	in.checkAdopted()
	in.checkFinalized(true)
	s.checkNewGuestsAreClosed(in)
	s.use(in)
	in.stop()

	in.start("PADDOCK_ON_STOP=pause")
	s.checkNewGuestsAreClosed(in)
	in.stop()
	for _, line := range in.leftovers() {
		in.t.Errorf("left behind with every sandbox paused: %s", line)
	}

	in.start("PADDOCK_ON_STOP=kill")
	s.checkPausedByTheStop(in)
	if from.oldRuntime {
		s.retireRuntime(in)
	}
	s.deleteAll(in)
	in.stop()
	for _, line := range in.leftovers() {
		in.t.Errorf("left behind: %s", line)
	}
}

func busybox(t *testing.T) string {
	program, err := os.ReadFile(service.Busybox(t))
	check(t, err)
	files := []service.File{{Name: "bin/busybox", Body: string(program), Mode: 0o755}, {Name: "root/"}, {Name: "etc/passwd", Body: "root:x:0:0:root:/root:/bin/sh\n"}}
	for _, tool := range []string{"sh", "cat", "sleep"} {
		files = append(files, service.File{Name: "bin/" + tool, Link: "busybox"})
	}
	return service.Image(t, service.Registry(t), "box:1", files...)
}

// field returns the first string called name in a JSON text.
func field(t *testing.T, text, name string) string {
	t.Helper()
	match := regexp.MustCompile(`"` + name + `": ?"([^"]+)"`).FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("no %s in %s", name, text)
	}
	return match[1]
}

func addBox(in *installation, image string) {
	in.run("tpl", "create-from-image", "--image", image, "--alias", "box", "--writable-layer-size", "32Mi", "--memory", "128Mi", "--cpu", "100m", "--env", "FROM=template")
}

func populate(in *installation, image string) *stored {
	s := &stored{processes: map[string]string{}, records: map[string]string{}}
	addBox(in, image)
	create := func(flags ...string) (id, response string) {
		response = in.run(append([]string{"sandbox", "create", "box", "-o", "json", "--label", "made=before", "--env", "OWN=value"}, flags...)...)
		id = field(in.t, response, "sandbox_id")
		in.shell(id, "echo "+id+" >/root/file")
		s.processes[id] = in.run("sandbox", "exec", "-d", id, "--", "sleep", "86400")
		return id, response
	}
	s.running, _ = create()
	s.pausedWithMemory, _ = create()
	s.pausedWithFiles, _ = create()
	id, response := create("--secure")
	s.secure, s.token = id, field(in.t, response, "envd_access_token")
	s.snapshot = field(in.t, in.run("sandbox", "snapshot", s.running, "--name", "before", "-o", "json"), "snapshot_id")
	in.run("sandbox", "pause", s.pausedWithMemory)
	in.run("sandbox", "pause", "--memory=false", s.pausedWithFiles)
	return s
}

// record saves the release's responses.
func (s *stored) record(in *installation) {
	audit := in.master + "/cube/audit"
	for url, want := range map[string]string{
		in.master + "/cube/template?template_id=box": `"alias":"box"`,
		in.master + "/cube/sandbox/list":             s.pausedWithFiles,
		in.master + "/cube/snapshots":                s.snapshot,
		audit:                                        s.pausedWithMemory,
		in.cloud + projects:                          `"name":"site"`,
	} {
		if s.records[url] = in.call(http.MethodGet, url, ""); !strings.Contains(s.records[url], want) {
			in.t.Fatalf("%s lacks %s: %s", url, want, s.records[url])
		}
	}
	s.records[audit+"?until="+time.Now().UTC().Format(time.RFC3339Nano)] = s.records[audit] // the upgrade adds entries
	delete(s.records, audit)
	s.metrics = metrics(in)
}

func (s *stored) addProject(in *installation) {
	s.projectRequest = fmt.Sprintf(`{"name":"site","repositoryUrl":%q,"defaultBranch":"main"}`, in.Git.URL("site"))
	in.Git.Create(in.t, "site", map[string]string{"README.md": "# Site\n"})
	s.project = in.call(http.MethodPost, in.cloud+projects, s.projectRequest)
}

// metrics returns the names of the metrics that are there before any event.
func metrics(in *installation) (names []string) {
	text := in.call(http.MethodGet, in.master+"/metrics", "") // of all roles
	for _, match := range regexp.MustCompile(`(?m)^(paddock_\w+) `).FindAllStringSubmatch(text, -1) {
		names = append(names, match[1])
	}
	if len(names) == 0 {
		in.t.Fatalf("no metrics in %s", text)
	}
	return names
}

// checkRecords checks that today's responses hold every value of the release's.
func (s *stored) checkRecords(in *installation) {
	compare := func(what, before, after string) {
		var was, is any
		check(in.t, json.Unmarshal([]byte(before), &was))
		check(in.t, json.Unmarshal([]byte(after), &is))
		for _, difference := range lost("", was, is) {
			in.t.Errorf("%s: %s", what, difference)
		}
	}
	for url, before := range s.records {
		compare(url, before, in.call(http.MethodGet, url, ""))
	}
	compare("the Project's creation, repeated", s.project, in.call(http.MethodPost, in.cloud+projects, s.projectRequest))
	today := metrics(in)
	for _, name := range s.metrics {
		if !slices.Contains(today, name) {
			in.t.Errorf("metric %s is gone", name)
		}
	}
}

// lost lists the values in was that is lacks. Objects may have gained fields.
func lost(path string, was, is any) (differences []string) {
	switch was := was.(type) {
	case map[string]any:
		now, _ := is.(map[string]any)
		for name, value := range was {
			postponed := name == "end_at" && now[name] != nil && fmt.Sprint(now[name]) > fmt.Sprint(value) // an outage is not idle time
			if name != "requestID" && !postponed {
				differences = append(differences, lost(path+"."+name, value, now[name])...)
			}
		}
	case []any:
		now, _ := is.([]any)
		if len(now) != len(was) {
			return []string{fmt.Sprintf("%s was %v and is %v", path, was, is)}
		}
		for i := range was {
			differences = append(differences, lost(fmt.Sprintf("%s[%d]", path, i), was[i], now[i])...)
		}
	default:
		if was != is {
			return []string{fmt.Sprintf("%s was %v and is %v", path, was, is)}
		}
	}
	return differences
}

// checkState checks the file and environment that populate gave the sandbox origin,
// in the sandbox id, and whether its process is there.
func (s *stored) checkState(in *installation, id, origin string, process bool) {
	in.t.Helper()
	// After a start from files, this shell may get the process's pid: the pattern must not match itself.
	script := `cat /root/file; echo $FROM $OWN; case "$(cat /proc/` + s.processes[origin] + `/cmdline)" in *sleep*8640[0]*) echo true;; *) echo false;; esac`
	if got, want := in.shell(id, script), fmt.Sprintf("%s\ntemplate value\n%t", origin, process); got != want {
		in.t.Errorf("sandbox %s has %q, want %q", id, got, want)
	}
}

// checkGuest checks whether a sandbox runs the installed guest.
func (in *installation) checkGuest(id string, current bool) {
	in.t.Helper()
	guest, err := os.ReadFile(filepath.Join(in.Bin, "paddock-guest"))
	check(in.t, err)
	in.run("sandbox", "cp", id+":/.paddock/guest", in.path("guest"))
	if got, err := os.ReadFile(in.path("guest")); err != nil || bytes.Equal(got, guest) != current {
		in.t.Errorf("sandbox %s: want the installed guest: %t (%v)", id, current, err)
	}
}

func (s *stored) checkIntact(in *installation, id string) {
	in.t.Helper()
	s.checkState(in, id, id, true)
}

func (s *stored) use(in *installation) {
	s.checkIntact(in, s.running)
	s.checkIntact(in, s.secure)
	in.run("sandbox", "cp", s.running+":/root/file", in.path("copy"))
	in.run("sandbox", "cp", in.path("copy"), s.running+":/root/new/copy")
	if got := in.shell(s.running, "cat /root/new/copy"); got != s.running {
		in.t.Errorf("the copied file holds %q", got)
	}

	in.run("sandbox", "resume", s.pausedWithMemory, s.pausedWithFiles)
	s.checkIntact(in, s.pausedWithMemory)
	s.checkState(in, s.pausedWithFiles, s.pausedWithFiles, false)
	s.checkState(in, in.run("sandbox", "create", s.snapshot), s.running, true)
	in.checkGuest(s.pausedWithMemory, false)
	in.checkGuest(s.pausedWithFiles, true)
	in.checkGuest(in.run("sandbox", "create", "box"), true)
	if report := in.run("tpl", "compat"); strings.Contains(report, "STALE") {
		in.t.Errorf("templates of the release are stale:\n%s", report)
	}

	// These were started or saved by the release's runtime, which may not be the installed one any more.
	in.run("sandbox", "pause", s.running, s.pausedWithMemory)
	in.run("sandbox", "resume", s.running, s.pausedWithMemory)
	s.checkIntact(in, s.running)
	s.checkIntact(in, s.pausedWithMemory)
	in.run("sandbox", "rollback", s.running, s.snapshot)
	s.checkIntact(in, s.running)
}

// checkPausedByTheStop resumes sandboxes that the cubelet paused without the master. One of them
// was still running on the release's runtime.
func (s *stored) checkPausedByTheStop(in *installation) {
	for _, id := range []string{s.running, s.secure} {
		in.Eventually("the master records the pause", func() bool {
			return strings.Contains(in.run("sandbox", "list", "--state", "PAUSED", "-o", "json"), id)
		})
		in.run("sandbox", "resume", id)
		s.checkIntact(in, id)
	}
}

// retireRuntime moves a sandbox from the release's gVisor to today's.
func (s *stored) retireRuntime(in *installation) {
	const version = "paddock-v0.0.0-20260905035102-160fafc42237"
	listed := func(row ...string) {
		in.t.Helper()
		if list := in.run("runtime", "list"); !regexp.MustCompile(strings.Join(row, " +")).MatchString(list) {
			in.t.Errorf("no row %q in:\n%s", row, list)
		}
	}
	listed(version, "kept", s.running, "running")
	listed(version, "kept", s.snapshot, "snapshot")
	listed("installed", s.pausedWithFiles, "paused")
	in.run("sandbox", "pause", s.running, s.secure)
	in.run("runtime", "retire", "--force", version)
	listed(version, "missing", s.running, "paused")
	if _, err := in.try("sandbox", "resume", s.running); err == nil || !strings.Contains(err.Error(), version) {
		in.t.Errorf("a resume on the retired runtime: %v", err)
	}
	in.run("sandbox", "resume", "--files-only", s.running)
	if _, err := in.try("sandbox", "rollback", s.running, s.snapshot); err == nil || !strings.Contains(err.Error(), "unchanged") {
		in.t.Errorf("a rollback to the retired runtime: %v", err)
	}
	s.checkState(in, s.running, s.running, false)
	listed("installed", s.running, "running")
}

func warnsOfOpenGuests(in *installation) bool {
	return regexp.MustCompile(`(?i)warn.*auth\.open_guests.*PADDOCK_OPEN_GUESTS=false`).MatchString(in.log())
}

func (*stored) checkNewGuestsAreClosed(in *installation) {
	if warnsOfOpenGuests(in) {
		in.t.Errorf("a warning about auth.open_guests in\n%s", in.log())
	}
	response := in.run("sandbox", "create", "box", "-o", "json")
	id, token := field(in.t, response, "sandbox_id"), field(in.t, response, "envd_access_token")
	if without, with := in.guestStatus(id, ""), in.guestStatus(id, token); without != 401 || with != 200 {
		in.t.Errorf("got %d without the token and %d with it", without, with)
	}
}

// deleteAll deletes everything, and waits until no file of a sandbox, snapshot or
// template is left.
func (s *stored) deleteAll(in *installation) {
	var list struct {
		Data []struct {
			ID string `json:"sandbox_id"`
		} `json:"data"`
	}
	check(in.t, json.Unmarshal([]byte(in.call(http.MethodGet, in.master+"/cube/sandbox/list", "")), &list))
	args, names := []string{"sandbox", "delete"}, []string{s.snapshot, field(in.t, s.records[in.master+"/cube/template?template_id=box"], "artifact_id")}
	for _, one := range list.Data {
		args, names = append(args, one.ID), append(names, one.ID)
	}
	owned := regexp.MustCompile(strings.Join(names, "|"))
	files := func() (left []string) {
		_ = filepath.WalkDir(in.path("data"), func(path string, _ fs.DirEntry, _ error) error { // files vanish meanwhile
			if owned.MatchString(path) {
				left = append(left, path)
			}
			return nil
		})
		return left
	}
	if len(files()) == 0 {
		in.t.Fatalf("no file in the data directory matches %s", owned)
	}
	in.run(args...)
	in.run("snapshot", "delete", s.snapshot)
	in.run("tpl", "delete", "box")
	defer func() {
		if left := files(); len(left) > 0 {
			in.t.Errorf("left behind: %v", left)
		}
	}()
	in.Eventually("the files to be removed", func() bool { return len(files()) == 0 })
}
