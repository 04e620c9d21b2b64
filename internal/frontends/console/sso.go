package console

import (
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// ssoLogin is what the page has once the identity provider has sent the browser back.
type ssoLogin struct {
	Verifier string `json:"verifier"`
	Code     string `json:"code"`
	State    string `json:"state"`
	Tenant   string `json:"tenant"`
}

// redirectURI returns the login page for a POST that passed checkOrigin. The browser must return to
// the origin that it left, whose storage has the verifier.
func redirectURI(r *http.Request) string { return r.Header.Get("Origin") + Path + "login" }

func (c *Console) serveSSO(w http.ResponseWriter, r *http.Request) {
	enabled, err := c.masterClient(r, "").SSOEnabled(r.Context())
	serve.Reply(w, r, map[string]bool{"enabled": enabled}, err)
}

func (c *Console) serveSSOStart(w http.ResponseWriter, r *http.Request) {
	if err := c.checkOrigin(r); err != nil {
		serve.WriteError(w, r, err)
		return
	}
	login, err := c.masterClient(r, "").StartSSO(r.Context(), client.SSOStartRequest{RedirectURI: redirectURI(r)})
	serve.Reply(w, r, login, err)
}

// finishSSO returns the API key of a login.
func (c *Console) finishSSO(r *http.Request, l ssoLogin) (string, error) {
	resp, err := c.masterClient(r, "").FinishSSO(r.Context(), client.SSOFinishRequest{
		Verifier: l.Verifier, Code: l.Code, State: l.State, Tenant: l.Tenant, RedirectURI: redirectURI(r),
	})
	switch {
	case err != nil:
		return "", err
	case resp.Key == nil:
		return "", fault.New(fault.SSORejected, "the login is incomplete")
	}
	return resp.Key.Secret, nil
}
