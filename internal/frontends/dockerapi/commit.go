package dockerapi

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
)

// commitConfig returns the configuration of a container's image, with the overrides and the changes of a request.
func (c *container) commitConfig(r request) ([]byte, error) {
	var own containerConfig
	if err := readBody(r, &own); err != nil {
		return nil, err
	}
	base := c.Config
	if _, err := own.inherit(imageConfig{
		Entrypoint: base.Entrypoint, Cmd: base.Cmd, Env: base.Env, User: base.User, WorkingDir: base.WorkingDir,
		StopSignal: base.StopSignal, Labels: base.Labels, Healthcheck: base.Healthcheck,
	}); err != nil {
		return nil, err
	}
	// docker-py sends all changes as one value, with a line for each.
	plan, err := buildplan.Parse(client.BuildSpec{Dockerfile: "FROM base\n" + strings.Join(r.URL.Query()["changes"], "\n")})
	if err != nil {
		return nil, err
	}
	state := plan.NewState(buildplan.Config{
		Entrypoint: own.Entrypoint, Cmd: own.Cmd, User: own.User, WorkingDir: own.WorkingDir, StopSignal: own.StopSignal, Labels: own.Labels,
		Env:          slices.DeleteFunc(slices.Clone(own.Env), func(entry string) bool { return !strings.Contains(entry, "=") }),
		ExposedPorts: slices.Sorted(maps.Keys(base.ExposedPorts)), Healthcheck: own.Healthcheck.Parse(),
	})
	for _, step := range plan.Stages[len(plan.Stages)-1].Steps {
		op, err := step.Eval(state)
		if err == nil && (op.Run != nil || op.Copy != nil) {
			err = invalid("%.100s is not a valid change command", step.Text)
		}
		if err != nil {
			return nil, err
		}
	}
	return json.Marshal(state.Config.Image())
}

// commitContainer takes the files as of one moment, whatever the parameter pause says.
func (s *Server) commitContainer(w http.ResponseWriter, r request) error {
	defer s.track()()
	ctx := r.Context()
	c, err := s.find(ctx, r.param("container"))
	if err == nil {
		err = c.use()
	}
	if err != nil {
		return err
	}
	var name string
	if r.param("repo") != "" {
		name, err = requestedName(r)
	}
	config, configErr := c.commitConfig(r)
	if err = cmp.Or(err, configErr); err != nil {
		return err
	}
	settings := &client.CommitImage{Config: string(config), Exclude: []string{"/" + containerlink.StateDir}}
	for _, b := range c.Binds {
		settings.Exclude = append(settings.Exclude, b.Target)
		s.Warn("the image of container " + c.name + " lacks " + b.Target + ", which is a bind mount")
	}
	req := client.CommitRequest{RequestID: "docker-" + randomID()[:32], SandboxID: c.sandbox.SandboxID, Image: settings}
	// A reader keeps every server from pausing the sandbox before its files are saved.
	reader, err := c.openReader(false)
	if err != nil {
		return err
	}
	reader.uncount()
	defer reader.close()
	if c.trial().read(); c.failed() != nil {
		return c.failed()
	}
	img, err := s.runJob(ctx, func() (*client.Job, error) { return s.API.Commit(ctx, req) }, without([]string{name}, ""), func(string) {})
	if err != nil {
		s.blameJob(r, "(commit of "+c.name+")", err)
		return err
	}
	return reply(w, http.StatusCreated, object{"Id": img.id()})
}
