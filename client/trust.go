package client

import (
	"crypto/tls"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// TrustCA returns a configuration for [WithTLSConfig] that trusts the certificate
// authorities in a PEM file, such as a cluster's ca.crt, and those of the system.
func TrustCA(file string) (*tls.Config, error) {
	text, err := textfile.ReadPEM(file)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "CA file")
	}
	trust := apicall.Trust(text)
	if trust == nil {
		return nil, fault.New(fault.InvalidInput, "CA file %s has no PEM certificate", file)
	}
	return trust, nil
}
