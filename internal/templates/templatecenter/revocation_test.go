package templatecenter_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
)

func TestARevokedHostGetsNoImagesOrLinks(t *testing.T) {
	r := newRig(t, open(t, sqlite(t)), func(d *templatecenter.Deps) { d.Config.TLS.Enabled = true })
	id := r.mustBuild(r.image("app", "1")).ArtifactID
	setIdentity := func(i host.Identity) {
		r.update(func(ctx context.Context, tx *store.Tx) error { return sandboxdb.PutIdentity(ctx, tx, i) })
	}
	setIdentity(host.Identity{ID: "worker", JoinedKey: "first"})
	download, peers := r.ticketFor(id, auth.ForHostDownload, "worker", "first"), r.ticketFor(id, auth.ForPeers)
	packToken := "&pack_token=" + r.ticketFor(id, auth.ForPackLinks, "worker", "first")
	expect := func(when, query string, want *fault.Code) {
		t.Helper()
		for name, c := range map[string]struct{ path, token, accept string }{
			"image":    {roleapi.PathArtifactDownload, download, ""},
			"manifest": {roleapi.PathArtifactManifest, download, ""},
			"links":    {roleapi.PathArtifactManifest, peers, artifact.LayoutType},
		} {
			status, body, _ := r.roundTrip(http.MethodGet, r.url+c.path+"?artifact_id="+id+query, map[string]string{roleapi.HeaderArtifactToken: c.token, "Accept": c.accept})
			if want == nil && status/100 != 2 || want != nil && !strings.Contains(string(body), `"code":"`+want.Name+`"`) {
				t.Errorf("%s, the request for the %s got %d %.100q, want %v", when, name, status, body, want)
			}
		}
	}
	expect("before the revocation", "&host=worker"+packToken, nil)

	setIdentity(host.Identity{ID: "worker", JoinedKey: "first", Known: true, Revoked: true})
	expect("after the revocation", "&host=worker"+packToken, fault.HostRevoked)
	expect("with only the ticket for peers, which a host can issue itself", "", fault.TokenRejected)
	expect("without the host's ID", packToken, fault.TokenRejected)
	expect("with another host's ID", "&host=other"+packToken, fault.TokenRejected)

	setIdentity(host.Identity{ID: "worker", JoinedKey: "second", Known: true})
	expect("after the host has joined with a new key", "&host=worker"+packToken, fault.TokenRejected)
}
