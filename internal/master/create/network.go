package create

import (
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// applicablePolicy returns the part of a template's policy that applies to a request. One that turns the internet
// off also gives up the template's public destinations, except for CubeSandbox's SDK, which expects them to stay.
func applicablePolicy(template *client.NetworkConfig, r client.SandboxCreateRequest) *client.NetworkConfig {
	offline := r.Network != nil && r.Network.AllowInternetAccess != nil && !*r.Network.AllowInternetAccess
	if offline && (r.E2B == nil || !r.E2B.CubeSandbox) {
		return netpolicy.WithoutPublic(template)
	}
	return template
}

// withDefaultInternet returns a request's policy with the internet, if E2B's API or a recording asks for
// that default and neither the request nor the template decides.
func withDefaultInternet(template *client.NetworkConfig, r client.SandboxCreateRequest) *client.NetworkConfig {
	forRecording := slices.ContainsFunc(r.NamedVolumes, func(m client.NamedVolumeMount) bool {
		return m.Downloads != nil && m.Downloads.InternetByDefault
	})
	hasAllowList := r.Network != nil && len(r.Network.AllowOut) > 0
	if r.E2B != nil && r.E2B.InternetByDefault || forRecording && !hasAllowList && r.SnapshotID == "" {
		return netpolicy.DefaultToInternet(template, r.Network)
	}
	return r.Network
}
