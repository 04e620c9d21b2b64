package console

import (
	"cmp"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/consoledb"
)

const (
	maxLoginBody = 8 << 10
	maxKeyLength = 1024 // its token must fit in a cookie
)

var errBadLink = &fault.Error{Code: fault.Unauthenticated, Message: "the login link was already used, has expired or is incomplete", Remedy: "run `paddock ui` for a new link"}

// loginRequest has an API key, the token of a link, or a single sign-on.
type loginRequest struct {
	Key   string    `json:"key"`
	Token string    `json:"token"`
	SSO   *ssoLogin `json:"sso"`
}

// sessionResponse tells the page who is logged in and what the installation offers.
type sessionResponse struct {
	client.Caller
	ExpiresAt    string `json:"expires_at"`
	Version      string `json:"version"`
	InsecureOpen bool   `json:"insecure_open"`
	Cloud        bool   `json:"cloud"`
	PortURL      string `json:"port_url"`
	Proof        string `json:"proof,omitempty"` // only at login
}

func (c *Console) describe(caller client.Caller, s session) sessionResponse {
	return sessionResponse{
		Caller: caller, ExpiresAt: s.expires.UTC().Format(time.RFC3339), Version: c.Version,
		InsecureOpen: c.Auth.InsecureOpen, Cloud: c.Config.CloudURL != "", PortURL: c.Config.PortURL,
	}
}

// identify asks the master whose key this is.
func (c *Console) identify(r *http.Request, key string) (client.Caller, error) {
	if len(key) > maxKeyLength || strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return client.Caller{}, &fault.Error{Code: fault.Unauthenticated, Message: "the text is not an API key", Remedy: "enter the key alone; it starts with e2b_"}
	}
	return c.masterClient(r, key).WhoAmI(r.Context())
}

func (c *Console) serveLogin(w http.ResponseWriter, r *http.Request) {
	caller, s, err := c.login(r)
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	c.Log.InfoContext(r.Context(), "console login", slog.String("key_id", caller.KeyID), slog.String("address", r.RemoteAddr))
	resp := c.describe(caller, s)
	resp.Proof = c.tokens.proof(s.token)
	c.setCookie(w, r, s.token, c.Config.SessionLifetime)
	serve.WriteJSON(w, http.StatusOK, resp)
}

func (c *Console) login(r *http.Request) (caller client.Caller, s session, err error) {
	var req loginRequest
	if err := cmp.Or(c.checkOrigin(r), serve.ReadJSON(r, maxLoginBody, &req)); err != nil {
		return caller, s, err
	}
	s.key = strings.TrimSpace(req.Key)
	if req.Token != "" {
		var ok bool
		if s.key, ok = c.tokens.open(consoledb.Link, req.Token); !ok && c.tokens.alternate != nil {
			s.key, ok = c.tokens.alternate.open(consoledb.Link, req.Token)
		}
		if !ok {
			return caller, s, errBadLink
		}
	} else if req.SSO != nil {
		if s.key, err = c.finishSSO(r, *req.SSO); err != nil {
			return caller, s, err
		}
	}
	if caller, err = c.identify(r, s.key); err != nil {
		return caller, s, err
	}
	s.token = c.tokens.seal(consoledb.Session, s.key)
	ctx := r.Context()
	err = c.Store.Update(ctx, func(tx *store.Tx) error {
		if req.Token != "" {
			if valid, err := consoledb.Take(ctx, tx, consoledb.Link, req.Token); err != nil || !valid {
				return cmp.Or(err, error(errBadLink))
			}
		}
		s.expires = tx.Now.Add(c.Config.SessionLifetime)
		return consoledb.Add(ctx, tx, consoledb.Session, s.token, caller.KeyID, s.expires)
	})
	return caller, s, err
}

func (c *Console) serveSession(w http.ResponseWriter, r *http.Request, s session) {
	caller, err := c.identify(r, s.key)
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	serve.WriteJSON(w, http.StatusOK, c.describe(caller, s))
}

func (c *Console) serveLogout(w http.ResponseWriter, r *http.Request, s session) {
	err := c.Store.Update(r.Context(), func(tx *store.Tx) error {
		_, err := consoledb.Take(r.Context(), tx, consoledb.Session, s.token)
		return err
	})
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	c.setCookie(w, r, "", -time.Second)
	w.WriteHeader(http.StatusNoContent)
}

// serveLink takes an API key and never a session, which could otherwise renew itself.
func (c *Console) serveLink(w http.ResponseWriter, r *http.Request) {
	link, err := c.newLink(r)
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	serve.WriteJSON(w, http.StatusOK, link)
}

func (c *Console) newLink(r *http.Request) (link client.ConsoleLink, err error) {
	if r.Header.Get(apicall.HeaderTenant) != "" {
		return link, &fault.Error{
			Code: fault.InvalidInput, Message: "a session has all the rights of its key, so a link cannot be limited to a tenant",
			Remedy: "create a key for that tenant with `paddock key create`, and use it for the link",
		}
	}
	key := auth.APIKeyOf(r.Header)
	caller, err := c.identify(r, key)
	if err != nil {
		return link, err
	}
	link.Token = c.tokens.seal(consoledb.Link, key)
	// Browsers do not send a fragment, so the token reaches no access log.
	link.URL = strings.TrimRight(c.Config.URL, "/") + Path + "login#token=" + link.Token
	err = c.Store.Update(r.Context(), func(tx *store.Tx) error {
		expires := tx.Now.Add(c.Timings.LinkLifetime)
		link.ExpiresAt = expires.UTC().Format(time.RFC3339)
		return consoledb.Add(r.Context(), tx, consoledb.Link, link.Token, caller.KeyID, expires)
	})
	return link, err
}
