package server

import (
	"context"
	"os"
	"time"

	"github.com/paddock-dev/paddock/internal/master/recovery"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// lastReportTimeout bounds the delay of a stop. Without that report, the process's record times out.
const lastReportTimeout = time.Second

// reportVersion adds the part that tells the installation which version this process runs, for
// `paddock doctor` and `paddock upgrade finalize`. A cubelet's registration has its version.
func (p *process) reportVersion(role string) {
	var send func(context.Context, roleapi.ProcessReport) error
	switch {
	case p.db != nil:
		send = func(ctx context.Context, r roleapi.ProcessReport) error { return recovery.RecordProcess(ctx, p.db, r) }
	case role == "cubelet":
		return
	case role == "controller":
		send = roleapi.ProcessReporter(p.cfg.Master.Addr, roleapi.HeaderAPIKey, p.cfg.Auth.APIKey.Reveal(), p.controlKeys.ClientTLS())
	default:
		send = roleapi.ProcessReporter(p.cfg.Master.Addr, roleapi.HeaderHostToken, p.cfg.Auth.HostToken.Reveal(), p.controlKeys.ClientTLS())
	}
	machine, _ := os.Hostname() // it only helps an operator to find the process
	own := roleapi.ProcessReport{ID: id.New("proc-"), Role: role, Machine: machine, Version: p.version}
	report := func(ctx context.Context, limit time.Duration) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		if err := send(ctx, own); err != nil { // the role itself logs an outage, and an older master lacks the route
			p.log.DebugContext(ctx, "failed to report this process's version", logs.Err(err))
		}
	}
	part := serve.Named{Name: "version", Service: serve.Func(func(ctx context.Context) error {
		report(ctx, roleapi.ProcessInterval)
		periodic.Run(ctx, roleapi.ProcessInterval, func(ctx context.Context) { report(ctx, roleapi.ProcessInterval) })
		own.Stopped = true
		report(context.WithoutCancel(ctx), lastReportTimeout)
		return nil
	})}
	p.parts = append([]serve.Named{part}, p.parts...) // first, so that it stops last
}
