package cli

import (
	"cmp"
	"crypto/tls"
	"net/url"
	"runtime"
	"strings"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/login"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/clientfile"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

// target says how to call an API. Its values come from flags, the environment, the login, or the files
// that a server wrote in the data directory, in that order.
type target struct {
	address, key string
	trust        *tls.Config

	// Only for the Workspace API.
	tenant    string
	askTenant bool // the key may belong to another tenant
}

func (a *App) givenAddress() string { return flagOrEnv(a.address, "PADDOCK_ADDRESS") }

func (a *App) givenCloudAddress() string { return flagOrEnv(a.cloudAddress, "PADDOCK_CLOUD_ADDRESS") }

// OnlyCloudGiven reports whether the user named a Workspace API but not its master.
func (a *App) OnlyCloudGiven() bool { return a.givenCloudAddress() != "" && a.givenAddress() == "" }

// Login returns the login with which this invocation calls the master, or nil.
func (a *App) Login() (*login.Login, error) { return a.loginFor(a.givenAddress()) }

// loginFor returns the stored login, unless the user named another server. address may be empty.
func (a *App) loginFor(address string) (*login.Login, error) {
	if a.IgnoreLogin || a.NamesLocalServer() {
		return nil, nil
	}
	l, err := login.Load()
	if address != "" && (l == nil || !l.Matches(address)) {
		return nil, nil // not even a damaged login matters then
	}
	return l, err
}

func (a *App) masterTarget() (target, error) {
	address := a.givenAddress()
	if address != "" && !strings.Contains(address, "://") {
		return target{}, fault.New(fault.InvalidInput, "address of the master: must begin with http:// or https://, such as http://127.0.0.1:8089")
	}
	return a.findTarget(clientfile.Master, address, func(cause error) (target, error) {
		return target{}, &fault.Error{Code: fault.PeerUnavailable, Message: "no master address is configured", Cause: cause, Remedy: connectRemedy}
	})
}

// MasterAddress returns the URL of the master that this invocation would call, or "" if it knows none.
func (a *App) MasterAddress() string {
	t, _ := a.masterTarget() // a call reports the error
	if u, err := url.Parse(t.address); err == nil {
		return u.Redacted()
	}
	return ""
}

func (a *App) cloudTarget() (target, error) {
	address := a.givenCloudAddress()
	if address != "" && !strings.Contains(address, "://") {
		return target{}, fault.New(fault.InvalidInput, "address of the Workspace API: must begin with http:// or https://, such as http://127.0.0.1:8091")
	}
	if l, _ := a.loginFor(address); l == nil && a.OnlyCloudGiven() { // loginFor cannot fail with an address
		a.IgnoreLogin = true // a command that also calls the master must not send this key to the login's
	}
	return a.findTarget(clientfile.Cloud, address, func(cause error) (target, error) {
		if a.givenAddress() != "" { // the master forwards the Workspace API
			return a.masterTarget()
		}
		return target{}, &fault.Error{Code: fault.PeerUnavailable, Message: "no address of the Workspace API is configured", Cause: cause, Remedy: connectRemedy + " (--cloud-address for a separate Workspace API)"}
	})
}

const connectRemedy = "run `paddock login URL`, run `paddock up` on Linux, or pass --address and --api-key"

// findTarget completes the given address, which may be empty. It calls otherwise if it finds none.
func (a *App) findTarget(file clientfile.File, address string, otherwise func(cause error) (target, error)) (target, error) {
	key, err := a.GivenKey()
	if err != nil {
		return target{}, err
	}
	l, err := a.loginFor(cmp.Or(address, a.givenAddress()))
	if err != nil {
		return target{}, err
	}
	if l != nil {
		if err := CheckPlainHTTP(l.Address); err != nil && !l.InsecureHTTP {
			return target{}, err
		}
		trust, err := a.trust(l.Address, "")
		return target{address: l.Address, key: cmp.Or(key, l.APIKey), trust: cmp.Or(trust, l.TLS()), tenant: OwnTenant}, err
	}
	var saved clientfile.Settings
	if runtime.GOOS == "linux" || a.NamesLocalServer() { // other systems have no default data directory
		saved, err = file.Read(a.ClientDir())
	}
	t := target{address: cmp.Or(address, saved.Address), key: cmp.Or(key, saved.APIKey)}
	if t.address == "" {
		return otherwise(err)
	}
	if err := CheckPlainHTTP(t.address); err != nil && t.address != saved.Address { // A server's own file has an address of this machine.
		return target{}, err
	}
	t.tenant, t.askTenant = cmp.Or(saved.Tenant, config.Default().WorkspaceAPI.Tenant), t.key != saved.APIKey
	t.trust, err = a.trust(t.address, saved.CAFile)
	return t, err
}
