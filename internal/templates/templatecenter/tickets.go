package templatecenter

import (
	"cmp"
	"errors"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// tickets are what a request for an artifact presents, with the facts against which they are checked.
type tickets struct {
	token, packToken string

	secrets  *config.Auth
	artifact template.Artifact
	holder   host.Identity // of the host that the request names; its ID is empty if it names none
	now      time.Time     // the database's clock, which masters use to issue tickets
}

// authorize returns the artifact of a request whose tickets pass allow. A request without a token cannot
// find out whether the artifact exists.
func (c *Center) authorize(r *http.Request, allow func(tickets) error) (none template.Artifact, _ error) {
	ctx, query := r.Context(), r.URL.Query()
	id, holder := query.Get("artifact_id"), host.ID(query.Get(roleapi.QueryHost))
	if err := template.CheckID(id); err != nil {
		return none, err
	}
	t := tickets{
		token:     cmp.Or(r.Header.Get(roleapi.HeaderArtifactToken), query.Get("token")),
		packToken: query.Get(roleapi.QueryPackToken),
		secrets:   &c.cfg.Auth,
	}
	if t.token == "" {
		return none, fault.New(fault.TokenRejected, "download of artifact %s", id)
	}
	err := c.db.View(ctx, func(tx *store.Tx) (err error) {
		t.now = tx.Now
		t.artifact, err = templatedb.GetArtifact(ctx, tx, template.ArtifactID(id))
		if err == nil && holder != "" {
			t.holder, err = sandboxdb.GetIdentity(ctx, tx, holder)
		}
		return err
	})
	if err == nil {
		err = allow(t)
	}
	switch {
	case err != nil:
		return none, err
	case t.holder.Revoked && c.cfg.TLS.Enabled: // Without TLS, masters also ignore a revocation from earlier times.
		return none, fault.New(fault.HostRevoked, "download of artifact %s by host %s", id, holder)
	case t.artifact.State != template.ArtifactReady:
		return none, fault.New(fault.ArtifactNotFound, "artifact %s is %s", id, t.artifact.State)
	}
	return t.artifact, nil
}

// allowDownload accepts a host's ticket, or one for anybody. Users get the latter.
func (t tickets) allowDownload() error {
	err := t.check(t.token, auth.ForHostDownload, string(t.holder.ID), t.holder.JoinedKey)
	if errors.Is(err, fault.TokenRejected) {
		return t.check(t.token, auth.ForDownload)
	}
	return err
}

// allowPackLinks accepts only a host, because a pack can also hold chunks of other tenants' images. It needs two tickets:
// a host can issue the one for peers itself, and the other travels in the URL, which a load balancer may log.
func (t tickets) allowPackLinks() error {
	return cmp.Or(t.check(t.token, auth.ForPeers), t.check(t.packToken, auth.ForPackLinks, string(t.holder.ID), t.holder.JoinedKey))
}

// check verifies that given is an unexpired ticket for the artifact's current data.
func (t tickets) check(given, purpose string, holder ...string) error {
	a := t.artifact
	what := "download of artifact " + string(a.ID)
	if a.Token == "" { // the key would depend only on the roles' shared secret
		return fault.New(fault.TokenRejected, "%s", what)
	}
	check := func(key auth.TicketKey) error { return key.Check(given, t.now, what) }
	resource := append([]string{string(a.ID), a.SHA256}, holder...)
	return auth.CheckTicket(t.secrets.CallbackToken, t.secrets.AlternateCallbackToken, check, a.Token, purpose, resource...)
}
