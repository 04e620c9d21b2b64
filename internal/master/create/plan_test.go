package create

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

func TestThePrograms(t *testing.T) {
	image := template.ImageConfig{Entrypoint: []string{"entry"}, Cmd: []string{"default"}}
	words := strings.Fields
	for _, c := range []struct{ overCommand, overArgs, command, args, want string }{
		{"", "", "", "", "entry default"},
		{"", "a b", "", "", "entry a b"},
		{"run", "", "", "", "run"},
		{"run", "a", "", "", "run a"},
		{"run", "a", "", "b", "run b"},
		{"run", "a", "other", "", "other"},
		{"", "", "", "b", "entry b"},
	} {
		over := client.FromImageRequest{WritableLayerSize: "1Gi", ExposedPorts: []int{80, 443}, Overrides: &client.ContainerOverride{Command: words(c.overCommand), Args: words(c.overArgs)}}
		req := client.SandboxCreateRequest{Containers: []client.Container{{Command: words(c.command), Args: words(c.args)}}}
		got, ports, err := mergeTwice(over, image, req)
		if err != nil || strings.Join(got, " ") != c.want || len(ports) != 2 {
			t.Errorf("%+v: %v, ports %v, %v", c, got, ports, err)
		}
	}
}

// mergeTwice lays a request over its template as a transaction that runs again
// does.
func mergeTwice(over client.FromImageRequest, image template.ImageConfig, req client.SandboxCreateRequest) (command []string, ports []int32, err error) {
	stored, err := json.Marshal(over)
	p := plan{req: req, template: template.Definition{Request: stored}, artifact: template.Artifact{ImageConfig: image}}
	for range 2 {
		err = errors.Join(err, p.merge())
	}
	return p.spec.Command, p.spec.Ports, err
}
