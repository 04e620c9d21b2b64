package runtimes

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

// maxNamed is the length in bytes of a list of IDs in an error.
const maxNamed = 500

// serveRetire records a retirement and tells the hosts. Repeating it tells them again.
func (svc *Service) serveRetire(r *http.Request, req client.RuntimeRetireRequest) (resp client.RuntimeRetireResponse, _ error) {
	ctx, version := r.Context(), r.PathValue("version")
	s, err := svc.survey(ctx)
	if err != nil {
		return resp, err
	}
	if err := svc.check(s, version, req.Force); err != nil {
		return resp, err
	}
	resp.Envelope, resp.Runtime = httpapi.OK(r, ""), s.view(version)
	resp.Runtime.Retired = true
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		if changed, err := durabledb.Retire(ctx, tx, version); !changed {
			return err
		}
		return audit.Record(ctx, tx, audit.ActionRuntimeRetire, version, "needed_by", strconv.Itoa(len(s.of(version).neededBy)))
	})
	if err != nil {
		return resp, err
	}
	svc.retired.Store(nil)

	var noting sync.WaitGroup
	noting.Go(func() { svc.noteInStore(ctx) })
	resp.UncheckedHosts = svc.callHosts(ctx, s, func(ctx context.Context, _ host.ID, cubelet hostpb.HostServiceClient) error {
		_, err := cubelet.RetireRuntime(ctx, &hostpb.RetireRuntimeRequest{Version: version})
		return err
	})
	noting.Wait()
	return resp, nil
}

// check returns why a version cannot be retired.
func (svc *Service) check(s *survey, version string, force bool) error {
	if s.versions[version] == nil {
		return &fault.Error{
			Code: fault.InvalidInput, Message: fmt.Sprintf("the installation has no runtime %.100q", version),
			Remedy: "see `paddock runtime list --everywhere`",
		}
	}
	conflict := func(why string, names []string, remedy string) error {
		message := "runtime " + version + " " + why + fault.ClipEnd(strings.Join(names, ", "), maxNamed)
		return &fault.Error{Code: fault.StateConflict, Message: message, Remedy: remedy}
	}
	runtime := s.view(version)
	var needing, unchecked []string
	for _, use := range runtime.NeededBy {
		needing = append(needing, use.ID)
	}
	for _, h := range s.unchecked {
		unchecked = append(unchecked, h.HostID)
	}
	switch {
	case runtime.Retired:
		return nil
	case version == svc.Copies.OwnRuntime():
		return conflict("is the master's installed one", nil, "upgrade Paddock first")
	case len(runtime.InstalledOn) > 0:
		return conflict("is the installed one of the hosts ", runtime.InstalledOn, "upgrade or remove those hosts first")
	case force:
		return nil
	case len(needing) > 0:
		return conflict("is needed by ", needing, "see all with `paddock runtime list --everywhere`; "+
			"resume the sandboxes with --files-only and delete the snapshots, or give up their memory with --force")
	case len(unchecked) > 0:
		return conflict("may be needed on hosts that could not be asked: ", unchecked,
			"see the reasons with `paddock runtime list --everywhere`, or add --force")
	}
	return nil
}

// noteInStore lets the retirement outlast a restore of the database. Each master also does this regularly.
func (svc *Service) noteInStore(ctx context.Context) {
	if !svc.Copies.StoreCompared() {
		return // The object store is not in use.
	}
	ctx, cancel := context.WithTimeout(ctx, hostsTimeout)
	defer cancel()
	if err := svc.Copies.CompareRuntimes(ctx); err != nil {
		svc.Log.WarnContext(ctx, "failed to note a retired runtime in the object store; will retry", logs.Err(err))
	}
}
