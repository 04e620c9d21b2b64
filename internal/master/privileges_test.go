package master_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// What a template says of privileges counts; directories of the host are those
// of both. The host decides, and its word reaches the caller.
func TestPrivilegesReachTheHost(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	r.template(alias("strict"), func(q *client.FromImageRequest) {
		q.Overrides = &client.ContainerOverride{
			Security:     &client.SecurityContext{NoNewPrivs: true, Capabilities: &client.Capabilities{Add: []string{"net_admin"}, Drop: []string{"ALL"}}, RunAsUser: &client.IntValue{Value: 1000}},
			VolumeMounts: []client.VolumeMount{{ContainerPath: "/data", HostPath: "/srv/data", ReadOnly: true}, {ContainerPath: "/more", HostPath: "/srv/more"}},
		}
	})
	asks := func(name string) client.SandboxCreateRequest {
		return client.SandboxCreateRequest{TemplateID: name, Containers: []client.Container{{
			Security:     &client.SecurityContext{ReadonlyRootfs: true, RunAsUsername: map[string]string{"box": "app"}[name]},
			VolumeMounts: []client.VolumeMount{{ContainerPath: "/data/", HostPath: "/srv/mine"}},
		}}}
	}
	for name, want := range map[string]*hostpb.CreateSandboxRequest{
		"strict": {
			User: "1000", Privileges: &hostpb.Privileges{NoNewPrivs: true, ReadOnlyRoot: true, SetCapabilities: true, Capabilities: []string{"CAP_NET_ADMIN"}},
			Mounts: []*hostpb.HostMount{{Source: "/srv/mine", Target: "/data"}, {Source: "/srv/more", Target: "/more"}},
		},
		"box": {User: "app", Privileges: &hostpb.Privileges{ReadOnlyRoot: true}, Mounts: []*hostpb.HostMount{{Source: "/srv/mine", Target: "/data"}}},
	} {
		_, err := r.api.CreateSandbox(t.Context(), asks(name))
		must(t, err)
		var got *hostpb.CreateSandboxRequest
		h.set(func(h *fakeHost) { got = h.created[len(h.created)-1] })
		if got := (&hostpb.CreateSandboxRequest{User: got.GetUser(), Privileges: got.GetPrivileges(), Mounts: got.GetMounts()}); !proto.Equal(got, want) {
			t.Errorf("%s: the host was asked for %v, want %v", name, got, want)
		}
	}
	h.set(func(h *fakeHost) {
		h.refuse = func(string, int64) error { return fault.New(fault.MountDenied, "/srv/mine") }
	})
	_, err := r.api.CreateSandbox(t.Context(), asks("box"))
	if err == nil || !strings.Contains(err.Error(), fault.MountDenied.Name) {
		t.Errorf("the host's word is not in %v", err)
	}
}

// A template with confined capabilities goes only to hosts that allow them, and runs under no other driver.
func TestConfinedCapabilities(t *testing.T) {
	t.Parallel()
	t.Run("runsc", func(t *testing.T) { confinedCapabilities(t, "runsc", "gVisor") })
	t.Run("microvm", func(t *testing.T) { confinedCapabilities(t, "microvm", "a microVM") })
}

func confinedCapabilities(t *testing.T, driver, kernel string) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	r.start()
	allowing := func(inVM bool) func(*fakeHost) {
		return func(h *fakeHost) {
			if h.drivers = []string{"oci", "runsc", "microvm"}; inVM {
				h.vmCapabilities = []string{"CAP_SYS_ADMIN"}
			} else {
				h.capabilities = []string{"CAP_SYS_ADMIN"}
			}
		}
	}
	inVM := driver == "microvm"
	other := r.hostWith(0, allowing(!inVM))
	security := &client.SecurityContext{Capabilities: &client.Capabilities{Add: []string{"sys_admin"}, RunscOnly: !inVM, MicroVMOnly: inVM}}
	confined := func(q *client.FromImageRequest) { q.Overrides = &client.ContainerOverride{Security: security} }
	denied := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), fault.CapabilityDenied.Name) || !strings.Contains(err.Error(), want) {
			t.Errorf("want capability_denied with %q: %v", want, err)
		}
	}
	_, err := r.api.CreateTemplateFromImage(t.Context(), image(confined))
	denied(err, "cubelet."+driver+"_capabilities_allowed: [CAP_SYS_ADMIN]")

	h := r.hostWith(1, allowing(inVM))
	r.template(alias("confined"), confined)
	other.set(func(h *fakeHost) {
		if len(h.Artifacts) > 0 {
			t.Error("a host that does not allow the capability got the template")
		}
	})
	_, err = r.create("confined")
	must(t, err)
	h.set(func(h *fakeHost) {
		if n := len(h.created); n == 0 || h.created[n-1].GetDriver() != driver {
			t.Errorf("the host was asked for %v", h.created)
		}
	})

	_, err = r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "confined", Driver: "oci"})
	denied(err, "only inside "+kernel)
	_, err = r.api.BuildTemplate(t.Context(), client.BuildRequest{Driver: "oci", Build: client.BuildSpec{Dockerfile: "FROM confined\n"}})
	denied(err, "only inside "+kernel)

	security.Capabilities.RunscOnly, security.Capabilities.MicroVMOnly = true, true
	_, err = r.api.CreateTemplateFromImage(t.Context(), image(confined))
	refused(t, err, fault.InvalidInput)
}
