package cli

import (
	"cmp"
	"crypto/tls"
	"strings"

	"github.com/paddock-dev/paddock/client"
)

// CAFile returns the CA file from the flag or the environment, or else the one that a server saved.
func (a *App) CAFile(saved string) string {
	return cmp.Or(flagOrEnv(a.caFile, "PADDOCK_CA_FILE"), saved)
}

// trust returns the TLS configuration for address, or nil for the default one.
func (a *App) trust(address, savedCAFile string) (*tls.Config, error) {
	file := a.CAFile(savedCAFile)
	if file == "" || !strings.HasPrefix(strings.ToLower(address), "https://") {
		return nil, nil
	}
	return client.TrustCA(file)
}
