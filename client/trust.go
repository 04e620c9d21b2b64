package client

import (
	"crypto/tls"
	"crypto/x509"
	"os"

	"github.com/paddock-dev/paddock/internal/fault"
)

// TrustCA returns a configuration for [WithTLSConfig] that trusts the certificate
// authorities in a PEM file, such as a cluster's ca.crt, and those of the system.
func TrustCA(file string) (*tls.Config, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "CA file")
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(text) {
		return nil, fault.New(fault.InvalidInput, "CA file %s has no PEM certificate", file)
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}, nil
}
