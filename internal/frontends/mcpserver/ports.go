package mcpserver

import (
	"context"
	"fmt"
	"math"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

const guestPort = 49983

type portInput struct {
	sandboxRef
	Port int32 `json:"port" jsonschema:"port on which a server in the sandbox listens"`
}

type portOutput struct {
	URL     string            `json:"url"`
	Headers map[string]string `json:"headers,omitempty" jsonschema:"headers that each request needs, if the sandbox is not public"`
}

func (s *server) portURL(ctx context.Context, in portInput) (portOutput, error) {
	if in.Port < 1 || in.Port > math.MaxUint16 || in.Port == guestPort {
		return portOutput{}, fault.New(fault.InvalidInput, "port %d: must be 1 to 65535, except the guest API's %d", in.Port, guestPort)
	}
	if s.ProxyURL == nil {
		return portOutput{}, &fault.Error{Code: fault.BadConfig, Message: "the proxy's address is unknown", Remedy: "start `paddock mcp` with --proxy-url"}
	}
	b, err := s.expose(ctx, in.sandboxRef, in.Port)
	if err != nil {
		return portOutput{}, err
	}
	out := portOutput{URL: fmt.Sprintf("%s://%d-%s.%s/", s.ProxyURL.Scheme, in.Port, b.SandboxID, s.ProxyURL.Host)}
	if n := b.Network; n != nil && n.AllowPublicTraffic != nil && !*n.AllowPublicTraffic {
		if b, err = s.api.GetSandboxWithTokens(ctx, b.SandboxID); err != nil {
			return portOutput{}, err
		}
		out.Headers = map[string]string{"E2b-Traffic-Access-Token": b.TrafficToken}
	}
	return out, nil
}

func (s *server) expose(ctx context.Context, ref sandboxRef, port int32) (*client.Sandbox, error) {
	b, err := s.sandbox(ctx, &ref)
	switch {
	case err != nil:
		return nil, err
	case b.Status == client.SandboxTerminating || b.Status == client.SandboxTerminated:
		return nil, &fault.Error{Code: fault.StateConflict, Message: "sandbox " + b.SandboxID + " has terminated", Remedy: "create a new sandbox"}
	case b.Exposes(port):
		return b, nil
	}
	return s.api.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: b.SandboxID, AddPort: port})
}
