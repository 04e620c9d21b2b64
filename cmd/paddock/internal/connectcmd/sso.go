package connectcmd

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// ssoTimeout limits each call of a single sign-on. It exceeds the master's wait for the provider.
const ssoTimeout = time.Minute

// prefersSSO reports whether single sign-on replaces the prompt for a key.
func prefersSSO(ctx context.Context, a *cli.App, master *client.Client) bool {
	if key, err := a.GivenKey(); key != "" || err != nil || !cli.IsTerminal(a.Stdin) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	enabled, err := master.SSOEnabled(ctx)
	return err == nil && enabled
}

// signOn is one single sign-on. If neither browser nor device is set, it chooses.
type signOn struct {
	app             *cli.App
	master          *client.Client
	tenant          string
	browser, device bool
}

// run prefers a browser if the operator has registered a redirect URI, unless the user's browser is on
// another machine. Otherwise it uses a browser only if the provider refuses the device grant.
func (s signOn) run(ctx context.Context) (client.Key, error) {
	call, cancel := context.WithTimeout(ctx, ssoTimeout)
	offer, err := s.master.GetSSO(call)
	cancel()
	if err != nil {
		return client.Key{}, err
	}
	if s.browser || !s.device && offer.CLIRedirectURI != "" && !overSSH() {
		return s.inBrowser(ctx, offer.CLIRedirectURI)
	}
	grant, err := s.start(ctx, "")
	switch {
	case err == nil:
		return s.awaitApproval(ctx, grant)
	case s.device || !errors.Is(err, fault.SSORejected) && !errors.Is(err, fault.Unsupported):
		return client.Key{}, err
	}
	s.app.Warnf("using a browser on this machine instead of the device grant: %v", err)
	return s.inBrowser(ctx, offer.CLIRedirectURI)
}

func overSSH() bool { return os.Getenv("SSH_CONNECTION") != "" }

func (s signOn) start(ctx context.Context, redirectURI string) (client.SSOStartResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, ssoTimeout)
	defer cancel()
	return s.master.StartSSO(ctx, client.SSOStartRequest{RedirectURI: redirectURI})
}

func (s signOn) finish(ctx context.Context, req client.SSOFinishRequest) (client.SSOFinishResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, ssoTimeout)
	defer cancel()
	req.Tenant = s.tenant
	return s.master.FinishSSO(ctx, req)
}

// awaitApproval gets a key by the device grant. It keeps polling while the master or the provider is down.
func (s signOn) awaitApproval(ctx context.Context, grant client.SSOStartResponse) (client.Key, error) {
	cli.Printf(s.app.Stderr, "To log in, open %s in a browser, and enter or confirm the code %s\n", grant.URL, grant.UserCode)
	interval := time.Duration(max(grant.Interval, 1)) * time.Second
	var outage error // of the last attempt
	for end := time.Now().Add(time.Duration(grant.ExpiresIn) * time.Second); time.Now().Before(end); {
		if err := backoff.Sleep(ctx, interval); err != nil {
			return client.Key{}, err
		}
		resp, err := s.finish(ctx, client.SSOFinishRequest{Verifier: grant.Verifier, DeviceCode: grant.DeviceCode})
		switch {
		case outage != nil && errors.Is(err, fault.SSORejected):
			s.app.Warnf("the previous attempt failed, and may have used up the code: %v", outage)
			return client.Key{}, err
		case err != nil && fault.Of(err).Class != fault.ClassUnavailable && !errors.Is(err, context.DeadlineExceeded):
			return client.Key{}, err
		case err != nil:
			if outage == nil {
				s.app.Warnf("still waiting for the login: %v", err)
			}
		case resp.Key != nil:
			return *resp.Key, nil
		case resp.SlowDown:
			interval += 5 * time.Second
		}
		outage = err
	}
	if outage != nil {
		return client.Key{}, outage
	}
	return client.Key{}, &fault.Error{
		Code: fault.SSORejected, Message: "the code expired before the login was approved", Remedy: "log in again; if the provider blocks device codes, add --browser",
	}
}
