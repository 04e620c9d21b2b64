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
	"github.com/paddock-dev/paddock/internal/store"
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
			// Only an old master lacks the route. It was not running yet when this process started.
			if err := report(ctx, roleapi.ProcessInterval); p.db == nil && errors.Is(err, fault.NotFound) {
				return roleapi.RefuseOldRelease("the master at " + p.cfg.Master.Addr)
			}
			_ = backoff.Sleep(ctx, roleapi.ProcessInterval) // The loop notices the end of ctx.
		}
		own.Stopped = true
		_ = report(context.WithoutCancel(ctx), lastReportTimeout)
		return nil
	})}
	p.parts = append([]serve.Named{part}, p.parts...) // first, so that it stops last
}

// refuseOldRoles keeps a role with a database from starting while a role of 0.3.0 or earlier uses that database.
func (p *process) refuseOldRoles(ctx context.Context, db *store.Store, appliedSteps int) error {
	center := roleapi.NewCenterClient(p.cfg.Master.TemplateCenterAddr, p.cfg.Auth.CallbackToken.Reveal()).WithTLS(p.controlKeys.ClientTLS())
	defer center.HTTP.CloseIdleConnections()
	return recovery.OldRoles{Center: center, SweepInterval: p.cfg.Master.SweepInterval, Log: p.log}.Refuse(ctx, db, appliedSteps)
}

// refuseOldMaster keeps a role without a database from starting while its master runs 0.3.0 or earlier.
// A cubelet has not touched its sandboxes at this point, so the old cubelet can be started again.
func (p *process) refuseOldMaster(ctx context.Context, roles []string) error {
	keys := p.controlKeys
	switch roles[0] {
	case "master", "templatecenter", "cloud": // This includes `paddock up`, whose first role is the master.
		return nil
	case "cubelet":
		keys = p.hostKeys
	}
	master := roleapi.NewHostClient(p.cfg.Master.Addr, p.cfg.Auth.HostToken.Reveal()).WithTLS(keys.ClientTLS())
	defer master.HTTP.CloseIdleConnections()
	return master.CheckRelease(ctx)
}
