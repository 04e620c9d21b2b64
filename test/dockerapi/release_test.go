package dockerapi

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerrig"
)

func TestEarlierReleaseIsRefusedClearly(t *testing.T) {
	w := newWorld(t, cluster.Options{Release: "0.5.0", Roles: cluster.SandboxRoles})
	w.Must("tpl", "create-from-image", "--image", w.image, "--alias", "old")
	w.InstallCurrent()
	refused := func(want string) {
		t.Helper()
		out, err := dockerrig.Wrap(t, w.Cluster, small, "docker", "run", "--rm", "old", "true").CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("got %v, want an error with %q:\n%s", err, want, out)
		}
	}
	refused("the master is too old")
	for _, role := range []string{"master", "templatecenter"} {
		w.Stop(role)
		w.WaitStarted(w.Launch(role))
	}
	w.WaitReady()
	refused("guest_outdated")
	if list, err := w.Master.ListSandboxes(t.Context(), client.SandboxQuery{}); err != nil || len(list) > 0 {
		t.Errorf("sandboxes remain: %v, %v", list, err)
	}
}
