package runtimes

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	// hostsTimeout limits one round of calls to all hosts. A retirement makes two, within the timeouts of load balancers.
	hostsTimeout = 12 * time.Second
	maxCalls     = 64   // at once
	maxVersions  = 256  // from one host
	maxListed    = 1000 // sandboxes and snapshots of one version
	maxID        = 128
)

// survey collects what hosts and the database know about each version.
type survey struct {
	hosts     []host.Record
	now       time.Time
	unchecked []client.UncheckedHost
	versions  map[string]*usage
}

type usage struct {
	retired     bool
	installedOn []string
	neededBy    map[string]client.RuntimeUse // by ID
}

func (s *survey) of(version string) *usage {
	if s.versions[version] == nil {
		s.versions[version] = &usage{neededBy: map[string]client.RuntimeUse{}}
	}
	return s.versions[version]
}

func (svc *Service) serveList(r *http.Request) (client.RuntimeListResponse, error) {
	s, err := svc.survey(r.Context())
	if err != nil {
		return client.RuntimeListResponse{}, err
	}
	resp := client.RuntimeListResponse{Envelope: httpapi.OK(r, ""), Runtimes: []client.Runtime{}, UncheckedHosts: s.unchecked}
	for _, version := range slices.Sorted(maps.Keys(s.versions)) {
		resp.Runtimes = append(resp.Runtimes, s.view(version))
	}
	return resp, nil
}

func (svc *Service) survey(ctx context.Context) (*survey, error) {
	s := &survey{versions: map[string]*usage{}}
	if err := svc.DB.View(ctx, func(tx *store.Tx) error { return s.readDatabase(ctx, tx) }); err != nil {
		return nil, err
	}
	var adding sync.Mutex
	s.unchecked = svc.callHosts(ctx, s, func(ctx context.Context, id host.ID, cubelet hostpb.HostServiceClient) error {
		report, err := cubelet.ListRuntimes(ctx, &hostpb.ListRuntimesRequest{})
		adding.Lock()
		defer adding.Unlock()
		s.addReport(id, report.GetRuntimes())
		return err
	})
	return s, ctx.Err()
}

func (s *survey) readDatabase(ctx context.Context, tx *store.Tx) error {
	hosts, errHosts := sandboxdb.ListHosts(ctx, tx)
	stored, errStored := durabledb.StoredVersions(ctx, tx)
	retired, errRetired := durabledb.RetiredVersions(ctx, tx)
	memory, errMemory := durabledb.ListSavedMemory(ctx, tx)
	s.hosts, s.now = hosts, tx.Now
	for _, h := range hosts { // A host that cannot be asked has still registered its version.
		if version := h.Restore.InstalledRunsc(); host.IsOwnRunsc(version) {
			u := s.of(version)
			u.installedOn = append(u.installedOn, string(h.ID))
		}
	}
	for _, version := range stored {
		s.of(version)
	}
	for _, version := range retired {
		s.of(version).retired = true
	}
	for _, m := range memory {
		use := client.RuntimeUse{ID: m.ID, Kind: client.RuntimeUsePaused}
		if m.Kind == sandbox.KindSnapshot {
			use.Kind = client.RuntimeUseSnapshot
		}
		if host.IsOwnRunsc(m.Runtime) {
			s.of(m.Runtime).neededBy[m.ID] = use
		}
	}
	return cmp.Or(errHosts, errStored, errRetired, errMemory)
}

func (s *survey) addReport(from host.ID, runtimes []*hostpb.Runtime) {
	for _, r := range runtimes[:min(len(runtimes), maxVersions)] {
		if !host.IsOwnRunsc(r.GetVersion()) {
			continue
		}
		u := s.of(r.GetVersion())
		if r.GetInstalled() {
			u.installedOn = append(u.installedOn, string(from))
		}
		add := func(kind string, ids []string) {
			for _, id := range ids {
				u.neededBy[id] = client.RuntimeUse{ID: fault.ClipEnd(id, maxID), Kind: kind, HostID: string(from)}
			}
		}
		add(client.RuntimeUseSnapshot, r.GetSnapshotIds())
		add(client.RuntimeUsePaused, r.GetPausedIds())
		add(client.RuntimeUseRunning, r.GetRunningIds())
	}
}

// view lists running sandboxes first, because they are the ones that still use the version after its retirement.
func (s *survey) view(version string) client.Runtime {
	u := s.of(version)
	order := []string{client.RuntimeUseRunning, client.RuntimeUsePaused, client.RuntimeUseSnapshot}
	all := slices.SortedFunc(maps.Values(u.neededBy), func(a, b client.RuntimeUse) int {
		return cmp.Or(slices.Index(order, a.Kind)-slices.Index(order, b.Kind), cmp.Compare(a.ID, b.ID))
	})
	listed := append([]client.RuntimeUse{}, all[:min(len(all), maxListed)]...)
	return client.Runtime{
		Version: version, Retired: u.retired, InstalledOn: slices.Compact(slices.Sorted(slices.Values(u.installedOn))),
		NeededBy: listed, Omitted: len(all) - len(listed),
	}
}

type hostCall func(context.Context, host.ID, hostpb.HostServiceClient) error

// callHosts makes a call to every host, and returns those for which it failed.
func (svc *Service) callHosts(ctx context.Context, s *survey, call hostCall) (failed []client.UncheckedHost) {
	ctx, cancel := context.WithTimeout(ctx, hostsTimeout)
	defer cancel()
	reasons := make([]string, len(s.hosts))
	var calls errgroup.Group
	calls.SetLimit(maxCalls)
	for i, h := range s.hosts {
		if host.HealthOf(h, s.now, svc.HostStaleAfter) == host.Unknown {
			reasons[i] = "it has stopped reporting"
			continue
		}
		calls.Go(func() error {
			cubelet, err := svc.Hosts.Client(h)
			if err == nil {
				err = hostconn.Error(ctx, call(ctx, h.ID, cubelet), h.ID)
			}
			if err != nil {
				reasons[i] = httpapi.Clip(err.Error())
			}
			return nil
		})
	}
	_ = calls.Wait() // Failures are results.
	for i, reason := range reasons {
		if reason != "" {
			failed = append(failed, client.UncheckedHost{HostID: string(s.hosts[i].ID), Reason: reason})
		}
	}
	return failed
}
