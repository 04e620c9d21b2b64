package tenants

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"
	"unicode"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/sso"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/throttle"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

var errSSOOff = &fault.Error{Code: fault.InvalidInput, Message: "this master has no single sign-on", Remedy: "use an API key, or ask the operator to set sso.issuer"}

// SignOn issues expiring keys to the people whom an identity provider has identified.
type SignOn struct {
	Tenants *Service
	Config  config.SSO
	Party   *sso.RelyingParty
}

// Routes returns the routes of single sign-on.
func (s *SignOn) Routes() []httpapi.Route {
	small := httpapi.Strict.UpTo(16 << 10)
	finish := noStore(httpapi.JSON(small, s.throttledFinish()))
	withActor := audit.WithActor(finish.Serve)
	finish.Serve = func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(r.Context())
		r.Header.Del(roleapi.HeaderAPIKey) // an unchecked key must not become the actor
		r.Header.Del("Authorization")
		withActor.ServeHTTP(w, r)
	}
	return httpapi.Tagged("tenants",
		httpapi.Public.Route("GET", roleapi.PathSSO, "Get whether single sign-on is configured.", httpapi.NoBody(s.serveEnabled)),
		httpapi.Public.Route("POST", roleapi.PathSSOStart, "Start a login at the identity provider.", noStore(httpapi.JSON(small, s.serveStart)).Throttled(throttle.New(10, 300))),
		httpapi.Public.Route("POST", roleapi.PathSSOFinish, "Exchange a login at the identity provider for an expiring API key.", finish),
	)
}

func (s *SignOn) serveEnabled(r *http.Request) (client.SSOResponse, error) {
	return client.SSOResponse{Envelope: httpapi.OK(r, ""), Enabled: s.Config.Issuer != "", CLIRedirectURI: s.Config.CLIRedirectURI}, nil
}

func (s *SignOn) serveStart(r *http.Request, req client.SSOStartRequest) (resp client.SSOStartResponse, err error) {
	if s.Config.Issuer == "" {
		return resp, errSSOOff
	}
	resp, err = s.Party.Start(r.Context(), req.RedirectURI)
	resp.Envelope = httpapi.OK(r, "")
	return resp, err
}

// throttledFinish limits the rate of serveFinish. Devices poll, so they have a limit of their own, at which
// they slow down instead of failing.
func (s *SignOn) throttledFinish() func(*http.Request, client.SSOFinishRequest) (client.SSOFinishResponse, error) {
	codes, polls := throttle.New(10, 300), throttle.New(50, 300)
	return func(r *http.Request, req client.SSOFinishRequest) (client.SSOFinishResponse, error) {
		if req.DeviceCode == "" {
			if err := codes.Check(r); err != nil {
				return client.SSOFinishResponse{}, err
			}
		} else if tooFast := polls.Check(r) != nil; tooFast {
			return client.SSOFinishResponse{Envelope: httpapi.OK(r, ""), SlowDown: true}, nil //nolint:nilerr // the client polls again later
		}
		return s.serveFinish(r, req)
	}
}

func (s *SignOn) serveFinish(r *http.Request, req client.SSOFinishRequest) (resp client.SSOFinishResponse, err error) {
	if s.Config.Issuer == "" {
		return resp, errSSOOff
	}
	resp.Envelope = httpapi.OK(r, "")
	person, err := s.Party.Finish(r.Context(), req)
	if resp.SlowDown = errors.Is(err, sso.ErrSlowDown); resp.SlowDown || errors.Is(err, sso.ErrPending) {
		return resp, nil
	}
	if err != nil {
		return resp, err
	}
	key, err := s.admit(r.Context(), person, req.Tenant)
	resp.Key = &key
	return resp, err
}

// admit issues a key to a person or refuses them, and records either in the audit log.
func (s *SignOn) admit(ctx context.Context, person sso.Person, wanted string) (key client.Key, err error) {
	name, user := keyName(person.Name), tenant.SSOUser(s.Config.Issuer, person.Subject)
	ctx = auth.WithPrincipal(ctx, auth.Principal{Tenant: tenant.OperatorOwner, Person: name})
	identity := []string{"issuer", s.Config.Issuer, "sub", person.Subject}
	rule, err := s.ruleFor(person, name, wanted)
	if err == nil {
		err = s.Tenants.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
			if key, err = s.issue(ctx, tx, rule, name, user); err != nil {
				return err
			}
			return audit.Record(ctx, tx, audit.ActionSSOLogin, string(user), append(identity, "key", key.ID, "group", rule.Group)...)
		})
	}
	if !errors.Is(err, fault.PermissionDenied) && !errors.Is(err, fault.TenantNotFound) && !errors.Is(err, fault.SSORejected) {
		return key, err
	}
	return key, cmp.Or(s.Tenants.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		return audit.Record(ctx, tx, audit.ActionSSORefuse, string(user), append(identity, "groups", strings.Join(person.Groups, ","), "reason", err.Error())...)
	}), err)
}

func (s *SignOn) issue(ctx context.Context, tx *store.Tx, rule tenant.GroupRule, name string, user tenant.UserID) (client.Key, error) {
	key, err := s.Tenants.createKey(ctx, tx, client.KeyCreateRequest{
		Tenant: rule.Tenant, Role: string(rule.Role), Name: name, User: string(user), ExpiresIn: int64(s.Config.KeyLifetime / time.Second),
	})
	if err != nil {
		return key, err
	}
	owner := s.Tenants.DB.Operator.OwnerOf(rule.Tenant)
	member, err := tenantdb.LockMember(ctx, tx, tenant.IDOf(rule.Tenant), user)
	switch {
	case err != nil:
		return key, err
	case !member.Active():
		return key, &fault.Error{
			Code: fault.PermissionDenied, Message: name + " is a disabled member of tenant " + rule.Tenant, Cause: errors.New("an administrator has disabled the user"),
			Remedy: "ask an administrator of the tenant to run `paddock workspace member add " + string(user) + "`",
		}
	case owner == tenant.OperatorOwner && member.Admin && rule.Role != tenant.RoleOperator:
		member.Admin = false // a former operator must not stay an administrator
		if err := tenantdb.SaveMember(ctx, tx, *member); err != nil {
			return key, err
		}
	}
	return key, tenantdb.DeleteExpiredKeys(ctx, tx, owner, user)
}

// keyName makes a name from the provider printable, and short enough for a key.
func keyName(name string) string {
	name = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, name)
	return strings.ToValidUTF8(name[:min(len(name), maxKeyText)], "")
}
