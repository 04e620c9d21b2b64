// Package recovery brings a restored database up to date with the object store, ends the suspension of
// deletions, and finalizes upgrades.
package recovery

import (
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/masterkey"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// Service serves the routes of the installation.
type Service struct {
	DB        *masterdb.DB
	Copies    *copies.Service
	Holders   *holders.Service
	Lifecycle *lifecycle.Service
	Keys      *masterkey.Keys
	Versions  Versions
}

// Routes returns the routes of the installation.
func (svc *Service) Routes() []httpapi.Route {
	return httpapi.Tagged("installation",
		httpapi.Operator.Route("GET", roleapi.PathInstallation,
			"Get the installation's ID and format, the versions that are running, and the reasons why nothing is deleted.",
			httpapi.NoBody(svc.serveGet)),
		httpapi.Operator.Route("POST", roleapi.PathFinalize, "Allow formats that the previous release cannot read.",
			httpapi.NoBody(svc.serveFinalize)),
		httpapi.Operator.Route("POST", roleapi.PathProcesses, "Report a process's version. For controllers.",
			httpapi.JSON(httpapi.Lenient, svc.serveProcess)),
		httpapi.HostToken.Route("POST", roleapi.PathProcessesWithToken, "Report a process's version. For proxies and the E2B API.",
			httpapi.JSON(httpapi.Lenient, svc.serveProcess)),
		httpapi.Operator.Route("POST", roleapi.PathRecover,
			"Adopt durable state that is newer than the database, and allow deletions again.",
			httpapi.JSON(httpapi.Strict, svc.serveRecover)),
	)
}

func (svc *Service) serveGet(r *http.Request) (client.InstallationResponse, error) {
	ctx := r.Context()
	return store.Read(ctx, svc.DB, func(tx *store.Tx) (resp client.InstallationResponse, _ error) {
		own, err := installdb.Get(ctx, tx)
		if err != nil {
			return resp, err
		}
		resp.Envelope = httpapi.OK(r, "")
		resp.Installation = client.Installation{ID: own.ID, Format: own.Format, LatestFormat: installdb.Latest, Finalized: own.Current()}
		running, err := svc.Versions.running(ctx, tx)
		if err != nil {
			return resp, err
		}
		for _, p := range running {
			resp.Installation.Processes = append(resp.Installation.Processes, p.RoleProcess)
		}
		problems, err := installdb.Problems(ctx, tx)
		for _, l := range problems {
			resp.Installation.Suspensions = append(resp.Installation.Suspensions, suspension(l))
		}
		return resp, err
	})
}

func suspension(l installdb.Location) client.Suspension {
	return client.Suspension{Location: l.Name, Problem: string(l.Problem), Message: l.Err().Error()}
}
