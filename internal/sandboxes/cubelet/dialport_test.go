package cubelet_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// The server echoes until the client half-closes, so the tunnel must pass that on.
func TestLoopbackServersAreReachedOnlyWhenExposed(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	for _, address := range []string{"127.0.0.1:8080", "[::1]:8080"} {
		r := request()
		r.AccessToken, r.Command = "token", []string{"/bin/probe", "mirror", address}
		f.create(r)
		id := r.GetSandboxId()
		testkit.Eventually(t, "the server on "+address+" is reported as private", func() bool {
			_, err := f.forward(f.ctx(), id, 8080, 0)
			if err == nil {
				t.Fatal("a private server was reached")
			}
			return fault.Of(err) == fault.PortLoopbackOnly
		})
		_, err := f.host.UpdateSandbox(f.ctx(), &hostpb.UpdateSandboxRequest{SandboxId: id, Revision: 2, ExposedPorts: []int32{7, 8080}})
		check(t, err)
		if _, err := f.forward(f.ctx(), id, 7, 0); fault.Of(err) != fault.PortNotOpen || !strings.Contains(err.Error(), "connection refused") {
			t.Errorf("an exposed port without a server: %v", err)
		}
		c, err := f.forward(f.ctx(), id, 8080, 0)
		check(t, err)
		want := strings.Repeat("to and fro ", 5000)
		check(t, c.send([]byte(want)))
		check(t, c.stream.CloseSend())
		if got, err := c.readAll(); err != nil || got != want {
			t.Errorf("%s: %d bytes came back of %d, %v", address, len(got), len(want), err)
		}
		f.delete(id)
	}
}
