package cli

import (
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/clientproxy"
	"github.com/paddock-dev/paddock/internal/platform/plainhttp"
)

// CheckPlainHTTP returns an error if a key would reach address, or the proxy before it, without TLS and without the user's agreement.
func CheckPlainHTTP(address string) error {
	proxyURL := ClientProxy()
	if _, err := clientproxy.Parse(proxyURL); err != nil { // HTTPClient reports an invalid one.
		proxyURL = ""
	}
	if !plainhttp.Exposes(address, proxyURL) {
		return nil
	}
	return &fault.Error{
		Code: fault.InvalidInput, Message: "the server's address does not use TLS, so others on the network could read the API key",
		Remedy: "use its https:// address; on a network that you trust, set " + plainhttp.Variable + "=true, which `paddock login` remembers",
	}
}
