package create

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// ResolveWarmTemplates resolves the templates of a host's warm pool to what a plain create would
// request. A database failure is an error, not a missing template, which would make the host empty
// its pool.
func (svc *Service) ResolveWarmTemplates(ctx context.Context, names []string) (list []roleapi.WarmTemplate, err error) {
	if len(names) > config.MaxWarmTemplates {
		return nil, fault.New(fault.InvalidInput, "keep_warm: %d templates; the limit is %d", len(names), config.MaxWarmTemplates)
	}
	for _, name := range names {
		t := roleapi.WarmTemplate{Name: name}
		switch p, err := svc.dryPlan(ctx, client.SandboxCreateRequest{TemplateID: name}); {
		case err != nil && (ctx.Err() != nil || errors.Is(err, fault.StoreUnavailable)):
			return nil, err
		case err != nil:
			t.Refused = httpapi.Clip(err.Error())
		case p.template.State != template.Ready && p.template.State != template.PartiallyReady:
			t.Refused = "the template is not ready"
		case p.spec.Privileges != nil || len(p.spec.Mounts) > 0 || p.spec.Resources.GPUs > 0:
			t.Refused = "sandboxes with GPUs, their own privileges or host mounts always start cold"
		default:
			if t.HostGuest, err = svc.DB.UsesHostGuest(ctx, p.template); err != nil {
				return nil, err
			}
			o := p.hostRequest()
			t.TemplateID = o.GetTemplateId()
			t.ArtifactID = o.GetArtifactId()
			t.Driver = o.GetDriver()
			t.WritableBytes = o.GetWritableBytes()
			t.OpenFiles = o.GetOpenFiles()
			t.MemBytes = o.GetResources().GetMemBytes()
			t.MilliCPU = o.GetResources().GetMilliCpu()
		}
		list = append(list, t)
	}
	return list, nil
}
