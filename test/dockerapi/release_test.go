package dockerapi

import (
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerrig"
)

func TestEarlierReleasesImagesRun(t *testing.T) {
	w := newWorld(t, cluster.Options{Release: "0.5.0", Roles: cluster.SandboxRoles})
	w.Must("tpl", "create-from-image", "--image", w.image, "--alias", "old")
	converted, err := w.Master.CreateSandbox(t.Context(), client.SandboxCreateRequest{Image: w.image})
	w.Check(err)
	w.Check(w.Master.DeleteSandbox(t.Context(), converted.SandboxID))
	w.InstallCurrent()
	for _, role := range cluster.SandboxRoles {
		w.Stop(role)
	}
	for _, role := range cluster.SandboxRoles {
		w.WaitStarted(w.Launch(role))
	}
	w.WaitReady()
	if out, err := dockerrig.Wrap(t, w.Cluster, small, "docker", "run", "--rm", "old", "true").CombinedOutput(); err != nil {
		t.Errorf("a container from the earlier release's template: %v\n%s", err, out)
	}
	// A pull takes over the template that the earlier release has converted.
	_, err = w.Master.PullImage(t.Context(), client.PullRequest{Image: w.image})
	w.Check(err)
	if found, err := w.Master.FindPulledImage(t.Context(), w.image); err != nil || found.TemplateID != converted.Sandbox.TemplateID {
		t.Errorf("the image stands for the template %q, %v; want %s", found.TemplateID, err, converted.Sandbox.TemplateID)
	}
	if list, err := w.Master.ListSandboxes(t.Context(), client.SandboxQuery{}); err != nil || len(list) > 0 {
		t.Errorf("sandboxes remain: %v, %v", list, err)
	}
}
