package connectcmd

import (
	"context"
	"errors"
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
	enabled, err := master.SSOEnabled(ctx) // earlier releases lack the route
	return err == nil && enabled
}

// signOn gets a key by the device grant. It keeps polling while the master or the provider is down.
func signOn(ctx context.Context, a *cli.App, master *client.Client, tenant string) (client.Key, error) {
	call, cancel := context.WithTimeout(ctx, ssoTimeout)
	grant, err := master.StartSSO(call, client.SSOStartRequest{})
	cancel()
	if err != nil {
		return client.Key{}, err
	}
	cli.Printf(a.Stderr, "To log in, open %s in a browser, and enter or confirm the code %s\n", grant.URL, grant.UserCode)
	interval := time.Duration(max(grant.Interval, 1)) * time.Second
	warned := false
	for end := time.Now().Add(time.Duration(grant.ExpiresIn) * time.Second); time.Now().Before(end); {
		if err := backoff.Sleep(ctx, interval); err != nil {
			return client.Key{}, err
		}
		call, cancel := context.WithTimeout(ctx, ssoTimeout)
		resp, err := master.FinishSSO(call, client.SSOFinishRequest{Verifier: grant.Verifier, DeviceCode: grant.DeviceCode, Tenant: tenant})
		cancel()
		switch {
		case err != nil && fault.Of(err).Class != fault.ClassUnavailable && !errors.Is(err, context.DeadlineExceeded):
			return client.Key{}, err
		case err != nil:
			if !warned {
				a.Warnf("still waiting for the login: %v", err)
			}
			warned = true
		case resp.Key != nil:
			return *resp.Key, nil
		case resp.SlowDown:
			interval += 5 * time.Second
		}
	}
	return client.Key{}, fault.New(fault.SSORejected, "the code expired before the login was approved")
}
