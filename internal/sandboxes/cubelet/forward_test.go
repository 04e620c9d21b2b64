package cubelet_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// forwardedConn is a connection proxied by the host.
type forwardedConn struct {
	stream hostpb.HostService_ForwardClient
}

func (f *fixture) forward(ctx context.Context, id string, port int32, generation int64) (forwardedConn, error) {
	stream, err := f.host.Forward(ctx)
	check(f.t, err)
	check(f.t, stream.Send(&hostpb.ForwardRequest{Message: &hostpb.ForwardRequest_Target{Target: &hostpb.ForwardTarget{SandboxId: id, Port: port, Generation: generation}}}))
	m, err := stream.Recv()
	if err == nil && m.GetOpened() == nil {
		f.t.Fatalf("the first message is %v", m)
	}
	return forwardedConn{stream}, serve.FromGRPC(err)
}

func (c forwardedConn) send(b []byte) error {
	return c.stream.Send(&hostpb.ForwardRequest{Message: &hostpb.ForwardRequest_Data{Data: b}})
}

// readAll reads until the sandbox closes the connection.
func (c forwardedConn) readAll() (string, error) {
	var b bytes.Buffer
	for {
		m, err := c.stream.Recv()
		if err != nil {
			return b.String(), serve.FromGRPC(err)
		}
		if m.GetClosed() {
			return b.String(), nil
		}
		b.Write(m.GetData())
	}
}

// The host forwards exposed ports and the guest's port, only for the requested generation and only until it
// ends.
func TestPortsAreForwarded(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	r := request()
	r.ExposedPorts, r.Command = []int32{8080, 7}, []string{"/bin/probe", "mirror", ":8080"}
	f.create(r)
	sandboxID := r.GetSandboxId()
	var c forwardedConn
	testkit.Eventually(t, "its program listens", func() bool {
		var err error
		c, err = f.forward(f.ctx(), sandboxID, 8080, 1)
		return err == nil
	})
	want := strings.Repeat("to and fro ", 100_000)
	go func() {
		for b := []byte(want); len(b) > 0; {
			n := min(len(b), 64<<10)
			if err := c.send(b[:n]); err != nil {
				t.Error(err)
				return
			}
			b = b[n:]
		}
		_ = c.stream.CloseSend() // half-close; the read below reports failures
	}()
	if got, err := c.readAll(); err != nil || got != want {
		t.Errorf("%d bytes came back of %d, %v", len(got), len(want), err)
	}
	if _, err := c.stream.Recv(); !errors.Is(err, io.EOF) {
		t.Errorf("after both sides closed: %v", err)
	}
	g, err := f.forward(f.ctx(), sandboxID, 49983, 0)
	check(t, err)
	check(t, g.send([]byte("GET /health HTTP/1.0\r\n\r\n")))
	if got, err := g.readAll(); err != nil || !strings.HasPrefix(got, "HTTP/1.0 204") {
		t.Errorf("the guest: %q, %v", got, err)
	}
	for _, c := range []struct {
		id         string
		port       int32
		generation int64
		code       *fault.Code
	}{
		{sandboxID, 7, 1, fault.PortNotOpen},    // nothing listens
		{sandboxID, 8081, 1, fault.PortNotOpen}, // not exposed
		{sandboxID, 0, 1, fault.InvalidInput},
		{sandboxID, 65536, 1, fault.InvalidInput},
		{sandboxID, 8080, 2, fault.StaleGeneration},
		{"i00000000000000000000000f", 8080, 1, fault.SandboxNotFound},
	} {
		if _, err := f.forward(f.ctx(), c.id, c.port, c.generation); fault.Of(err) != c.code {
			t.Errorf("port %d of %s in generation %d: %v, want %s", c.port, c.id, c.generation, err, c.code.Name)
		}
	}
	open, err := f.forward(f.ctx(), sandboxID, 8080, 1)
	check(t, err)
	check(t, open.send([]byte("x")))
	f.delete(sandboxID)
	if got, err := open.readAll(); err == nil {
		t.Errorf("the connection outlived its sandbox: %q", got)
	}
}
