package access

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const maxUsageIDs = 1000

func (svc *Service) serveUsage(r *http.Request) (resp client.UsageResponse, err error) {
	resp.Envelope = httpapi.OK(r, "")
	ids := r.URL.Query()["sandbox_id"]
	for _, id := range ids {
		err = errors.Join(err, spec.CheckSandboxID(id))
	}
	if len(ids) > maxUsageIDs {
		err = fault.New(fault.InvalidInput, "%d sandboxes; the limit is %d", len(ids), maxUsageIDs)
	}
	if err == nil {
		resp.Data, resp.Partial, err = svc.usage(r.Context(), ids)
	}
	return resp, err
}

// usage queries the hosts of the given sandboxes, or of all running ones. partial lists the hosts
// that failed; if all failed, that is an error.
func (svc *Service) usage(ctx context.Context, ids []string) (all []client.SandboxUsage, partial []string, err error) {
	byHost := map[host.ID][]string{}
	err = svc.DB.View(ctx, func(tx *store.Tx) error {
		clear(byHost)
		all = []client.SandboxUsage{}
		if len(ids) == 0 {
			list, err := sandboxdb.ListPlaced(ctx, tx, []sandbox.State{sandbox.Running})
			for _, s := range list {
				byHost[s.HostID] = append(byHost[s.HostID], string(s.ID))
			}
			return err
		}
		for _, id := range ids {
			s, err := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(id))
			if err != nil {
				return err
			}
			if s.Evicted() {
				all = append(all, client.SandboxUsage{
					SandboxID: id, At: httpapi.Timestamp(tx.Now), MilliCPULimit: s.Resources.MilliCPU, MemLimitBytes: s.Resources.MemBytes,
					DiskBytes: s.Lifecycle.SavedBytes, DiskLimitBytes: s.Resources.DiskBytes,
				})
				continue
			}
			if s.HostID == "" || s.State == sandbox.Terminating || s.State == sandbox.Terminated {
				return lifecycle.StateError(s)
			}
			byHost[s.HostID] = append(byHost[s.HostID], id)
		}
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	var mu sync.Mutex
	var last error
	hostconn.Each(slices.Collect(maps.Keys(byHost)), hostconn.MaxParallelCalls, func(_ int, at host.ID) {
		list, err := svc.usageOn(ctx, at, byHost[at])
		mu.Lock()
		defer mu.Unlock()
		all = append(all, list...)
		if err != nil {
			partial = append(partial, string(at))
			last = err
		}
	})
	if len(partial) == len(byHost) && last != nil {
		return nil, nil, last
	}
	return all, partial, nil
}

func (svc *Service) usageOn(ctx context.Context, at host.ID, ids []string) (list []client.SandboxUsage, err error) {
	resp, err := hostconn.CallByID(ctx, svc.Hosts, at,
		hostpb.HostServiceClient.StatSandboxes, &hostpb.StatSandboxesRequest{SandboxIds: ids})
	for _, u := range resp.GetSandboxes() {
		list = append(list, client.SandboxUsage{
			SandboxID: u.GetSandboxId(), At: httpapi.Timestamp(u.GetAt().AsTime()), CPUMicros: u.GetCpuUs(),
			MilliCPULimit: u.GetMilliCpuLimit(), MemBytes: u.GetMemBytes(), MemLimitBytes: u.GetMemLimitBytes(),
			DiskBytes: u.GetDiskBytes(), DiskLimitBytes: u.GetDiskLimitBytes(), RxBytes: u.GetRxBytes(),
			TxBytes: u.GetTxBytes(), Processes: u.GetProcesses(), OOMKills: u.GetOomKills(),
		})
	}
	return list, err
}
