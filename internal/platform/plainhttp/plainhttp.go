// Package plainhttp decides whether a key would travel to another machine without TLS.
package plainhttp

import (
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
)

// Variable sets tls.insecure_http, and lets a client send its key without TLS.
const Variable = "PADDOCK_INSECURE_HTTP"

// Agreed reports whether Variable is on.
func Agreed() bool {
	return slices.Contains([]string{"1", "true", "yes", "on"}, strings.ToLower(strings.TrimSpace(os.Getenv(Variable))))
}

// IsRemote reports whether requests to a URL would leave this machine without TLS.
func IsRemote(address string) bool {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" || u.Hostname() == "" {
		return false
	}
	host := strings.TrimSuffix(strings.ToLower(u.Hostname()), ".")
	return !strings.HasSuffix("."+host, ".localhost") && !net.ParseIP(host).IsLoopback()
}

// Exposes reports whether a key would reach address, or the proxy before it, without TLS and without the user's agreement.
func Exposes(address, proxyURL string) bool {
	return (IsRemote(address) || strings.HasPrefix(strings.ToLower(address), "http:") && IsRemote(proxyURL)) && !Agreed()
}
