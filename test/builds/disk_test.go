package builds

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
)

func TestDiskSizes(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Options{})
	r.AddTemplate("parent", r.image, "--writable-layer-size", "48Mi")
	create := func(wantMiB string, args ...string) string {
		t.Helper()
		id := strings.TrimSpace(r.Must(append([]string{"sandbox", "create"}, args...)...))
		if got := r.sh(id, `echo $(($(stat -f -c '%b * %S' /) >> 20))`); got != wantMiB+"\n" {
			t.Errorf("sandbox create %v: the disk has %q MiB, want %s", args, got, wantMiB)
		}
		return id
	}

	dir := t.TempDir()
	r.check(os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM parent AS a\nFROM "+r.image+" AS b\nCOPY --from=a /bin/busybox /copy\nFROM a\n"), 0o600))
	for want, flags := range map[string][]string{"48": nil, "1024": {"--target", "b"}, "32": {"--writable-layer-size", "32Mi"}} {
		r.Must(append([]string{"tpl", "build", dir, "--alias", "child" + want}, flags...)...)
		create(want, "child"+want)
	}

	large := create("3072", "parent", "--disk", "3Gi")
	snapshot, err := r.api.CreateSnapshot(t.Context(), client.SnapshotRequest{SandboxID: large})
	r.check(err)
	create("3072", snapshot.SnapshotID)
	create("3072", snapshot.SnapshotID, "--disk", "3072Mi")
	job, err := r.api.Commit(t.Context(), client.CommitRequest{SnapshotID: snapshot.SnapshotID})
	r.check(err)
	create("3072", r.succeed(job).TemplateID)

	for want, args := range map[string][]string{
		"keeps its disk size": {snapshot.SnapshotID, "--disk", "4Gi"},
		"16Mi to 16Ti":        {"parent", "--disk", "1Mi"},
		"writable_layer_size": {"parent", "--disk", "large"},
		"disk":                {"parent", "--disk", "16Ti"},
	} {
		if got := r.Try(append([]string{"sandbox", "create"}, args...)...); got.Code == 0 || !strings.Contains(got.Stderr, want) {
			t.Errorf("%v: status %d, want %q: %s", args, got.Code, want, got.Stderr)
		}
	}
}

func TestNoexecDataDirectory(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Options{NoExec: true})
	o := r.build(r.request("FROM IMAGE\nRUN cp /bin/busybox /true && /true\n"))
	r.Must("volume", "create", "data", "--size", "32Mi")
	for dir, flags := range map[string][]string{"/opt": nil, "/data": {"--volume", "data:/data"}} {
		id := strings.TrimSpace(r.Must(append([]string{"sandbox", "create", o.TemplateID}, flags...)...))
		r.sh(id, "mkdir -p "+dir+"; cd "+dir+"; cp /bin/busybox echo; ./echo")
		r.Must("sandbox", "pause", id)
		r.Must("sandbox", "resume", id)
		if got := r.sh(id, dir+"/echo works"); got != "works\n" {
			t.Errorf("a program in %s printed %q", dir, got)
		}
		r.Must("sandbox", "delete", id)
	}
}
