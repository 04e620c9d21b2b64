package server

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/recovery"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/logs"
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
	report := func(ctx context.Context, limit time.Duration) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		err := send(ctx, own)
		if err != nil { // The role itself logs an outage.
			p.log.DebugContext(ctx, "failed to report this process's version", logs.Err(err))
		}
		return err
	}
	part := serve.Named{Name: "version", Service: serve.Func(func(ctx context.Context) error {
		for ctx.Err() == nil {
			if err := report(ctx, roleapi.ProcessInterval); errors.Is(err, fault.OlderVersionRunning) {
				return err
			}
			_ = backoff.Sleep(ctx, roleapi.ProcessInterval) // The loop notices the end of ctx.
		}
		own.Stopped = true
		_ = report(context.WithoutCancel(ctx), lastReportTimeout)
		return nil
	})}
	p.parts = append([]serve.Named{part}, p.parts...) // first, so that it stops last
}
