package create

import (
	"encoding/json"
	"errors"
	"reflect"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/test/fields"
)

// inheritance says whether a create from a snapshot gets a field of the original request.
type inheritance int

const (
	notInherited  inheritance = iota
	inherited                 // unless the request sets the field
	withEnclosing             // unless the request sets the object that encloses the field
	unchangeable              // inherited, and another value is rejected
)

var inheritanceOf = map[string]inheritance{
	"RequestID":       notInherited,
	"TemplateID":      notInherited, // the snapshot's row has it
	"SnapshotID":      notInherited,
	"NoInherit":       notInherited,
	"Wait":            notInherited,
	"Namespace":       notInherited,
	"Labels":          notInherited,
	"Name":            notInherited,
	"Reuse":           notInherited,
	"PausedRetention": notInherited,
	"Throwaway":       notInherited,
	"LegacyNetwork":   notInherited, // stored as Network

	"Image":            notInherited, // stored as TemplateID
	"RegistryUsername": notInherited,
	"RegistryPassword": notInherited,

	"Driver":            inherited,
	"WritableLayerSize": unchangeable,
	"Timeout":           inherited,
	"OnTimeout":         inherited,
	"IdlePauseMS":       inherited,
	"AutoResume":        inherited,
	"Secure":            inherited,
	"NamedVolumes":      inherited,
	"Ports":             inherited,
	"Annotations":       inherited,
	"Envs":              inherited,
	"E2B":               inherited,

	"InstanceType":       inherited,
	"Scope":              inherited,
	"Affinity.Required":  inherited,
	"Affinity.Preferred": notInherited, // a copy prefers the snapshot's host
	"Affinity.Spread":    notInherited,
	"InsID":              notInherited,
	"InsIP":              notInherited,

	"Containers.Command":               inherited,
	"Containers.NoStart":               inherited,
	"Containers.Args":                  inherited,
	"Containers.Envs":                  inherited,
	"Containers.WorkingDir":            inherited,
	"Containers.DNS":                   inherited,
	"Containers.Hostname":              notInherited,
	"Containers.Tmpfs":                 inherited,
	"Containers.MaxProcesses":          inherited,
	"Containers.RLimit":                inherited,
	"Containers.Resources.CPU":         inherited,
	"Containers.Resources.Mem":         inherited,
	"Containers.Resources.Shm":         inherited,
	"Containers.Resources.Limit":       withEnclosing,
	"Containers.Resources.DefaultCPU":  withEnclosing,
	"Containers.Resources.DefaultMem":  inherited, // unless the request states its own memory
	"Containers.Resources.DefaultDisk": inherited,
	"Containers.Name":                  withEnclosing,
	"Containers.VolumeMounts":          inherited,
	"Containers.Resources.GPU":         inherited,

	"Containers.Security.Capabilities":   inherited,
	"Containers.Security.RunAsUser":      inherited,
	"Containers.Security.RunAsGroup":     inherited,
	"Containers.Security.RunAsUsername":  inherited,
	"Containers.Security.NoNewPrivs":     inherited,
	"Containers.Security.ReadonlyRootfs": inherited,
	"Containers.Security.Privileged":     withEnclosing, // always rejected

	"Network.AllowPublicTraffic":  inherited,
	"Network.AllowInternetAccess": withEnclosing,
	"Network.AllowOut":            withEnclosing,
	"Network.DenyOut":             withEnclosing,
	"Network.Inject":              withEnclosing,
	"Network.Rules":               withEnclosing,
	"Network.MaskRequestHost":     inherited,
}

func TestEveryFieldIsClassifiedForInheritance(t *testing.T) {
	t.Parallel()
	fields.Each[client.SandboxCreateRequest](t, inheritanceOf, func(t *testing.T, path string, class inheritance) {
		var original, empty, enclosing, overriding client.SandboxCreateRequest
		value, own := fields.Set(&original, path, 1), fields.Set(&overriding, path, 2)
		unset := fields.At(&enclosing, path).Interface()
		expect := func(name string, req client.SandboxCreateRequest, want any) {
			t.Helper()
			stored, err := copyOf(original, req)
			if got := fields.At(&stored, path).Interface(); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s: got %#v, want %#v; error: %v", name, got, want, err)
			}
		}
		wantEmpty, wantEnclosing := value, value
		switch class {
		case notInherited:
			wantEmpty, wantEnclosing = unset, unset
		case withEnclosing:
			wantEnclosing = unset
		}
		expect("an empty request", empty, wantEmpty)
		expect("a request with the enclosing object", enclosing, wantEnclosing)
		if path == "Containers.Envs" { // merged by key
			own = append(original.Containers[0].Envs, overriding.Containers[0].Envs...)
		}
		if class == unchangeable {
			if _, err := copyOf(original, overriding); !errors.Is(err, fault.InvalidInput) {
				t.Errorf("another value is not rejected: %v", err)
			}
		} else if !reflect.DeepEqual(own, unset) { // false needs NoInherit
			expect("a request with its own value", overriding, own)
		}
	})
}

// copyOf returns the request that is stored for a create from a snapshot of original.
func copyOf(original, req client.SandboxCreateRequest) (_ client.SandboxCreateRequest, err error) {
	var row sandbox.Sandbox
	if row.Request, err = json.Marshal(original); err != nil {
		return req, err
	}
	if row.Lifecycle.Network, err = spec.EncodeNetwork(original.Network, nil, original.Ports); err != nil {
		return req, err
	}
	row.Lifecycle.OnTimeout, row.Lifecycle.AutoResume = sandbox.OnTimeout(original.OnTimeout), original.AutoResume
	if original.Timeout != nil {
		row.Lifecycle.Timeout = spec.Timeout(*original.Timeout)
	}
	p := plan{req: req, from: sandbox.Snapshot{Driver: original.Driver}}
	p.template.Request = []byte("{}")
	if p.from.Request, err = spec.EncodeSnapshot(row); err != nil {
		return req, err
	}
	err = p.inherit()
	return p.confined(), err
}
