package mtls

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/certs"
)

// RenewalDue reports whether half the lifetime of a certificate that Paddock issued has passed, or
// the clock was set back to before it.
func RenewalDue(c *x509.Certificate, now time.Time) bool {
	issued := certs.IssuedAt(c)
	return now.Before(c.NotBefore) || now.Sub(issued) >= c.NotAfter.Sub(issued)/2
}

// EnsureCA generates a CA in dir unless it has a CA certificate. Several processes may call it at
// once. It returns fault.BadConfig.
func EnsureCA(dir string) error {
	if err := certs.WithLock(dir, func() error { return ensureCA(dir) }); err != nil {
		return fault.Wrap(fault.BadConfig, err, "generate a CA in %s", dir)
	}
	return nil
}

func ensureCA(dir string) error {
	files := certs.Files{Cert: filepath.Join(dir, CAFile), Key: filepath.Join(dir, CAKeyFile)}
	if exists(files.Cert) {
		return nil
	}
	if exists(files.Key) {
		return errors.New("ca.key exists without ca.crt: restore ca.crt, or remove ca.key and join every host again")
	}
	return certs.CreateAuthority(files, pkix.Name{CommonName: "Paddock cluster CA", SerialNumber: rand.Text()}, time.Now())
}

// issueOwn returns a new key and certificate for the keyring's identity. The chain ends with the CA,
// which a joining host compares with its token.
func (k *Keyring) issueOwn(ca *tls.Certificate) (*tls.Certificate, error) {
	c, err := k.ownTemplate()
	if err != nil {
		return nil, err
	}
	key, _, err := certs.NewKey()
	if err != nil {
		return nil, err
	}
	leaf, err := k.sign(c, key.Public(), ca)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{leaf.Raw, ca.Leaf.Raw}, PrivateKey: key, Leaf: leaf}, nil
}

func (k *Keyring) ownTemplate() (*x509.Certificate, error) {
	if k.o.HostID != "" {
		return hostTemplate(k.o.HostID)
	}
	names := slices.DeleteFunc(slices.Concat([]string{ControlName}, k.o.Names, k.o.Config.Names), func(name string) bool {
		ip := net.ParseIP(name)
		return ip.IsUnspecified() || ip == nil && !certs.ValidName(name)
	})
	c := certs.ServerTemplate("Paddock control plane", names)
	for _, text := range k.o.URIs {
		u, err := url.Parse(text)
		if err != nil {
			return nil, err
		}
		c.URIs = append(c.URIs, u)
	}
	return c, nil
}

// hostTemplate has no name that a user dials, so a host cannot pose as a public listener.
func hostTemplate(id string) (*x509.Certificate, error) {
	u, err := url.Parse(hostURIPrefix + id)
	return &x509.Certificate{Subject: pkix.Name{CommonName: "Paddock host"}, DNSNames: []string{HostName}, URIs: []*url.URL{u}}, err
}

func (k *Keyring) sign(c *x509.Certificate, key crypto.PublicKey, ca *tls.Certificate) (*x509.Certificate, error) {
	c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	leaf, err := certs.Issue(ca, c, key, k.o.Now(), k.o.Config.Lifetime)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", k.caFile, err)
	}
	return leaf, nil
}

// signer returns the CA, or fault.Unsupported if the keyring lacks its key.
func (k *Keyring) signer() (*tls.Certificate, error) {
	switch {
	case k == nil:
		return nil, &fault.Error{Code: fault.Unsupported, Message: "hosts can join only a cluster that uses TLS", Remedy: "set tls.enabled on every role"}
	case k.ca == nil:
		return nil, &fault.Error{Code: fault.Unsupported, Message: "this master cannot issue certificates", Remedy: "set tls.ca_key_file on it, or give each host tls.role_cert_file"}
	}
	return k.ca.Get()
}

// CanIssue returns an error if the keyring cannot issue certificates.
func (k *Keyring) CanIssue() error {
	_, err := k.signer()
	return err
}

// IssueHost returns a certificate for the host that made r, and the trusted authorities, as PEM.
func (k *Keyring) IssueHost(r HostRequest) (certificate, trusted []byte, err error) {
	ca, err := k.signer()
	if err != nil {
		return nil, nil, err
	}
	c, err := hostTemplate(r.HostID)
	if err != nil {
		return nil, nil, err
	}
	c.Subject.OrganizationalUnit = []string{joinedUnit}
	leaf, err := k.sign(c, r.key, ca)
	if err != nil {
		return nil, nil, err
	}
	trusted, err = k.trusted()
	return certs.EncodeCertificates(leaf.Raw), trusted, err
}
