package create

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/paddock-dev/paddock/client"
)

func TestOverridingOneSettingOfASnapshotKeepsTheOthers(t *testing.T) {
	const parent = `{"command": ["serve"], "args": ["-v"], "working_dir": "/app", "envs": [{"key": "A", "value": "1"}], "resources": {"cpu": "2", "mem": "1Gi", "shm": "1Mi"}}`
	// Each override also describes how the result differs from the parent.
	for _, override := range []string{`{}`, `{"resources": {"cpu": "1"}}`, `{"resources": {"mem": "2Gi"}}`, `{"args": ["-q"]}`, `{"command": ["sh"], "args": null}`} {
		decode := func(layers ...string) []client.Container {
			var c client.Container
			for _, layer := range layers {
				if err := json.Unmarshal([]byte(layer), &c); err != nil {
					t.Fatal(err)
				}
			}
			return []client.Container{c}
		}
		var p plan
		p.from.Request, p.req.Containers = []byte(`{"containers": [`+parent+`]}`), decode(override)
		request := p.req
		if err := p.inherit(); err != nil || !reflect.DeepEqual(p.req.Containers, decode(parent, override)) {
			t.Errorf("%s gives %+v: %v", override, p.req.Containers, err)
		}
		if !reflect.DeepEqual(request.Containers, decode(override)) {
			t.Errorf("%s: the caller's request changed", override)
		}
	}
}

func TestContainerVariablesAreMergedByKey(t *testing.T) {
	var p plan
	p.from.Request = []byte(`{"containers": [{"envs": [{"key": "A", "value": "1"}, {"key": "B", "value": "1"}]}]}`)
	want := []client.KeyValue{{Key: "A", Value: "1"}, {Key: "B", Value: "2"}, {Key: "C", Value: "2"}}
	p.req.Containers = []client.Container{{Envs: want[1:]}}
	if err := p.inherit(); err != nil || !reflect.DeepEqual(p.req.Containers[0].Envs, want) {
		t.Errorf("got %+v: %v", p.req.Containers, err)
	}
}
