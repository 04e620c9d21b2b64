package fromimage

import (
	"errors"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/cluster"
)

func TestPull(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Options{})
	image := r.push("app:1", "one")
	r.Must("tpl", "create-from-image", "--image", image, "--alias", "built", "--memory", "128Mi")
	notPulled := func(api *client.Client, name string) {
		t.Helper()
		if _, err := api.FindPulledImage(t.Context(), name); !errors.Is(err, fault.ImageNotFound) {
			t.Errorf("%s: got %v, want image_not_found", name, err)
		}
	}
	notPulled(r.Master, image)
	pulled, err := r.Master.PullImage(t.Context(), client.PullRequest{Image: image})
	r.Check(err)
	notPulled(r.Master, strings.TrimSuffix(image, ":1"))
	notPulled(r.tenant("other"), image)
	r.age(2)
	if found, err := r.Master.FindPulledImage(t.Context(), image); err != nil || found.TemplateID != pulled.TemplateID {
		t.Errorf("found %q, %v; want %s", found.TemplateID, err, pulled.TemplateID)
	}
	if list, err := r.Master.ListTemplates(t.Context(), client.TemplateQuery{Pulled: true}); err != nil || len(list) != 1 || list[0].TemplateID != pulled.TemplateID {
		t.Errorf("the pulled templates are %v, %v", list, err)
	}

	// A create from the image uses the same template, and no_start leaves out its command.
	req := request(image)
	req.Containers[0].NoStart = true
	s := r.create(r.Master, req)
	commands, err := r.Master.ListCommands(t.Context(), s.SandboxID)
	r.Check(err)
	s, err = r.Master.GetSandbox(t.Context(), s.SandboxID)
	r.Check(err)
	if s.TemplateID != pulled.TemplateID || len(commands) > 0 || s.StartExit != nil {
		t.Errorf("the sandbox has template %s, commands %v and the start command's exit %v", s.TemplateID, commands, s.StartExit)
	}
	r.Check(r.finish(s.SandboxID, "one"))
	req.Containers[0].Args = []string{"sh"}
	r.refused(r.Master, req, fault.InvalidInput)
}
