package cli

import (
	"crypto/tls"
	"errors"
	"net/http"
	"os"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/clientproxy"
)

// usualProxyVariables name the proxy of most other programs. The CLI does not follow them to the master, because they are
// often set for the internet while the master is on the local network, and a proxy can read the API key of a plain HTTP request.
var usualProxyVariables = []string{"HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy"}

// ClientProxy returns the URL of the proxy between this command and the master, or "".
func ClientProxy() string { return flagOrEnv("", clientproxy.Variable) }

// HTTPClient returns the connection to the master or the Workspace API, which goes through the ClientProxy if there is one.
// trust may be nil.
func (a *App) HTTPClient(trust *tls.Config) (*http.Client, error) {
	proxyURL := ClientProxy()
	if proxyURL == "" {
		return directClient(trust), nil
	}
	proxy, err := clientproxy.Parse(proxyURL)
	if err != nil {
		return nil, &fault.Error{Code: fault.InvalidInput, Message: clientproxy.Variable + " " + err.Error(), Remedy: "correct the variable, or unset it to connect directly"}
	}
	if file := a.CAFile(""); trust == nil && file != "" && proxy.Scheme == "https" { // the proxy may need the CA although the master does not
		if trust, err = client.TrustCA(file); err != nil {
			return nil, err
		}
	}
	return clientproxy.Through(apicall.NewHTTPClient(trust), proxyURL), nil
}

// IgnoredProxyHint returns what to add to the remedy of a failed connection if the user may expect it to use a proxy, or "".
func IgnoredProxyHint() string {
	for _, name := range usualProxyVariables {
		if os.Getenv(name) != "" && ClientProxy() == "" {
			return "; " + name + " is set, but Paddock does not use that variable to reach its server: to connect through a proxy, set " + clientproxy.Variable + " to its URL"
		}
	}
	return ""
}

func directClient(trust *tls.Config) *http.Client {
	direct := apicall.NewHTTPClient(trust)
	if hint := IgnoredProxyHint(); hint != "" {
		direct.Transport = hinting{direct.Transport.(*http.Transport), hint}
	}
	return direct
}

// hinting is a transport that adds a hint to the remedy of each failed connection.
type hinting struct {
	*http.Transport
	hint string
}

func (t hinting) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.Transport.RoundTrip(r)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); err == nil || untrusted { // that has a better remedy
		return resp, err
	}
	return nil, &apicall.RouteError{Code: fault.PeerUnavailable, Err: err, Remedy: "check the address, and that the server is running" + t.hint}
}
