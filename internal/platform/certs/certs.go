// Package certs issues certificates and reloads them from files. A Dir holds those of the control
// listener; package mtls has those of the cluster. It must never replace a certificate authority,
// or write a key that other users can read.
package certs

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

const (
	// DefaultIdentity is the SPIFFE ID of controllers unless another is configured.
	DefaultIdentity = "spiffe://paddock.local/controller"
	// DefaultLifetime is how long a server or controller certificate is valid.
	DefaultLifetime = 365 * 24 * time.Hour

	// holderPrefix marks the organizational unit that binds a certificate to a
	// controller id. SPIFFE allows only one URI, so the id cannot be a second.
	holderPrefix = "controller-id="
)

var (
	identityPattern = regexp.MustCompile(`^spiffe://[a-z0-9._-]+(/[A-Za-z0-9._-]+)+$`)
	hostPattern     = regexp.MustCompile(`^(\*\.)?[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$`)
	holderPattern   = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._-]{0,49}$`) // with its prefix, the 64 bytes that X.509 allows
)

// ValidIdentity reports whether s is the SPIFFE ID of a workload.
func ValidIdentity(s string) bool { return identityPattern.MatchString(s) }

// ValidName reports whether s is a DNS name, possibly with a leading wildcard.
func ValidName(s string) bool { return hostPattern.MatchString(s) }

// Dir is a directory that holds an authority and the certificates it issued.
type Dir string

// Server returns the files of the server.
func (d Dir) Server() Files { return d.files("server") }

// Controller returns the files of the certificate bound to the controller id
// holder, or of the unbound one if holder is empty.
func (d Dir) Controller(holder string) Files {
	if holder == "" {
		return d.files("controller")
	}
	return d.files("controller-" + holder)
}

func (d Dir) files(name string) Files {
	base := filepath.Join(string(d), name)
	return Files{Cert: base + ".crt", Key: base + ".key", CA: filepath.Join(string(d), "ca.crt")}
}

// Options configures the certificates to issue. The zero value suits a server on loopback.
type Options struct {
	// Hosts are DNS names and IP addresses of the server. They are added to the
	// loopback and to those that its certificate has already.
	Hosts []string
	// Identity is the SPIFFE ID of the controller; empty means DefaultIdentity.
	Identity string
	// Holder, if set, is the only controller id that the certificate may claim.
	Holder string
	// Lifetime is the validity of new certificates; zero means DefaultLifetime. No certificate outlives the
	// authority.
	Lifetime time.Duration
}

func (o *Options) complete() error {
	if o.Identity == "" {
		o.Identity = DefaultIdentity
	}
	if o.Lifetime == 0 {
		o.Lifetime = DefaultLifetime
	}
	switch {
	case !ValidIdentity(o.Identity):
		return fault.New(fault.InvalidInput, "identity %q: must be a SPIFFE ID such as %s", o.Identity, DefaultIdentity)
	case o.Holder != "" && !holderPattern.MatchString(o.Holder):
		return fault.New(fault.InvalidInput, "controller id %q: must be 1-50 letters, digits, '.', '_' or '-'", o.Holder)
	case o.Lifetime < time.Minute || o.Lifetime > authorityLifetime:
		return fault.New(fault.InvalidInput, "certificate lifetime %s: must be 1m to %s", o.Lifetime, authorityLifetime)
	}
	for _, h := range o.Hosts {
		if net.ParseIP(h) == nil && !hostPattern.MatchString(h) {
			return fault.New(fault.InvalidInput, "host %q: must be a DNS name or an IP address, without a port", h)
		}
	}
	return nil
}

// Ensure creates the authority if there is none, and issues the server and the
// controller certificate if they are missing, do not match o, or are in the
// last third of their lifetime. Several processes may call it at once. It returns
// fault.InvalidInput before writing anything, or fault.BadConfig.
func (d Dir) Ensure(o Options) error { return d.ensureAt(o, time.Now()) }

func (d Dir) ensureAt(o Options, now time.Time) error {
	if err := o.complete(); err != nil {
		return err
	}
	if err := WithLock(string(d), func() error { return d.ensure(o, now) }); err != nil {
		return &fault.Error{
			Code: fault.BadConfig, Message: "certificates in " + string(d), Cause: err,
			Remedy: "make the directory writable and restore its ca.crt and ca.key, or start over with an empty one",
		}
	}
	return nil
}

func (d Dir) ensure(o Options, now time.Time) error {
	ca, err := d.authority(now)
	if err != nil {
		return err
	}
	uri, err := url.Parse(o.Identity)
	if err != nil {
		return err
	}
	controller := &x509.Certificate{
		Subject: pkix.Name{CommonName: "Paddock controller"}, URIs: []*url.URL{uri},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if o.Holder != "" {
		controller.Subject.OrganizationalUnit = []string{holderPrefix + o.Holder}
	}
	for files, want := range map[Files]*x509.Certificate{d.Server(): d.serverTemplate(o.Hosts), d.Controller(o.Holder): controller} {
		if upToDate(files, want, ca.Leaf, now) {
			continue
		}
		err := files.write(func(key crypto.Signer) (*x509.Certificate, error) {
			return Issue(&ca, want, key.Public(), now, o.Lifetime)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (d Dir) authority(now time.Time) (tls.Certificate, error) {
	files := d.files("ca")
	if _, err := os.Stat(files.Cert); errors.Is(err, os.ErrNotExist) {
		// An interrupted first call can leave a key without a certificate. Replace it only if it has signed
		// nothing.
		if _, err := os.Stat(d.Server().Cert); err == nil {
			return tls.Certificate{}, errors.New("ca.crt is missing, but certificates have been issued")
		}
		if err := CreateAuthority(files, pkix.Name{CommonName: "Paddock control CA"}, now); err != nil {
			return tls.Certificate{}, err
		}
	}
	ca, err := textfile.KeyPair(files.Cert, files.Key)
	if err == nil && now.After(ca.Leaf.NotAfter) {
		err = errAuthorityExpired
	}
	return ca, err
}

func (d Dir) serverTemplate(hosts []string) *x509.Certificate {
	if old, err := Read(d.Server().Cert); err == nil {
		hosts = append(Names(old), hosts...)
	}
	return ServerTemplate("Paddock cloud", hosts)
}

// upToDate reports whether files hold a certificate like want that needs no renewal.
func upToDate(files Files, want, ca *x509.Certificate, now time.Time) bool {
	pair, err := textfile.KeyPair(files.Cert, files.Key)
	if err != nil {
		return false
	}
	c := pair.Leaf
	lifetime := c.NotAfter.Sub(IssuedAt(c))
	fresh := c.NotAfter.Sub(now) > lifetime/3 || c.NotAfter.Equal(ca.NotAfter) // a new one would last no longer
	return c.CheckSignatureFrom(ca) == nil && slices.Equal(Names(c), Names(want)) && fresh
}

// Read returns the first certificate of a PEM file, or fault.InvalidInput.
func Read(path string) (*x509.Certificate, error) {
	text, err := textfile.ReadPEM(path)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "certificate %s", path)
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fault.New(fault.InvalidInput, "certificate %s is not PEM", path)
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "certificate %s", path)
	}
	return c, nil
}

// Names returns the DNS names, IP addresses and URIs of c, sorted.
func Names(c *x509.Certificate) []string {
	names := append([]string{}, c.DNSNames...)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	for _, u := range c.URIs {
		names = append(names, u.String())
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Holder returns the controller id that c is bound to, or "" if it may claim any.
func Holder(c *x509.Certificate) string {
	for _, unit := range c.Subject.OrganizationalUnit {
		if holder, ok := strings.CutPrefix(unit, holderPrefix); ok {
			return holder
		}
	}
	return ""
}
