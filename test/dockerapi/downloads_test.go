package dockerapi

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerrig"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

const (
	mirror = "mirror." + rig.Domain
	model  = "model." + rig.Domain
)

// frozenWorld has a mirror, which responds with the edition and the path, and a second image with curl.
type frozenWorld struct {
	world
	curl string
}

// harness returns `paddock docker FLAGS -- sh -c SCRIPT`. In the script, `get PATH` and `fetch PATH` download from the
// mirror in a new container, of BusyBox and of the image with curl.
func (w frozenWorld) harness(t *testing.T, flags, script string) started {
	t.Helper()
	const functions = `echo began
		get() { docker run --rm "$IMAGE" wget -qO- "http://$MIRROR/$1"; }
		fetch() { docker run --rm "$CURL" curl -sS "https://$MIRROR/$1"; }
	`
	cmd := dockerrig.Wrap(t, w.Cluster, slices.Concat(strings.Fields(flags), small), "sh", "-c", functions+script)
	cmd.Env = append(cmd.Env, "IMAGE="+w.image, "CURL="+w.curl, "MIRROR="+mirror)
	return start(t, cmd)
}

// want checks a harness's output, and that its status is 125 with the given parts in the final report, or else 0.
func (s started) want(t *testing.T, output string, reported ...string) {
	t.Helper()
	got, status := s.finish(t)
	_, report, _ := strings.Cut(s.stderr.String(), "error: ")
	missing := slices.ContainsFunc(reported, func(part string) bool { return !strings.Contains(report, part) })
	if got != output || missing || status != 125*min(len(reported), 1) {
		t.Errorf("got status %d and %q, want %q and the report %q; errors:\n%s", status, got, output, reported, s.stderr)
	}
}

func TestDownloads(t *testing.T) {
	needClients(t)
	internet := rig.NewInternet(t)
	var edition atomic.Value
	edition.Store("first")
	internet.Serve(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/large" {
			_, _ = out.Write(make([]byte, 32<<20))
		}
		_, _ = io.WriteString(out, edition.Load().(string)+r.URL.Path+"\n")
	}))
	w := frozenWorld{world: newWorld(t, cluster.Options{Roles: cluster.SandboxRoles, Env: internet.Env})}
	w.curl = service.GitImage(t, w.Registry, internet.Files()...)
	for flags, want := range map[string]string{
		"--record fresh": "paddock tpl starter base", "--replay absent": "volume_not_found", "--replay frozen:task": "names each task after",
		"--record frozen --replay frozen": "cannot be combined", "--live " + model: "needs --record or --replay",
	} {
		if out, err := dockerrig.Wrap(t, w.Cluster, strings.Fields(flags), "true").CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: got %v, want an error with %q:\n%s", flags, err, want, out)
		}
	}
	w.Must("volume", "delete", "fresh") // The first recording has created it.
	w.Must("tpl", "create-from-image", "--image", w.image, "--alias", "base", "--cpu", "200m", "--memory", "192Mi")
	w.Must("volume", "create", "frozen", "--size", "32Mi")

	// Containers of one image record side by side, and one is never removed by the harness.
	// A body may arrive in pieces, so echo writes each as one line.
	w.harness(t, "--record frozen --live "+model+" --pull "+w.image, `
		{ echo "$(get a)" & echo "$(get b)" & echo "$(fetch c)" & wait; } | sort
		docker run --name left "$IMAGE" wget -qO- "http://$MIRROR/d" "http://`+model+`/live"
		docker run --rm --network none "$IMAGE" true`,
	).want(t, "first/a\nfirst/b\nfirst/c\nfirst/d\nfirst/live\n")
	edition.Store("second")
	w.harness(t, "--record frozen", "get b").want(t, "second/b\n")
	w.harness(t, "--record frozen", "get large >/dev/null; true").want(t, "", "volume is full", "http://"+mirror+"/large")
	w.harness(t, "--replay frozen --live "+model, `docker run --rm "$IMAGE" wget -qO- "http://$MIRROR/a" "http://`+model+`/live"`).want(t, "first/a\nsecond/live\n")
	w.wantOnlyVolume(t, "frozen")

	t.Run("a lost sandbox frees its temporary volume at once", func(t *testing.T) {
		harness := w.harness(t, "--record frozen", `docker run -d --name lost "$IMAGE" sleep 1000 >/dev/null; echo created; cat`)
		_, err := harness.output.ReadString('\n')
		testkit.Must(t, err)
		w.Must("sandbox", "delete", w.sandboxOf(t, "lost").SandboxID)
		testkit.Eventually(t, "the volume is deleted", func() bool { return !strings.Contains(w.Must("volume", "list"), ".part-") })
		harness.want(t, "", "lost: ")
	})

	internet.CutOff()
	w.harness(t, "--replay frozen", `get a; get b; fetch c; get d
		IMAGE=$(docker inspect -f '{{.Id}}' "$IMAGE") get a`).want(t, "first/a\nsecond/b\nfirst/c\nfirst/d\nfirst/a\n")

	t.Run("misses", func(t *testing.T) {
		w.harness(t, "--replay frozen", `get c; docker run --name kept "$IMAGE" wget -qO- "http://$MIRROR/new?token=1"; fetch a >/dev/null`).
			want(t, "", "http://"+mirror+"/c", "kept: http://"+mirror+"/new", "https://"+mirror+"/a", "does not have this download")
		// A server without the option judges a container that it uses, and not one that it only removes.
		w.harness(t, "", "docker start -a kept; true").want(t, "", "kept: http://"+mirror+"/new")
		w.harness(t, "", "docker rm kept").want(t, "kept\n")
	})
	t.Run("the incidents outlast a removal by another server", func(t *testing.T) {
		harness := w.harness(t, "--replay frozen", `docker run -d --name taken "$IMAGE" sh -c "wget -qO- http://$MIRROR/new; : >/done; sleep 1000" >/dev/null; echo created; cat`)
		_, err := harness.output.ReadString('\n')
		testkit.Must(t, err)
		w.Must("sandbox", "exec", w.sandboxOf(t, "taken").SandboxID, "--", "sh", "-c", "until [ -e /done ]; do sleep 0.1; done")
		w.harness(t, "", "docker rm -f taken").want(t, "taken\n")
		harness.want(t, "", "taken: http://"+mirror+"/new")
	})
	t.Run("a damaged body", func(t *testing.T) {
		w.Must("sandbox", "run", "base", "--volume", "frozen:/r", "--", "sh", "-c", "cd /r && sed -i s/first/wrong/ $(grep -l ^first/a *)")
		w.harness(t, "--replay frozen", "get a; get d").want(t, "first/d\n", "http://"+mirror+"/a", "damaged")
	})
}

// wantOnlyVolume checks that the recordings have left neither a sandbox nor a temporary volume.
func (w world) wantOnlyVolume(t *testing.T, name string) {
	t.Helper()
	sandboxes, err := w.Master.ListSandboxes(t.Context(), client.SandboxQuery{})
	testkit.Must(t, err)
	if volumes, err := w.Master.ListVolumes(t.Context()); err != nil || len(sandboxes) > 0 || len(volumes) != 1 || volumes[0].Name != name {
		t.Errorf("sandboxes %+v and volumes %+v remain: %v", sandboxes, volumes, err)
	}
}
