package templates

import (
	"cmp"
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
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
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
type fetchTokens struct{ download, packLinks, peers, peerKey string }

func (dist *Distributor) ticketKey(a template.Artifact, purpose string, holder ...string) (auth.TicketKey, error) {
	return auth.NewTicketKey(dist.CallbackToken, a.Token, purpose, append([]string{string(a.ID), a.SHA256}, holder...)...)
}

// issueTokens returns tokens for a host that last for timeout, by the database's clock, which is common to all roles.
func (dist *Distributor) issueTokens(ctx context.Context, tx *store.Tx, a template.Artifact, to host.ID, timeout time.Duration) (fetchTokens, error) {
	identity, errIdentity := sandboxdb.GetIdentity(ctx, tx, to)
	download, errDownload := dist.ticketKey(a, auth.ForHostDownload, string(to), identity.JoinedKey)
	packLinks, errPackLinks := dist.ticketKey(a, auth.ForPackLinks, string(to), identity.JoinedKey)
	// Hosts do not know the shared secret. They get a per-artifact key, which only grants access to
	// that artifact on hosts that trust the key.
	peers, errPeers := dist.ticketKey(a, auth.ForPeers)
	until := tx.Now.Add(timeout + tokenMargin)
	return fetchTokens{download: download.Ticket(until), packLinks: packLinks.Ticket(until), peers: peers.Ticket(until), peerKey: peers.Reveal()},
		cmp.Or(errIdentity, errDownload, errPackLinks, errPeers)
}

// withTokens calls call with new tokens for a host, and again if they expire. The host resumes its download.
func (dist *Distributor) withTokens(ctx context.Context, a template.Artifact, to host.ID, timeout time.Duration, call func(fetchTokens) error) error {
	for try := 1; ; try++ {
		t, err := store.Read(ctx, dist.DB, func(tx *store.Tx) (fetchTokens, error) { return dist.issueTokens(ctx, tx, a, to, timeout) })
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

// hostURLs returns the URLs from which a host downloads an artifact and its manifest.
func (dist *Distributor) hostURLs(a template.Artifact, to host.ID, t fetchTokens) (download, manifest string) {
	holder := "&" + roleapi.QueryHost + "=" + url.QueryEscape(string(to))
	return dist.downloadURL(roleapi.PathArtifactDownload, a) + holder,
		dist.downloadURL(roleapi.PathArtifactManifest, a) + holder + "&" + roleapi.QueryPackToken + "=" + t.packLinks
}

// downloadLink returns a temporary link to an artifact for a user.
func (dist *Distributor) downloadLink(a template.Artifact, now time.Time) (*client.DownloadLink, error) {
	if err := checkServable(a); err != nil {
		return nil, err
	}
	key, err := dist.ticketKey(a, auth.ForDownload)
	if err != nil {
		return nil, err
	}
	until := now.Add(dist.DistributeTimeout + tokenMargin)
	return &client.DownloadLink{URL: dist.downloadURL(roleapi.PathArtifactDownload, a), Token: key.Ticket(until), ExpiresAt: httpapi.Timestamp(until)}, nil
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
