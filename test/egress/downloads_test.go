package egress_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

const (
	mirror   = "mirror." + rig.Domain
	download = "curl -sS https://" + mirror + "/?key=recorded"
)

// record returns a new volume whose task "one" has the response to download.
func (w world) record(volume string) string {
	w.Must("volume", "create", volume, "--size", "32Mi")
	s := sandbox{w, strings.TrimSpace(w.Must("sandbox", "create", template, "--timeout", "1h", "--record", volume+":one", "--live", neighbor))}
	s.want(digest("recorded"), download)
	s.want(digest("live"), "curl -sS https://"+neighbor+"/?key=live")
	s.want(refused, "curl -sS https://"+mirror+":8443")
	s.do("pause")
	s.do("resume")
	s.want(digest("plain"), "curl -sS http://"+mirror+"/?key=plain")
	s.do("delete")
	return volume
}

// wantProblem checks that the egress log lists a download that did not work.
func (s sandbox) wantProblem(problem, url string) {
	s.t.Helper()
	log, err := s.Master.SandboxEgress(s.t.Context(), s.id)
	if s.Check(err); !slices.ContainsFunc(log.Entries, func(e client.EgressEntry) bool { return e.Download == problem && e.URL == url }) {
		s.t.Errorf("the log lacks %q as %s: %+v", url, problem, log.Entries)
	}
}

func checkDownloads(w world) {
	volume := w.record("recording")
	listed := w.Must("volume", "downloads", volume, "--template", template)
	if strings.Count(listed, mirror) != 2 || strings.Contains(listed, neighbor) {
		w.t.Errorf("the recording has:\n%s", listed)
	}
	s := w.create(template, "--replay", volume+":one", "--live", neighbor, "--allow-internet-access", "--inject", api+":Authorization=secret")
	s.want(digest("recorded"), download)
	s.want(digest("live"), "curl -sS https://"+neighbor+"/?key=live")
	s.sends("secret")
	s.want("does not have this download", "curl -sS https://"+mirror+"/later?key=1")
	s.wantProblem(client.DownloadMissed, "https://"+mirror+"/later")
	s.want(refused, "curl -sS https://"+rig.OtherAddress+":8443")
	s.wantProblem(client.DownloadMissed, "")
	s.want("hidden", "busybox find / -xdev -name one.jsonl | busybox grep . || busybox grep vol- /proc/mounts || echo hidden")

	s.do("update", "--allow-internet-access=false")
	s.want("curl: (", download)
	s.do("update", "--allow-out", mirror)
	s.want(digest("recorded"), download)
	w.own(s.do("clone")).want(digest("recorded"), download)

	other := w.create(template, "--replay", volume+":two")
	other.want("does not have this task", download)
	other.wantProblem(client.DownloadFailed, "https://"+mirror+"/")
}

func TestDownloadsOnOCI(t *testing.T) {
	tier.Long(t)
	checkDownloads(newWorld(t, service.DriverEnv("oci")...))
}

func TestDownloadsOnMicroVM(t *testing.T) {
	tier.Long(t)
	checkDownloads(newWorld(t, service.DriverEnv("microvm")...))
}

// A replay needs no way out, and survives a crash of its host's processes, a copy of its volume and a restored backup.
func TestReplayWithoutTheInternet(t *testing.T) {
	tier.Long(t)
	w := newWorld(t)
	volume := w.record("recording")
	w.internet.CutOff()

	archive := w.Must("sandbox", "run", template, "--volume", volume+":/r:ro", "--", "busybox", "tar", "-C", "/r", "-c", ".")
	w.Must("volume", "create", "copy", "--size", "32Mi")
	unpack := w.Command("sandbox", "run", template, "-i", "--volume", "copy:/r", "--", "busybox", "tar", "-C", "/r", "-x")
	unpack.Stdin = strings.NewReader(archive)
	w.Check(unpack.Run())

	s := w.create(template, "--replay", "copy:one")
	s.want(digest("recorded"), download)
	w.Process("up").Kill()
	w.Up()
	s.await(digest("recorded"), download)
	s.wantProblem(client.DownloadFailed, "")

	s.do("pause")
	backup := filepath.Join(t.TempDir(), "backup")
	w.Must("backup", "--strict", backup)
	w.RestoreBackup(backup)
	s.do("resume")
	s.want(digest("recorded"), download)
	w.create(template, "--replay", volume+":one").want(digest("plain"), "curl -sS http://"+mirror+"/?key=plain")

	// The first recording creates its volume, even before the template is found.
	w.Try("sandbox", "create", "missing", "--record", "new")
	w.Must("volume", "info", "new")
}
