package egressproxy

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

const (
	certificateLifetime = 30 * 24 * time.Hour
	certificateReuse    = 24 * time.Hour
	maxCertificates     = 256 // cached per sandbox
)

// issuer makes the certificates that a sandbox sees for domains with a rule.
type issuer struct {
	authority tls.Certificate

	mu    sync.Mutex
	cache map[netpolicy.Domain]tls.Certificate
}

// newIssuer returns nil if there is no key.
func newIssuer(certPEM, keyPEM []byte) (*issuer, error) {
	if len(keyPEM) == 0 {
		return nil, nil
	}
	authority, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "the certificate authority for injection rules")
	}
	return &issuer{authority: authority, cache: map[netpolicy.Domain]tls.Certificate{}}, nil
}

func (i *issuer) certificate(name netpolicy.Domain, now time.Time) (tls.Certificate, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if c, ok := i.cache[name]; ok && now.Sub(certs.IssuedAt(c.Leaf)) < certificateReuse {
		return c, nil
	}
	key, _, err := certs.NewKey()
	if err != nil {
		return tls.Certificate{}, err
	}
	leaf, err := certs.Issue(&i.authority, &x509.Certificate{
		Subject:  pkix.Name{OrganizationalUnit: []string{"Paddock egress proxy"}}, // a domain can be too long for a common name
		DNSNames: []string{string(name)}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, key.Public(), now, certificateLifetime)
	if err != nil {
		return tls.Certificate{}, err
	}
	if len(i.cache) >= maxCertificates {
		clear(i.cache)
	}
	i.cache[name] = tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}
	return i.cache[name], nil
}
