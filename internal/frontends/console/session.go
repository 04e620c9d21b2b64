package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/consoledb"
)

const (
	headerProof = "X-Paddock-Proof"
	paramProof  = "proof" // for WebSockets, event streams and download links
)

var errNoSession = &fault.Error{Code: fault.Unauthenticated, Message: "the console session has ended, or there is none", Remedy: "log in with an API key, or with a link from `paddock ui`"}

// session is a login that has not ended. Its key may have been revoked: the APIs decide that on
// every call.
type session struct {
	token   string
	key     string
	expires time.Time
}

type sessionHandler func(http.ResponseWriter, *http.Request, session)

// withSession admits the requests that come from the console's own page and have a session.
func (c *Console) withSession(next sessionHandler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var s session
		err := c.checkOrigin(r)
		if err == nil {
			s, err = c.sessionOf(r)
		}
		if err != nil {
			serve.WriteError(w, r, err)
			return
		}
		next(w, r, s)
	})
}

func (c *Console) sessionOf(r *http.Request) (session, error) {
	proof := cmp.Or(r.Header.Get(headerProof), r.URL.Query().Get(paramProof))
	// A page on another port can add cookies of the same name.
	for tokens := c.tokens; tokens != nil; tokens = tokens.alternate {
		for _, cookie := range r.CookiesNamed(tokens.cookieName) {
			if key, ok := tokens.open(consoledb.Session, cookie.Value); ok && auth.EqualSecret(proof, tokens.proof(cookie.Value)) {
				expires, err := c.expiry(r.Context(), cookie.Value)
				return session{token: cookie.Value, key: key, expires: expires}, err
			}
		}
	}
	return session{}, errNoSession
}

// expiry reads a session from the database, so that a logout holds at once on every master.
func (c *Console) expiry(ctx context.Context, token string) (expires time.Time, err error) {
	err = c.Store.View(ctx, func(tx *store.Tx) (err error) {
		var valid bool
		if expires, valid, err = consoledb.Expiry(ctx, tx, consoledb.Session, token); err == nil && !valid {
			return errNoSession
		}
		return err
	})
	return expires, err
}

// whileValid returns a context that is cancelled soon after the session ends, with the cause
// errNoSession. An outage of the database does not cancel it.
func (c *Console) whileValid(parent context.Context, s session) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		for backoff.Sleep(ctx, c.Timings.Recheck) == nil {
			if _, err := c.expiry(ctx, s.token); errors.Is(err, fault.Unauthenticated) {
				cancel(errNoSession)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// setCookie sends a session's cookie. A negative lifetime deletes it.
func (c *Console) setCookie(w http.ResponseWriter, r *http.Request, token string, lifetime time.Duration) {
	http.SetCookie(w, &http.Cookie{ // a browser would drop a Secure cookie that arrives over plain HTTP
		Name: c.tokens.cookieName, Value: token, Path: "/ui", MaxAge: int(lifetime / time.Second),
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: overTLS(r),
	})
}
