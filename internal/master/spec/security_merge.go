package spec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// TemplateSecurity returns a template's own security context, or nil.
func TemplateSecurity(t *client.ContainerOverride) *client.SecurityContext {
	if t == nil {
		return nil
	}
	return t.Security
}

// Security merges the security contexts of a template and a request. The restrictions of both apply, and
// a request that would undo one of the template's is an error.
func Security(t *client.ContainerOverride, requested []client.Container) (*client.SecurityContext, error) {
	var own *client.SecurityContext
	for _, c := range requested {
		own = c.Security
	}
	base := TemplateSecurity(t)
	if base == nil || own == nil {
		return cmp.Or(own, base), nil
	}
	merged, err := mergeUsers(base, own)
	if err != nil {
		return nil, err
	}
	merged.NoNewPrivs = base.NoNewPrivs || own.NoNewPrivs
	merged.ReadonlyRootfs = base.ReadonlyRootfs || own.ReadonlyRootfs
	merged.Capabilities, err = mergeCapabilities(base.Capabilities, own.Capabilities)
	return &merged, err
}

// mergeUsers returns the context whose user applies. A request can only replace root.
func mergeUsers(base, own *client.SecurityContext) (client.SecurityContext, error) {
	fixed, baseErr := User(base)
	wanted, ownErr := User(own)
	switch {
	case wanted == "":
		return *base, cmp.Or(baseErr, ownErr)
	case slices.Contains([]string{"", "root", "0", "0:0", wanted}, fixed):
		return *own, baseErr
	}
	return *base, templateConflict(fmt.Sprintf("the user %q: the template sets the user %q", wanted, fixed))
}

func mergeCapabilities(base, own *client.Capabilities) (*client.Capabilities, error) {
	if base == nil || own == nil {
		return cmp.Or(own, base), nil
	}
	granted, err := sandbox.Capabilities(base.Add, base.Drop)
	if err != nil {
		return nil, err
	}
	added, err := sandbox.Capabilities(own.Add, []string{"ALL"})
	if err != nil {
		return nil, err
	}
	for _, name := range added {
		if drops(base, name) && !slices.Contains(granted, name) {
			return nil, templateConflict("the capability " + name + ": the template drops it")
		}
	}
	kept := slices.DeleteFunc(granted, func(name string) bool { return drops(own, name) })
	merged := *base
	merged.RunscOnly, merged.MicroVMOnly = base.RunscOnly || own.RunscOnly, base.MicroVMOnly || own.MicroVMOnly
	if len(own.Add)+len(own.Drop) > 0 {
		merged.Drop, merged.Add = []string{"ALL"}, append(kept, added...)
	}
	return &merged, nil
}

// drops reports whether the valid list c.Drop has a capability, which is in its canonical form.
func drops(c *client.Capabilities, capability string) bool {
	return slices.ContainsFunc(c.Drop, func(given string) bool {
		name, _ := sandbox.Capability(given)
		return name == capability || strings.EqualFold(given, "ALL")
	})
}

func templateConflict(what string) error {
	return &fault.Error{
		Code: fault.InvalidInput, Message: "security_context cannot ask for " + what,
		Remedy: "leave the option out, or use another template",
	}
}
