package recovery

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// ProcessStaleAfter is the time without a report after which a control role counts as stopped.
const ProcessStaleAfter = 4 * roleapi.ProcessInterval

// firstReporting is the first release whose control roles report their version.
const firstReporting = "0.4.0"

// Versions knows which version each running role and host has.
type Versions struct {
	DB            *masterdb.DB
	Uptime        deletion.Uptime
	SweepInterval time.Duration
}

// process is a running control role or host.
type process struct {
	client.RoleProcess
	heardAt time.Time
}

// SweepSteps returns the step that looks for masters and cloud roles of 0.3.0, which do not report. It notices
// one that OldRoles has missed, for example because it was cut off from the database during that check.
func (v Versions) SweepSteps() []sweep.Step { return []sweep.Step{{Run: v.detect}} }

func (v Versions) detect(ctx context.Context) error {
	if finalized, err := v.DB.Finalized(ctx); finalized || err != nil {
		return err
	}
	return v.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return installdb.DetectUnreported(ctx, tx) })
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
	// A cubelet that is refused as too old has a row among the roles. That row stands for its host,
	// unless the host has been heard from since, which means that it was upgraded.
	refused := map[string]process{}
	newest := firstReporting
	for _, p := range roles {
		staleAfter := ProcessStaleAfter
		if p.ID == installdb.Unreported {
			staleAfter = 4 * v.SweepInterval
		}
		if tx.Now.Sub(p.HeardAt) > staleAfter {
			continue
		}
		role := process{client.RoleProcess{Role: p.Role, Name: p.Machine, Version: p.Version}, p.HeardAt}
		if p.Role == "cubelet" {
			refused[p.Machine] = role
			continue
		}
		list = append(list, role)
		if IsEarlier(newest, p.Version) {
			newest = p.Version
		}
	}
	for _, h := range hosts {
		if refused[string(h.ID)].heardAt.After(h.HeartbeatAt) {
			continue
		}
		delete(refused, string(h.ID))
		// A master that has just started cannot tell a host's silence from its own absence.
		if tx.Now.Sub(h.HeartbeatAt) <= v.Uptime.HostStaleAfter || time.Since(v.Uptime.Started) <= v.Uptime.HostStaleAfter {
			list = append(list, process{
				client.RoleProcess{Role: "cubelet", Name: string(h.ID), Version: h.Registration.Version}, h.HeartbeatAt,
			})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(refused)) {
		list = append(list, refused[name])
	}
	for i := range list {
		list[i].Outdated = IsEarlier(list[i].Version, newest)
	}
	return list, nil
}

// IsEarlier reports whether version a belongs to an earlier release than b. Builds between releases count
// as the release that they lead to. A version of another form is neither earlier nor later.
func IsEarlier(a, b string) bool {
	x, y := releaseOf(a), releaseOf(b)
	return x != nil && y != nil && slices.Compare(x, y) < 0
}

func releaseOf(version string) []int {
	n := make([]int, 3)
	if _, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d.%d", &n[0], &n[1], &n[2]); err != nil {
		return nil
	}
	return n
}

var wordPattern = lazyregexp.New(`^[a-z0-9-]{1,64}$`)

func (svc *Service) serveProcess(r *http.Request, req roleapi.ProcessReport) (client.Envelope, error) {
	return httpapi.OK(r, ""), RecordProcess(r.Context(), svc.DB.Store, req)
}

// RecordProcess stores the report of a control role.
func RecordProcess(ctx context.Context, db *store.Store, r roleapi.ProcessReport) error {
	if !wordPattern.MatchString(r.ID) || r.ID == installdb.Unreported || !wordPattern.MatchString(r.Role) {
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
