package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
)

const (
	authorityLifetime = 10 * DefaultLifetime
	// backdate lets a peer with a slow clock accept a new certificate.
	backdate = time.Hour
)

// NewKey returns a new private key, also as PEM.
func NewKey() (*ecdsa.PrivateKey, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

// EncodeCertificates returns DER certificates as PEM.
func EncodeCertificates(chain ...[]byte) (text []byte) {
	for _, der := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return text
}

// CreateAuthority writes a new self-signed CA to files.Cert and files.Key. Call it under WithLock,
// after checking that there is none.
func CreateAuthority(files Files, subject pkix.Name, now time.Time) error {
	c := &x509.Certificate{
		Subject: subject, IsCA: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign, NotBefore: now.Add(-backdate), NotAfter: now.Add(authorityLifetime),
	}
	return files.write(func(key crypto.Signer) (*x509.Certificate, error) { return create(c, c, key.Public(), key) })
}

// NewAuthority returns a new self-signed CA and its key as PEM.
func NewAuthority(subject pkix.Name, notBefore, notAfter time.Time) (certPEM, keyPEM []byte, _ error) {
	key, keyPEM, err := NewKey()
	if err != nil {
		return nil, nil, err
	}
	c := &x509.Certificate{Subject: subject, IsCA: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign, NotBefore: notBefore, NotAfter: notAfter}
	if c, err = create(c, c, key.Public(), key); err != nil {
		return nil, nil, err
	}
	return EncodeCertificates(c.Raw), keyPEM, nil
}

// Issue returns a certificate for key with the subject, names and extended key usages of template.
// It expires after lifetime, or with ca if that is earlier.
func Issue(ca *tls.Certificate, template *x509.Certificate, key crypto.PublicKey, now time.Time, lifetime time.Duration) (*x509.Certificate, error) {
	if !now.Before(ca.Leaf.NotAfter) {
		return nil, errAuthorityExpired
	}
	c := *template
	c.KeyUsage, c.NotBefore, c.NotAfter = x509.KeyUsageDigitalSignature, now.Add(-backdate), now.Add(lifetime)
	if c.NotAfter.After(ca.Leaf.NotAfter) {
		c.NotAfter = ca.Leaf.NotAfter
	}
	return create(&c, ca.Leaf, key, ca.PrivateKey)
}

var errAuthorityExpired = errors.New("the certificate authority has expired")

func create(c, parent *x509.Certificate, key crypto.PublicKey, signer crypto.PrivateKey) (*x509.Certificate, error) {
	c.BasicConstraintsValid = true
	der, err := x509.CreateCertificate(rand.Reader, c, parent, key, signer)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// IssuedAt returns when Issue made c.
func IssuedAt(c *x509.Certificate) time.Time { return c.NotBefore.Add(backdate) }

// ServerTemplate returns the template of a server on loopback and on hosts, which are DNS names and
// IP addresses.
func ServerTemplate(commonName string, hosts []string) *x509.Certificate {
	c := &x509.Certificate{Subject: pkix.Name{CommonName: commonName}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	hosts = append([]string{"localhost", "127.0.0.1", "::1"}, hosts...)
	slices.Sort(hosts)
	for _, h := range slices.Compact(hosts) {
		if ip := net.ParseIP(h); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, h)
		}
	}
	return c
}

// write stores a new key and the certificate that certify makes for it. The certificate comes last,
// so that an interrupted call leaves no usable pair.
func (f Files) write(certify func(crypto.Signer) (*x509.Certificate, error)) error {
	key, keyPEM, err := NewKey()
	if err != nil {
		return err
	}
	c, err := certify(key)
	if err != nil {
		return err
	}
	if err := atomicfile.Replace(f.Key, keyPEM); err != nil {
		return err
	}
	return atomicfile.Replace(f.Cert, EncodeCertificates(c.Raw))
}

// WithLock creates dir if necessary, and runs fn while callers in other processes wait.
func WithLock(dir string, fn func() error) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	return fn()
}
