package mtls

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/grpc/credentials"

	"github.com/paddock-dev/paddock/internal/platform/certs"
)

// Authorities returns a digest of the CAs that a host gets with its certificate, and of the one that signs
// it. A host whose digest differs renews its certificate. It is empty if the keyring has nothing to compare.
func (k *Keyring) Authorities() string {
	if k == nil || k.ca == nil && !k.Joins() {
		return ""
	}
	own, err := k.Certificate()
	if err != nil {
		return ""
	}
	trusted, err := k.trusted()
	if k.Joins() { // what the master sent, even if the host trusts tls.ca_file instead
		trusted, err = os.ReadFile(filepath.Join(k.o.Dir, CAFile))
	}
	if err != nil {
		return ""
	}
	return Digest(slices.Concat(trusted, own.Leaf.RawIssuer, own.Leaf.AuthorityKeyId))
}

// trusted returns the trusted authorities as PEM.
func (k *Keyring) trusted() (text []byte, _ error) {
	a, err := k.trust.Get()
	for _, c := range a.list {
		text = append(text, certs.EncodeCertificates(c.Raw)...)
	}
	return text, err
}

// StillTrusts reports whether the CA of a client's certificate is still trusted. A connection can outlive
// the CA of its handshake. It is true without a certificate.
func (k *Keyring) StillTrusts(state *tls.ConnectionState) bool {
	return state == nil || len(state.VerifiedChains) == 0 || k.hasRoot(state.VerifiedChains)
}

func (k *Keyring) hasRoot(chains [][]*x509.Certificate) bool {
	trust, _ := k.trust.Get() // without authorities, nothing matches
	return slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool {
		root := chain[len(chain)-1]
		return slices.ContainsFunc(trust.list, func(c *x509.Certificate) bool {
			return bytes.Equal(c.RawSubjectPublicKeyInfo, root.RawSubjectPublicKeyInfo)
		})
	})
}

// guardedCredentials end a gRPC connection once the CA of its peer is no longer trusted.
type guardedCredentials struct {
	credentials.TransportCredentials
	k *Keyring
}

func (k *Keyring) credentials(c *tls.Config) credentials.TransportCredentials {
	return guardedCredentials{credentials.NewTLS(c), k}
}

func (g guardedCredentials) Clone() credentials.TransportCredentials {
	return guardedCredentials{g.TransportCredentials.Clone(), g.k}
}

func (g guardedCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := g.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	secure, _ := info.(credentials.TLSInfo)
	return guardedConn{conn, g.k, secure.State.VerifiedChains}, info, nil
}

func (g guardedCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := g.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, err
	}
	secure, _ := info.(credentials.TLSInfo)
	chains, err := g.k.chains(secure.State.PeerCertificates, x509.ExtKeyUsageServerAuth)
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	return guardedConn{conn, g.k, chains}, info, nil
}

var errReplacedCA = errors.New("the CA of the peer's certificate is no longer trusted")

// guardedConn passes no data to or from a peer whose CA was removed.
type guardedConn struct {
	net.Conn
	k      *Keyring
	chains [][]*x509.Certificate
}

func (c guardedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.k.hasRoot(c.chains) {
		return 0, errReplacedCA
	}
	return n, err
}

func (c guardedConn) Write(p []byte) (int, error) {
	if !c.k.hasRoot(c.chains) {
		_ = c.Close() // it ends the reader too
		return 0, errReplacedCA
	}
	return c.Conn.Write(p)
}
