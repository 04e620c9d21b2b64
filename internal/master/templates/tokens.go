package templates

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/template"
)

const (
	// ticketMargin is how much longer a ticket is good than a host has for its
	// download: a host may be behind others in a download that it shares with them,
	// and clocks differ.
	ticketMargin = 5 * time.Minute
	// handOuts is how often a host is given another ticket in one call.
	handOuts = 3
)

// tickets are what a host needs to fetch one artifact, and to let others read
// it. They are made for each hand-out and kept nowhere.
type tickets struct{ download, peers, peerKey string }

func (dist *Distributor) ticketsFor(a template.Artifact, now time.Time) (t tickets, until time.Time, err error) {
	until = now.Add(dist.DistributeTimeout + ticketMargin)
	download, err := auth.NewTicketKey(dist.CallbackToken, a.Token, auth.ForDownload, string(a.ID), a.SHA256)
	if err != nil {
		return t, until, err
	}
	// Hosts do not know the roles' secret: each gets the key of this artifact,
	// which opens nothing but bytes that it has, on hosts that trust it.
	peers, err := auth.NewTicketKey(dist.CallbackToken, a.Token, auth.ForPeers, string(a.ID), a.SHA256)
	return tickets{download.Ticket(until), peers.Ticket(until), peers.Reveal()}, until, err
}

// handOut calls with tickets, and again with new ones when the host says that
// they are over: it goes on where it stopped.
func (dist *Distributor) handOut(ctx context.Context, a template.Artifact, call func(tickets) error) error {
	for try := 1; ; try++ {
		var t tickets
		err := dist.DB.View(ctx, func(tx *store.Tx) (err error) { // for the clock of all roles
			t, _, err = dist.ticketsFor(a, tx.Now)
			return err
		})
		if err == nil {
			err = call(t)
		}
		if !errors.Is(err, fault.TokenExpired) || try == handOuts || ctx.Err() != nil {
			return err
		}
	}
}

// downloadURL is where hosts and users fetch from: as the configuration says,
// never a request's Host header.
func (dist *Distributor) downloadURL(path string, a template.Artifact) string {
	return dist.DownloadBaseURL + path + "?artifact_id=" + url.QueryEscape(string(a.ID))
}

// linkTo lets a user fetch an artifact's bytes, for a while.
func (dist *Distributor) linkTo(a template.Artifact, now time.Time) (*cubeapi.Download, error) {
	if err := servable(a); err != nil {
		return nil, err
	}
	t, until, err := dist.ticketsFor(a, now)
	if err != nil {
		return nil, err
	}
	return &cubeapi.Download{URL: dist.downloadURL(cubeapi.PathArtifactDownload, a), Token: t.download, ExpiresAt: httpapi.Timestamp(until)}, nil
}

// RequireJobToken admits word of the job that a path names: with a ticket of
// that job, or with the secret that the roles share.
func (svc *Service) RequireJobToken(next http.Handler) http.Handler {
	shared := auth.RequireToken(cubeapi.HeaderCallbackToken, svc.CallbackToken, svc.InsecureOpen)(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		given := r.Header.Get(cubeapi.HeaderCallbackToken)
		if !auth.IsTicket(given) || svc.CallbackToken == "" || svc.InsecureOpen {
			shared.ServeHTTP(w, r)
			return
		}
		if err := svc.checkReportTicket(r.Context(), r.PathValue("job_id"), given); err != nil {
			serve.WriteError(w, r, err)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (svc *Service) checkReportTicket(ctx context.Context, job, given string) error {
	key, err := auth.NewTicketKey(svc.CallbackToken, "", auth.ForReport, job)
	if err != nil {
		return err
	}
	return svc.DB.View(ctx, func(tx *store.Tx) error { return key.Check(given, tx.Now, "report of a job") })
}
