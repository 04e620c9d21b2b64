package master_test

import (
	"errors"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// The request's driver wins over the template's, and only a host that offers it
// is asked, however much emptier the others are.
func TestASandboxGoesToAHostWithItsDriver(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	r.start()
	plain := r.host(0, plenty)
	both := r.host(1, plenty, "runsc", "oci")
	r.template(alias("trusted"), func(q *client.FromImageRequest) { q.Driver = "oci" })
	plain.set(func(h *fakeHost) {
		if len(h.Artifacts) > 0 {
			t.Error("the template was distributed to a host without its driver")
		}
	})
	r.template(alias("box"))
	for range 3 { // the scheduler caches what a repeated request found
		r.live()
	}
	for _, c := range []struct{ template, asked, want string }{
		{"box", "oci", "oci"},
		{"box", "oci", "oci"},
		{"box", "oci", "oci"},
		{"trusted", "", "oci"},
		{"trusted", "runsc", "runsc"},
	} {
		id := r.live(func(q *client.SandboxCreateRequest) { q.TemplateID, q.Driver = c.template, c.asked })
		onPlain, onBoth := plain.box(id).GetDriver(), both.box(id).GetDriver()
		if onPlain+onBoth != c.want || onPlain == "oci" {
			t.Errorf("%+v: %q on the host with runsc alone, %q on the other", c, onPlain, onBoth)
		}
	}
	for driver, want := range map[string]*fault.Code{"microvm": fault.DriverMissing, "kata": fault.InvalidInput} {
		_, err := r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "box", Driver: driver})
		if !errors.Is(err, want) {
			t.Errorf("driver %s: %v, want %v", driver, err, want)
		}
	}
}
