package tenants

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// networkVerdicts checks that a key gets one verdict on a policy, wherever it uses it. Nothing
// connects to the allowed addresses.
func (w *world) networkVerdicts(t *testing.T) {
	ctx, image := t.Context(), service.GitImage(t, w.Registry)
	master, cloud := client.New(w.master, w.owner), workspaces.New(w.CloudURL, w.owner, "first")
	build := func(api *client.Client, alias string, policy *client.NetworkConfig) error {
		job, err := api.CreateTemplateFromImage(ctx, client.FromImageRequest{SourceImageRef: image, Alias: alias, Network: policy})
		if err == nil {
			_, err = api.WaitForJob(ctx, job.JobID)
		}
		return err
	}
	check(t, build(w.Master, "mirror", &client.NetworkConfig{AllowOut: []string{"10.9.0.0/24"}}))
	w.Must("tpl", "share", "mirror")
	run := func(r workspaces.RunRequest) error {
		r.Repository, r.Prompt, r.Template = w.Git.URL(cluster.Repo), "write note.txt hello", "mirror"
		started, err := cloud.CreateRun(ctx, r)
		if err != nil {
			return err
		}
		if done := w.awaitRun(t, cloud, started); done.Status != "completed" {
			t.Errorf("an accepted run is %s: %+v", done.Status, done.Error)
		}
		return nil
	}
	for _, c := range []struct {
		grant, entry        string
		allowed, byTemplate bool
	}{
		{"--revoke", "0.0.0.0/0", true, false},
		{"--revoke", "10.9.0.0/16", false, false},
		{"--revoke", "10.9.0.5", true, true},
		{"--grant", "10.9.0.0/16", true, false},
	} {
		w.Must("tenant", "set", "first", c.grant, "private-networks")
		policy := &client.NetworkConfig{AllowOut: []string{c.entry}}
		_, err := master.PreviewSandbox(ctx, client.SandboxCreateRequest{TemplateID: "mirror", Network: policy})
		verdicts := map[string]error{
			"sandbox": err,
			"run":     run(workspaces.RunRequest{Network: policy}),
			"setup":   run(workspaces.RunRequest{Setup: &workspaces.RunSetup{Command: "true", NoCache: true, Network: policy}}),
		}
		if !c.byTemplate {
			verdicts["build"] = build(master, "", policy)
		}
		for use, err := range verdicts {
			if (err == nil) != c.allowed || err != nil && !strings.Contains(err.Error(), `"private_networks"`) {
				t.Errorf("%s with %+v: %v", use, c, err)
			}
		}
	}
}
