package spec

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/sandbox"
)

const maxUser = 1<<31 - 1

// maxVolumes bounds the directories of the host that one sandbox has.
const maxVolumes = 16

// CheckSecurity refuses what no host could hold a sandbox to. What a host's
// operator does not allow, the host refuses.
func CheckSecurity(c *cubeapi.SecurityContext) error {
	if _, err := User(c); err != nil {
		return err
	}
	_, err := Privileges(c)
	return err
}

// Privileges returns what a sandbox's programs may do; nil: the usual.
func Privileges(c *cubeapi.SecurityContext) (*hostpb.Privileges, error) {
	if c == nil {
		return nil, nil
	}
	if c.Privileged {
		return nil, fault.New(fault.Unsupported, "security_context.privileged: root of a sandbox has a kernel of its own, and nothing of the host's; add the capabilities that are needed")
	}
	p := &hostpb.Privileges{NoNewPrivs: c.NoNewPrivs, ReadOnlyRoot: c.ReadonlyRootfs}
	if n := c.Capabilities; n != nil && len(n.Add)+len(n.Drop)+len(n.AddAmbient) > 0 {
		if len(n.AddAmbient) > 0 {
			return nil, fault.New(fault.Unsupported, "security_context.capabilities.add_ambient: programs of other users than root get none")
		}
		list, err := sandbox.Capabilities(n.Add, n.Drop)
		if err != nil {
			return nil, err
		}
		p.Capabilities, p.SetCapabilities = list, true
	}
	if !p.GetNoNewPrivs() && !p.GetReadOnlyRoot() && !p.GetSetCapabilities() {
		return nil, nil
	}
	return p, nil
}

// Security is the template's word, else the request's.
func Security(t *cubeapi.ContainerOverride, asked []cubeapi.Container) *cubeapi.SecurityContext {
	if t != nil && t.Security != nil {
		return t.Security
	}
	for _, c := range asked {
		if c.Security != nil {
			return c.Security
		}
	}
	return nil
}

// CheckVolumeMounts validates mounts of host directories.
func CheckVolumeMounts(list []cubeapi.VolumeMount) error {
	if len(list) > maxVolumes {
		return fault.New(fault.InvalidInput, "%d volume_mounts, at most %d", len(list), maxVolumes)
	}
	for _, v := range list {
		switch {
		case path.Clean("/"+v.ContainerPath) == "/":
			return fault.New(fault.InvalidInput, "volume_mounts %.64q: / is the template itself", v.Name)
		case v.HostPath == "":
			return fault.New(fault.Unsupported, "volume_mounts %.64q: sandboxes have no volumes but directories of their host; name one in host_path", v.Name)
		case !path.IsAbs(v.ContainerPath) || !path.IsAbs(v.HostPath) || !IsText(v.ContainerPath) || !IsText(v.HostPath):
			return fault.New(fault.InvalidInput, "volume_mounts %.64q: container_path and host_path must be absolute paths", v.Name)
		}
	}
	return nil
}

// Mounts is the request's directories of the host, and those of its template
// at other places.
func Mounts(t *cubeapi.ContainerOverride, asked []cubeapi.Container) (all []*hostpb.HostMount) {
	add := func(list []cubeapi.VolumeMount) {
		for _, v := range list {
			target := path.Clean(v.ContainerPath)
			if !slices.ContainsFunc(all, func(m *hostpb.HostMount) bool { return m.GetTarget() == target }) {
				all = append(all, &hostpb.HostMount{Source: path.Clean(v.HostPath), Target: target, ReadOnly: v.ReadOnly})
			}
		}
	}
	for _, c := range asked {
		add(c.VolumeMounts)
	}
	if t != nil {
		add(t.VolumeMounts)
	}
	return all
}

// User returns who a sandbox's programs run as, as the guest takes it; empty:
// as the image says.
func User(c *cubeapi.SecurityContext) (string, error) {
	if c == nil {
		return "", nil
	}
	switch {
	case c.RunAsUsername != "" && c.RunAsUser != nil:
		return "", fault.New(fault.InvalidInput, "security_context: run_as_user and run_as_username")
	case len(c.RunAsUsername) > 64 || strings.ContainsFunc(c.RunAsUsername, func(r rune) bool { return r <= ' ' || r == ':' || r == unicode.ReplacementChar }):
		return "", fault.New(fault.InvalidInput, "security_context.run_as_username %.64q", c.RunAsUsername)
	}
	user := c.RunAsUsername
	for _, id := range []*cubeapi.IntValue{c.RunAsUser, c.RunAsGroup} {
		if id != nil && (id.Value < 0 || id.Value > maxUser) {
			return "", fault.New(fault.InvalidInput, "security_context: user or group %d", id.Value)
		}
	}
	if c.RunAsUser != nil {
		user = fmt.Sprint(c.RunAsUser.Value)
	}
	if c.RunAsGroup == nil {
		return user, nil
	}
	if user == "" {
		return "", fault.New(fault.InvalidInput, "security_context: run_as_group without a user")
	}
	return fmt.Sprintf("%s:%d", user, c.RunAsGroup.Value), nil
}
