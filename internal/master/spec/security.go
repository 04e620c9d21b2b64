package spec

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const maxUser = 1<<31 - 1

// maxVolumes bounds the host mounts of one sandbox.
const maxVolumes = 16

// CheckSecurity rejects what no host supports. Each host also applies its operator's allow-lists.
func CheckSecurity(c *client.SecurityContext) error {
	if _, err := User(c); err != nil {
		return err
	}
	_, err := Privileges(c)
	return err
}

// Privileges converts a security context. It returns nil for the defaults.
func Privileges(c *client.SecurityContext) (*hostpb.Privileges, error) {
	if c == nil {
		return nil, nil
	}
	if c.Privileged {
		return nil, fault.New(fault.Unsupported, "security_context.privileged is not supported: add the capabilities that you need instead")
	}
	if n := c.Capabilities; n != nil && n.RunscOnly && n.MicroVMOnly {
		return nil, fault.New(fault.InvalidInput, "security_context.capabilities: runsc_only and microvm_only cannot both be set")
	}
	p := &hostpb.Privileges{NoNewPrivs: c.NoNewPrivs, ReadOnlyRoot: c.ReadonlyRootfs}
	if n := c.Capabilities; n != nil && len(n.Add)+len(n.Drop)+len(n.AddAmbient) > 0 {
		if len(n.AddAmbient) > 0 {
			return nil, fault.New(fault.Unsupported,
				"security_context.capabilities.add_ambient is not supported: only root's programs get capabilities")
		}
		list, err := sandbox.Capabilities(n.Add, n.Drop)
		if err != nil {
			return nil, err
		}
		p.Capabilities = list
		p.SetCapabilities = true
	}
	if !p.GetNoNewPrivs() && !p.GetReadOnlyRoot() && !p.GetSetCapabilities() {
		return nil, nil
	}
	return p, nil
}

// OnlyDriver returns the driver to which a security context confines its capabilities, or "".
func OnlyDriver(c *client.SecurityContext) string {
	switch {
	case c == nil || c.Capabilities == nil:
	case c.Capabilities.RunscOnly:
		return host.DriverRunsc
	case c.Capabilities.MicroVMOnly:
		return host.DriverMicroVM
	}
	return ""
}

// Driver returns the driver for a security context: the requested one, unless it requires another.
func Driver(requested string, c *client.SecurityContext) (string, error) {
	only := OnlyDriver(c)
	switch {
	case only == "":
		return requested, nil
	case requested == "" || requested == only:
		return only, nil
	}
	kernel := map[string]string{host.DriverRunsc: "gVisor", host.DriverMicroVM: "a microVM"}[only]
	return "", &fault.Error{
		Code:    fault.CapabilityDenied,
		Message: fmt.Sprintf("driver %.64s: the capabilities are %s_only, so they apply only inside %s", requested, only, kernel),
		Remedy:  "omit the driver, or use " + only,
	}
}

// CheckVolumeMounts validates mounts of host directories.
func CheckVolumeMounts(list []client.VolumeMount) error {
	if len(list) > maxVolumes {
		return fault.New(fault.InvalidInput, "%d volume_mounts; the limit is %d", len(list), maxVolumes)
	}
	for _, v := range list {
		switch {
		case path.Clean("/"+v.ContainerPath) == "/":
			return fault.New(fault.InvalidInput, "volume_mounts %.64q: cannot mount over /", v.Name)
		case v.HostPath == "":
			return fault.New(fault.Unsupported, "volume_mounts %.64q: only host directories can be mounted; set host_path", v.Name)
		case !path.IsAbs(v.ContainerPath) || !path.IsAbs(v.HostPath) || !IsText(v.ContainerPath) || !IsText(v.HostPath):
			return fault.New(fault.InvalidInput, "volume_mounts %.64q: container_path and host_path must be absolute paths", v.Name)
		}
	}
	return nil
}

// Mounts returns the request's host mounts, and the template's at other targets.
func Mounts(t *client.ContainerOverride, requested []client.Container) (all []*hostpb.HostMount) {
	add := func(list []client.VolumeMount) {
		for _, v := range list {
			target := path.Clean(v.ContainerPath)
			if !slices.ContainsFunc(all, func(m *hostpb.HostMount) bool { return m.GetTarget() == target }) {
				all = append(all, &hostpb.HostMount{Source: path.Clean(v.HostPath), Target: target, ReadOnly: v.ReadOnly})
			}
		}
	}
	for _, c := range requested {
		add(c.VolumeMounts)
	}
	if t != nil {
		add(t.VolumeMounts)
	}
	return all
}

// User returns the user of a sandbox's programs in the guest's format, or "" for the image's user.
func User(c *client.SecurityContext) (string, error) {
	if c == nil {
		return "", nil
	}
	switch {
	case c.RunAsUsername != "" && c.RunAsUser != nil:
		return "", fault.New(fault.InvalidInput, "security_context: run_as_user and run_as_username cannot both be set")
	case len(c.RunAsUsername) > 64 || strings.ContainsFunc(c.RunAsUsername, func(r rune) bool {
		return r <= ' ' || r == ':' || r == unicode.ReplacementChar
	}):
		return "", fault.New(fault.InvalidInput, "security_context.run_as_username %.64q is not a valid user name", c.RunAsUsername)
	}
	user := c.RunAsUsername
	for _, id := range []*client.IntValue{c.RunAsUser, c.RunAsGroup} {
		if id != nil && (id.Value < 0 || id.Value > maxUser) {
			return "", fault.New(fault.InvalidInput, "security_context: user or group id %d is out of range", id.Value)
		}
	}
	if c.RunAsUser != nil {
		user = fmt.Sprint(c.RunAsUser.Value)
	}
	if c.RunAsGroup == nil {
		return user, nil
	}
	if user == "" {
		return "", fault.New(fault.InvalidInput, "security_context: run_as_group requires a user")
	}
	return fmt.Sprintf("%s:%d", user, c.RunAsGroup.Value), nil
}
