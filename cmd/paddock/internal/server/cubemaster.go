package server

import (
	"cmp"
	"context"
	"log/slog"
	"net"

	"github.com/paddock-dev/paddock/internal/cubemaster"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// openCubeMaster serves cubemastercli on l, which is nil unless cubemaster.listen is set.
func (p *process) openCubeMaster(ctx context.Context, l net.Listener) {
	if l == nil {
		return
	}
	log := p.log.With("role", "cubemaster")
	key := cmp.Or(p.cfg.CubeMaster.APIKey, p.cfg.Auth.APIKey)
	h := cubemaster.New(cubemaster.Deps{TLS: p.controlKeys, MasterURL: p.cfg.Master.Addr, APIKey: key.Reveal(), Log: log, Metrics: p.metrics})
	p.parts = append(p.parts, serve.Named{Name: "cubemaster.http", Service: serve.HTTPOn(l, log, h)})
	log.WarnContext(ctx, "cubemaster.listen is set: every user and process on this machine can manage sandboxes, templates and hosts without a key",
		slog.String("address", l.Addr().String()))
}
