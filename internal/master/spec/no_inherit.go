package spec

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// inheritable points to the parts of a snapshot's settings. None is nil.
type inheritable struct {
	request   *client.SandboxCreateRequest
	policy    *client.NetworkConfig
	container *client.Container
	security  *client.SecurityContext
}

// clearers has the function that clears each setting of no_inherit.
var clearers = map[string]func(inheritable){
	client.SettingAutoResume:     func(s inheritable) { s.request.AutoResume = false },
	client.SettingScope:          func(s inheritable) { s.request.Scope = nil },
	client.SettingAllowOut:       func(s inheritable) { s.policy.AllowOut = nil },
	client.SettingDenyOut:        func(s inheritable) { s.policy.DenyOut = nil },
	client.SettingNoNewPrivs:     func(s inheritable) { s.security.NoNewPrivs = false },
	client.SettingReadonlyRootfs: func(s inheritable) { s.security.ReadonlyRootfs = false },
	client.SettingCapabilities:   func(s inheritable) { s.security.Capabilities = nil },
	client.SettingVolumeMounts:   func(s inheritable) { s.container.VolumeMounts = nil },
}

// CheckNoInherit validates the no_inherit of a create.
func CheckNoInherit(names []string) error {
	for _, name := range names {
		if clearers[name] == nil {
			return fault.New(fault.InvalidInput, "no_inherit %.64q: must be one of %s",
				name, strings.Join(slices.Sorted(maps.Keys(clearers)), ", "))
		}
	}
	return nil
}

// Clear removes the settings that a create's no_inherit names.
func (s *StoredSnapshot) Clear(names []string) {
	c := &client.Container{}
	if len(s.Containers) > 0 {
		c = &s.Containers[0]
	}
	parts := inheritable{
		&s.SandboxCreateRequest, cmp.Or(s.Policy(), &client.NetworkConfig{}), c, cmp.Or(c.Security, &client.SecurityContext{}),
	}
	for name, clearIn := range clearers {
		if slices.Contains(names, name) {
			clearIn(parts)
		}
	}
}
