package create

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// servePreview reports what a create would do, without creating anything or calling a host.
func (svc *Service) servePreview(r *http.Request, req client.SandboxCreateRequest) (a client.PreviewResponse, err error) {
	p, err := svc.dryPlan(r.Context(), req)
	if err != nil {
		return a, err
	}
	call := p.hostRequest()
	call.SandboxId = ""
	if call.HostGuest, err = svc.DB.UsesHostGuest(r.Context(), p.template); err != nil {
		return a, err
	}
	host, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(call)
	if err != nil {
		return a, fault.Wrap(fault.Internal, err, "preview")
	}
	return client.PreviewResponse{
		Envelope: httpapi.OK(r, req.RequestID), APIRequest: &req, MergedRequest: p.merged(), CubeletRequest: host,
	}, nil
}

// merged returns the request with its template's values filled in.
func (p *plan) merged() *client.SandboxCreateRequest {
	r := p.req
	r.TemplateID = string(p.template.ID)
	r.InstanceType = p.instanceType()
	r.Labels = p.row.Metadata
	r.Envs = nil
	r.Annotations = p.spec.Annotations
	r.Driver = p.spec.Driver
	c := client.Container{
		Command: p.spec.Command, WorkingDir: p.spec.WorkingDir,
		Resources: &client.ResourceSpec{
			CPU: fmt.Sprintf("%dm", p.row.Resources.MilliCPU), Mem: fmt.Sprintf("%dB", p.row.Resources.MemBytes),
		},
	}
	if p.spec.ShmBytes > 0 {
		c.Resources.Shm = fmt.Sprintf("%dB", p.spec.ShmBytes)
	}
	if n := p.spec.Resources.GPUs; n > 0 {
		c.Resources.GPU = &client.GPUSpec{Count: n, Types: p.spec.GPUTypes}
	}
	r.Ports = p.spec.Ports
	c.Envs = slices.Grow(c.Envs, len(p.spec.Envs))
	for k, v := range p.spec.Envs {
		c.Envs = append(c.Envs, client.KeyValue{Key: k, Value: v})
	}
	slices.SortFunc(c.Envs, func(a, b client.KeyValue) int { return cmp.Compare(a.Key, b.Key) })
	if d := p.spec.Resolver; d != nil {
		c.DNS = &client.DNSConfig{Servers: d.GetServers(), Searches: d.GetSearches(), Options: d.GetOptions()}
	}
	if p.spec.OpenFiles != 0 {
		c.RLimit = &client.RLimit{NoFile: p.spec.OpenFiles}
	}
	c.Name = "cubebox_0"
	for _, given := range p.req.Containers {
		c.Name = cmp.Or(given.Name, c.Name)
	}
	r.Containers = []client.Container{c}
	r.Network = netpolicy.ToConfig(p.spec.Egress)
	return &r
}
