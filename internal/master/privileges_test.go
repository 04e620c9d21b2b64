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
			Security:     &client.SecurityContext{ReadonlyRootfs: true, RunAsUsername: "app"},
			VolumeMounts: []client.VolumeMount{{ContainerPath: "/data/", HostPath: "/srv/mine"}},
		}}}
	}
	for name, want := range map[string]*hostpb.CreateSandboxRequest{
		"strict": {
			User: "1000", Privileges: &hostpb.Privileges{NoNewPrivs: true, SetCapabilities: true, Capabilities: []string{"CAP_NET_ADMIN"}},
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

// A template with runsc_only capabilities goes only to hosts that allow them, and runs under no other driver.
func TestRunscOnlyCapabilities(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	r.start()
	other := r.host(0, plenty, "oci", "runsc")
	security := &client.SecurityContext{Capabilities: &client.Capabilities{Add: []string{"sys_admin"}, RunscOnly: true}}
	confined := func(q *client.FromImageRequest) { q.Overrides = &client.ContainerOverride{Security: security} }
	denied := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), fault.CapabilityDenied.Name) || !strings.Contains(err.Error(), want) {
			t.Errorf("want capability_denied with %q: %v", want, err)
		}
	}
	_, err := r.api.CreateTemplateFromImage(t.Context(), image(confined))
	denied(err, "cubelet.runsc_capabilities_allowed: [CAP_SYS_ADMIN]")

	h := r.hostWith(1, func(h *fakeHost) { h.drivers, h.capabilities = []string{"oci", "runsc"}, []string{"CAP_SYS_ADMIN"} })
	r.template(alias("confined"), confined)
	other.set(func(h *fakeHost) {
		if len(h.artifacts) > 0 {
			t.Error("a host that does not allow the capability got the template")
		}
	})
	_, err = r.create("confined")
	must(t, err)
	h.set(func(h *fakeHost) {
		if n := len(h.created); n == 0 || h.created[n-1].GetDriver() != "runsc" {
			t.Errorf("the host was asked for %v", h.created)
		}
	})

	_, err = r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "confined", Driver: "oci"})
	denied(err, "only inside gVisor")
	_, err = r.api.BuildTemplate(t.Context(), client.BuildRequest{Driver: "oci", Build: client.BuildSpec{Dockerfile: "FROM confined\n"}})
	denied(err, "only inside gVisor")
}
