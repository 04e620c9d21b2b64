package spec

import (
	"encoding/json"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// CheckE2B validates the optional E2B options of a create.
func CheckE2B(o *client.E2BOptions) error {
	if o == nil {
		return nil
	}
	for _, port := range o.HTTPSPorts {
		if port < 1 || port > 65535 || port == GuestPort {
			return fault.New(fault.InvalidInput, "HTTPS port %d: must be 1 to 65535, and not the guest's port %d", port, GuestPort)
		}
	}
	return nil
}

// E2B returns all of the E2B options that a sandbox was created with, or nil.
func E2B(s sandbox.Sandbox) *client.E2BOptions {
	var r struct {
		E2B *client.E2BOptions `json:"e2b"`
	}
	if s.Options.E2B == nil || json.Unmarshal(s.Request, &r) != nil {
		return nil
	}
	return r.E2B
}
