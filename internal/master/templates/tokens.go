package templates

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	// tokenMargin extends a token's lifetime beyond the download timeout, because a host may queue
	// behind others in a shared download, and clocks differ.
	tokenMargin = 5 * time.Minute
	// maxTokenAttempts limits the tokens issued to a host in one call.
	maxTokenAttempts = 3
)

// fetchTokens let a host fetch one artifact and serve it to peers. They are issued per call and
// never stored.
type fetchTokens struct{ download, peers, peerKey string }

func (dist *Distributor) issueTokens(a template.Artifact, deadline time.Time) (t fetchTokens, until time.Time, err error) {
	until = deadline.Add(tokenMargin)
	download, err := auth.NewTicketKey(dist.CallbackToken, a.Token, auth.ForDownload, string(a.ID), a.SHA256)
	if err != nil {
		return t, until, err
	}
	// Hosts do not know the shared secret. They get a per-artifact key, which only grants access to
	// that artifact on hosts that trust the key.
	peers, err := auth.NewTicketKey(dist.CallbackToken, a.Token, auth.ForPeers, string(a.ID), a.SHA256)
	return fetchTokens{download.Ticket(until), peers.Ticket(until), peers.Reveal()}, until, err
}

// withTokens calls call with new tokens, and again if they expire. The host resumes its download.
func (dist *Distributor) withTokens(ctx context.Context, a template.Artifact, timeout time.Duration, call func(fetchTokens) error) error {
	for try := 1; ; try++ {
		var t fetchTokens
		err := dist.DB.View(ctx, func(tx *store.Tx) (err error) { // the database's clock is common to all roles
			t, _, err = dist.issueTokens(a, tx.Now.Add(timeout))
			return err
		})
		if err == nil {
			err = call(t)
		}
		if !errors.Is(err, fault.TokenExpired) || try == maxTokenAttempts || ctx.Err() != nil {
			return err
		}
	}
}

// downloadURL builds a download URL from the configuration, never from a request's Host header.
func (dist *Distributor) downloadURL(path string, a template.Artifact) string {
	return dist.DownloadBaseURL + path + "?artifact_id=" + url.QueryEscape(string(a.ID))
}

// downloadLink returns a temporary link to an artifact for a user.
func (dist *Distributor) downloadLink(a template.Artifact, now time.Time) (*client.DownloadLink, error) {
	if err := checkServable(a); err != nil {
		return nil, err
	}
	t, until, err := dist.issueTokens(a, now.Add(dist.DistributeTimeout))
	if err != nil {
		return nil, err
	}
	return &client.DownloadLink{URL: dist.downloadURL(roleapi.PathArtifactDownload, a), Token: t.download, ExpiresAt: httpapi.Timestamp(until)}, nil
}

// RequireJobToken authenticates a report about the job in the path, by that job's token or the
// roles' shared secret.
func (svc *Service) RequireJobToken(next http.Handler) http.Handler {
	shared := auth.RequireToken(roleapi.HeaderCallbackToken, svc.CallbackToken, svc.InsecureOpen, svc.AlternateCallbackToken)(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token := r.Header.Get(roleapi.HeaderCallbackToken)
		if !auth.IsTicket(token) || svc.CallbackToken == "" || svc.InsecureOpen {
			shared.ServeHTTP(w, r)
			return
		}
		if err := svc.checkJobToken(r.Context(), r.PathValue("job_id"), token); err != nil {
			serve.WriteError(w, r, err)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (svc *Service) checkJobToken(ctx context.Context, job, token string) error {
	return svc.DB.View(ctx, func(tx *store.Tx) error {
		check := func(key auth.TicketKey) error { return key.Check(token, tx.Now, "job report") }
		return auth.CheckTicket(svc.CallbackToken, svc.AlternateCallbackToken, check, "", auth.ForReport, job)
	})
}
