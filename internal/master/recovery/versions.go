package recovery

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// ProcessStaleAfter is the time without a report after which a control role counts as stopped.
const ProcessStaleAfter = 4 * roleapi.ProcessInterval

// Versions knows which version each running role and host has.
type Versions struct {
	DB     *masterdb.DB
	Uptime deletion.Uptime
}

// process is a running control role or host.
type process struct {
	client.RoleProcess
	heardAt time.Time
}

// running returns the control roles and the hosts that have reported lately.
func (v Versions) running(ctx context.Context, tx *store.Tx) (list []process, _ error) {
	roles, err := installdb.Processes(ctx, tx)
	if err != nil {
		return nil, err
	}
	hosts, err := sandboxdb.ListHosts(ctx, tx)
	if err != nil {
		return nil, err
	}
	for _, p := range roles {
		if tx.Now.Sub(p.HeardAt) > ProcessStaleAfter {
			continue
		}
		list = append(list, process{client.RoleProcess{Role: p.Role, Name: p.Machine, Version: p.Version}, p.HeardAt})
	}
	for _, h := range hosts {
		// A master that has just started cannot tell a host's silence from its own absence.
		if tx.Now.Sub(h.HeartbeatAt) <= v.Uptime.HostStaleAfter || time.Since(v.Uptime.Started) <= v.Uptime.HostStaleAfter {
			list = append(list, process{
				client.RoleProcess{Role: "cubelet", Name: string(h.ID), Version: h.Registration.Version}, h.HeartbeatAt,
			})
		}
	}
	for i := range list {
		list[i].Outdated = slices.ContainsFunc(list, func(p process) bool {
			return p.Role != "cubelet" && roleapi.IsEarlier(list[i].Version, p.Version)
		})
	}
	return list, nil
}

// stepProcesses is the migration that added the table of running processes.
const stepProcesses = 33

// CheckRunningRoles refuses to migrate a database that a role of too early a release still uses. It is meant for
// store.Options.BeforeMigrations, so that release keeps working and can still restart.
func CheckRunningRoles(ctx context.Context, db *store.Store, appliedSteps int) error {
	if appliedSteps < stepProcesses || appliedSteps == store.LatestStep() {
		return nil
	}
	return db.View(ctx, func(tx *store.Tx) error {
		roles, err := installdb.Processes(ctx, tx)
		for _, p := range roles {
			if err == nil && tx.Now.Sub(p.HeardAt) <= ProcessStaleAfter {
				err = roleapi.CheckPeer(nil, "the "+p.Role+" on "+p.Machine, p.Version)
			}
		}
		return err
	})
}

var wordPattern = lazyregexp.New(`^[a-z0-9-]{1,64}$`)

func (svc *Service) serveProcess(r *http.Request, req roleapi.ProcessReport) (client.Envelope, error) {
	if err := roleapi.CheckPeer(r.Header, "the "+httpapi.Clip(req.Role+" on "+req.Machine), httpapi.Clip(req.Version)); err != nil {
		return client.Envelope{}, err
	}
	return httpapi.OK(r, ""), RecordProcess(r.Context(), svc.DB.Store, req)
}

// RecordProcess stores the report of a control role.
func RecordProcess(ctx context.Context, db *store.Store, r roleapi.ProcessReport) error {
	if !wordPattern.MatchString(r.ID) || !wordPattern.MatchString(r.Role) {
		return fault.New(fault.InvalidInput, "id and role: each must be 1-64 lowercase letters, digits or '-'")
	}
	if r.Version == "" || max(len(r.Version), len(r.Machine)) > 255 {
		return fault.New(fault.InvalidInput, "version is required, and it and machine may have at most 255 bytes")
	}
	return db.Update(ctx, func(tx *store.Tx) error {
		if r.Stopped {
			return installdb.DeleteProcess(ctx, tx, r.ID)
		}
		return installdb.PutProcess(ctx, tx, installdb.Process{ID: r.ID, Role: r.Role, Machine: r.Machine, Version: r.Version})
	})
}
