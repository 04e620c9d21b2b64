package tenants

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/fault"
)

// runs checks whose templates a tenant's runs can use, and who owns their sandboxes.
func (w *world) runs(t *testing.T) {
	volumes, err := client.New(w.master, w.owner).ListVolumes(t.Context())
	check(t, err)
	if len(volumes) != 2 || volumes[1].Name != "workspace-"+w.objects["WORKSPACE"] {
		t.Errorf("the Workspace's volume is not its tenant's: %+v", volumes)
	}

	third := workspaces.New(w.CloudURL, w.ungranted, "third")
	rejected := func(template string) {
		t.Helper()
		if run := w.run(t, third, template); run.Error == nil || run.Error.Code != "template_not_found" {
			t.Errorf("a run in template %s: %+v, error %+v", template, run, run.Error)
		}
	}
	rejected("operators")
	w.Must("tenant", "set", "third", "--grant", "run-templates")
	rejected(w.objects["TEMPLATE"])
	if run := w.run(t, third, "operators"); run.Status != "completed" {
		t.Errorf("a run in a granted template: %+v, error %+v", run, run.Error)
	}
	all, err := w.Master.With(client.WithTenant("third")).ListSandboxes(t.Context(), client.SandboxQuery{All: true})
	check(t, err)
	if len(all) != 1 || all[0].Status != client.SandboxTerminated {
		t.Errorf("the tenant's sandboxes after one run: %+v", all)
	}
}

// operatorsVolume checks that a Workspace keeps a volume of the operator's tenant, and removes it
// in the end. It deletes the first tenant's Workspace.
func (w *world) operatorsVolume(t *testing.T) {
	ctx, api, id := t.Context(), workspaces.New(w.CloudURL, w.owner, "first"), w.objects["WORKSPACE"]
	finish := func(operation workspaces.Operation, err error) {
		t.Helper()
		check(t, err)
		_, err = api.WaitOperation(ctx, operation.ID, nil)
		check(t, err)
	}
	change, err := api.StopWorkspace(ctx, id)
	finish(change.Operation, err)
	name := "workspace-" + id
	check(t, client.New(w.master, w.owner).DeleteVolume(ctx, name))
	_, err = w.Master.CreateVolume(ctx, client.VolumeCreateRequest{Name: name, SizeBytes: 64 << 20})
	check(t, err)

	change, err = api.StartWorkspace(ctx, id)
	finish(change.Operation, err)
	if volume, err := w.Master.GetVolume(ctx, name); err != nil || volume.Status != client.VolumeInUse {
		t.Errorf("the operator's volume: %+v, %v", volume, err)
	}
	deletion, err := api.DeleteProject(ctx, w.objects["PROJECT"])
	finish(deletion.Operation, err)
	if _, err := w.Master.GetVolume(ctx, name); !errors.Is(err, fault.VolumeNotFound) {
		t.Errorf("the operator's volume after the delete: %v", err)
	}
}

// commands checks `paddock tenant` and `paddock key`. It deletes the third tenant.
func (w *world) commands(t *testing.T) {
	c := w.For(t)
	matches := func(text, pattern string) {
		t.Helper()
		if !regexp.MustCompile(`(?m)` + pattern).MatchString(text) {
			t.Errorf("no %s in\n%s", pattern, text)
		}
	}
	c.Must("tenant", "set", "first", "--grant", "host-mounts", "--max-sandboxes", "5", "--max-cpu", "2500m", "--max-memory", "4Gi")
	matches(c.Must("tenant", "list"), `^first +host-mounts,sandboxes +5 +2.5 CPU +4 GiB +- +- +- +-$`)
	matches(c.Must("tenant", "show", "--api-key", w.readOnly), `^name: +first$`)
	matches(c.Must("key", "list", "--tenant", "first"), `^key-\w{12} +first +member +REVOKED `)
	matches(c.Must("volume", "list", "--as-tenant", "first"), `^volume-of-first `)
	matches(c.Try("model", "list", "--as-tenant", "first").Stderr, `.*--as-tenant does not apply`)
	for command, want := range map[string]string{
		"tenant set first":                          "nothing to change",
		"tenant set first --grant root":             "must be one of",
		"tenant set first --max-memory 512":         "needs a unit",
		"key create --tenant first --expires-in 0s": "must be positive",
		"tenant delete first":                       `sandboxes: 2, snapshots: 1, volumes: 2, templates: 1, Projects: 1, Workspaces: 1`,
	} {
		matches(c.Try(strings.Fields(command)...).Stderr, want)
	}

	c.Must("tenant", "delete", "third")
	matches(c.Try("agent", "list", "--tenant", "third", "--api-key", w.ungranted).Stderr, "was revoked")
}
