package create

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// servePreview reports what a create would do, without creating anything or calling a host.
func (svc *Service) servePreview(w http.ResponseWriter, r *http.Request) {
	var req cubeapi.SandboxCreateRequest
	unknown, err := serve.ReadJSONWarn(r, httpapi.MaxBodyBytes, &req)
	var resp cubeapi.PreviewAnswer
	if err == nil {
		resp, err = svc.preview(r.Context(), req)
	}
	resp.Envelope = cubeapi.OK(httpapi.ResponseID(r, req.RequestID))
	resp.Warnings = httpapi.UnknownFieldWarnings(unknown)
	httpapi.Reply(w, r, resp, err)
}

func (svc *Service) preview(ctx context.Context, req cubeapi.SandboxCreateRequest) (a cubeapi.PreviewAnswer, err error) {
	p, err := svc.dryPlan(ctx, req)
	if err != nil {
		return a, err
	}
	call := p.hostRequest()
	call.SandboxId = ""
	host, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(call)
	if err != nil {
		return a, fault.Wrap(fault.Bug, err, "preview")
	}
	return cubeapi.PreviewAnswer{APIRequest: &req, MergedRequest: p.merged(), CubeletRequest: host}, nil
}

// merged returns the request with its template's values filled in.
func (p *plan) merged() *cubeapi.SandboxCreateRequest {
	r := p.req
	r.TemplateID, r.InstanceType, r.Labels, r.Envs = string(p.template.ID), p.instanceType(), p.row.Metadata, nil
	r.Annotations, r.Driver = p.annotations, p.driver
	c := cubeapi.Container{
		Command: p.command, WorkingDir: p.workingDir,
		Resources: &cubeapi.Quantity{CPU: fmt.Sprintf("%dm", p.row.Resources.MilliCPU), Mem: fmt.Sprintf("%dB", p.row.Resources.MemBytes)},
	}
	if p.shmBytes > 0 {
		c.Resources.Shm = fmt.Sprintf("%dB", p.shmBytes)
	}
	r.Ports = p.hostRequest().GetExposedPorts()
	c.Envs = slices.Grow(c.Envs, len(p.envs))
	for k, v := range p.envs {
		c.Envs = append(c.Envs, cubeapi.KeyValue{Key: k, Value: v})
	}
	slices.SortFunc(c.Envs, func(a, b cubeapi.KeyValue) int { return cmp.Compare(a.Key, b.Key) })
	if d := p.resolver; d != nil {
		c.DNS = &cubeapi.DNSConfig{Servers: d.GetServers(), Searches: d.GetSearches(), Options: d.GetOptions()}
	}
	if p.openFiles != 0 {
		c.RLimit = &cubeapi.RLimit{NoFile: p.openFiles}
	}
	c.Name = "cubebox_0"
	for _, given := range p.req.Containers {
		c.Name = cmp.Or(given.Name, c.Name)
	}
	r.Containers = []cubeapi.Container{c}
	r.Network = nil
	if e := p.egress; e != nil {
		r.Network = &cubeapi.NetworkConfig{
			AllowInternetAccess: &e.Internet,
			AllowOut:            slices.Concat(e.GetAllow(), e.GetAllowNames()),
			DenyOut:             slices.Concat(e.GetDeny(), e.GetDenyNames()),
		}
	}
	return &r
}
