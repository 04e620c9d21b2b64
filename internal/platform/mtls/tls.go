package mtls

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
)

// Listener returns l with TLS, or l itself if TLS is off. Only roles, which send ControlName as the server
// name, may present a client certificate. protocols are offered before HTTP/1.1.
func (k *Keyring) Listener(l net.Listener, protocols ...string) net.Listener {
	if k == nil {
		return l
	}
	protocols = append(protocols, "http/1.1")
	public := &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: protocols, GetCertificate: k.publicCertificate}
	public.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if hello.ServerName != ControlName {
			return nil, nil
		}
		return k.server(tls.VerifyClientCertIfGiven, protocols)
	}
	return tls.NewListener(l, public)
}

// publicCertificate prefers the operator's certificate, except for a name that only the keyring's own
// has, such as the loopback address that the local command line uses.
func (k *Keyring) publicCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	own, ownErr := k.Certificate()
	if k.public == nil {
		return own, ownErr
	}
	public, err := k.public.Get()
	name := hello.ServerName
	if name == "" { // clients send none for an IP address
		name, _, _ = net.SplitHostPort(hello.Conn.LocalAddr().String())
	}
	if err == nil && ownErr == nil && public.Leaf.VerifyHostname(name) != nil && own.Leaf.VerifyHostname(name) == nil {
		return own, nil
	}
	return public, err
}

func (k *Keyring) server(clients tls.ClientAuthType, protocols []string) (*tls.Config, error) {
	own, err := k.Certificate()
	if err != nil {
		return nil, err
	}
	trust, err := k.trust.Get()
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*own}, NextProtos: protocols, ClientAuth: clients, ClientCAs: trust.pool, Time: k.o.Now,
		SessionTicketsDisabled: true, // every connection is verified against the current authorities
	}, nil
}

// GRPCServerTLS returns the configuration of a gRPC server that admits only certificates of the
// cluster. If others is not nil, it serves the clients that do not ask for ControlName.
func (k *Keyring) GRPCServerTLS(others *tls.Config) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if others != nil && hello.ServerName != ControlName {
			return others.GetConfigForClient(hello)
		}
		return k.server(tls.RequireAndVerifyClientCert, []string{"h2"})
	}}
}

// ClientTLS returns the configuration for calls to the control plane, or nil for plain text.
func (k *Keyring) ClientTLS() *tls.Config {
	if k == nil {
		return nil
	}
	return k.client(ControlName, Peer{Control: true}.String(), func(p Peer) bool { return p.Control })
}

func (k *Keyring) client(serverName, wanted string, accept func(Peer) bool) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: serverName,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return k.Certificate() },
		InsecureSkipVerify:   true, // VerifyConnection verifies against the current authorities
		VerifyConnection: func(state tls.ConnectionState) error {
			if err := k.verify(state.PeerCertificates, x509.ExtKeyUsageServerAuth); err != nil {
				return fmt.Errorf("the server's certificate is not valid under %s: %w", k.caFile, err)
			}
			if p := PeerOf(&state); !accept(p) {
				return fmt.Errorf("the server is %s, not %s", p, wanted)
			}
			return nil
		},
	}
}

// verify checks a chain, which has at least its leaf, against the trusted authorities.
func (k *Keyring) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage) error {
	_, err := k.chains(chain, usage)
	return err
}

// chains is verify that also returns the paths to the authorities.
func (k *Keyring) chains(chain []*x509.Certificate, usage x509.ExtKeyUsage) ([][]*x509.Certificate, error) {
	trust, err := k.trust.Get()
	if err != nil {
		return nil, err
	}
	o := x509.VerifyOptions{Roots: trust.pool, Intermediates: x509.NewCertPool(), CurrentTime: k.o.Now(), KeyUsages: []x509.ExtKeyUsage{usage}}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	return chain[0].Verify(o)
}
