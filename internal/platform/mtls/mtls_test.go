//go:build linux

package mtls

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

const day = 24 * time.Hour

var must = testkit.Must

type clock struct{ ahead atomic.Int64 }

func (c *clock) now() time.Time          { return time.Now().Add(time.Duration(c.ahead.Load())) }
func (c *clock) advance(d time.Duration) { c.ahead.Add(int64(d)) }

func newCA(t *testing.T) string {
	dir := t.TempDir()
	must(t, EnsureCA(dir))
	return dir
}

func open(t *testing.T, o Options) *Keyring {
	t.Helper()
	o.Config.Enabled, o.Config.Lifetime = true, 30*day
	k, err := Open(o)
	must(t, err)
	return k
}

func read(t *testing.T, elem ...string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(elem...))
	must(t, err)
	return text
}

// listen starts a server that sends each client its identity.
func listen(t *testing.T, k *Keyring) string {
	raw, err := serve.Listen(t.Context(), "", "127.0.0.1:0")
	must(t, err)
	l := k.Listener(raw)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			if secure := conn.(*tls.Conn); secure.HandshakeContext(t.Context()) == nil {
				state := secure.ConnectionState()
				_, _ = io.WriteString(conn, PeerOf(&state).String())
			}
			_ = conn.Close()
		}
	}()
	return l.Addr().String()
}

func handshake(t *testing.T, address string, c *tls.Config) (identity string, server *x509.Certificate, err error) {
	conn, err := (&tls.Dialer{Config: c}).DialContext(t.Context(), "tcp", address)
	if err != nil {
		return "", nil, err
	}
	defer conn.Close()
	text, err := io.ReadAll(conn)
	return string(text), conn.(*tls.Conn).ConnectionState().PeerCertificates[0], err
}

// userTLS returns a client configuration that trusts the CAs in dirs, as a browser would.
func userTLS(t *testing.T, name string, dirs ...string) *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: name, RootCAs: x509.NewCertPool()}
	for _, dir := range dirs {
		c.RootCAs.AppendCertsFromPEM(read(t, dir, CAFile))
	}
	return c
}

// writePair issues a certificate as an operator would, and returns it.
func writePair(t *testing.T, caDir, certFile, keyFile string, c *x509.Certificate) *x509.Certificate {
	k := open(t, Options{Dir: caDir})
	ca, err := k.signer()
	must(t, err)
	key, keyPEM, err := certs.NewKey()
	must(t, err)
	leaf, err := k.sign(c, key.Public(), ca)
	must(t, errors.Join(err, atomicfile.Replace(keyFile, keyPEM)))
	must(t, atomicfile.Replace(certFile, certs.EncodeCertificates(leaf.Raw)))
	return leaf
}

func TestPeersAreIdentified(t *testing.T) {
	ca := newCA(t)
	control, host := open(t, Options{Dir: ca, Names: []string{"*.example.test", "not a name", "0.0.0.0"}}), open(t, Options{Dir: ca, HostID: "h_1"})
	address := listen(t, control)
	for want, c := range map[string]*tls.Config{
		"the control plane": control.ClientTLS(), "host h_1": host.ClientTLS(), "a peer without an identity": userTLS(t, "80-x.example.test", ca),
	} {
		if got, _, err := handshake(t, address, c); err != nil || got != want {
			t.Errorf("%s was identified as %q: %v", want, got, err)
		}
	}

	untrusted := open(t, Options{Dir: newCA(t)})
	trusting := untrusted.ClientTLS()
	trusting.VerifyConnection = nil
	for what, c := range map[string]struct {
		address string
		config  *tls.Config
	}{
		"a server of another CA":       {listen(t, untrusted), control.ClientTLS()},
		"a client of another CA":       {address, trusting},
		"a host in place of a master":  {listen(t, host), control.ClientTLS()},
		"a host as a public listener":  {listen(t, host), userTLS(t, "localhost", ca)},
		"a name that is not in a list": {address, userTLS(t, "other.test", ca)},
	} {
		if got, _, err := handshake(t, c.address, c.config); err == nil {
			t.Errorf("%s was accepted: %q", what, got)
		}
	}
}

// cert-manager generates RSA keys in PKCS #1 by default.
func TestRSAAuthority(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: "RSA CA"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		NotBefore: time.Now().Add(-day), NotAfter: time.Now().Add(day),
	}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	must(t, err)
	ca, hostDir := t.TempDir(), t.TempDir()
	files := config.TLS{CAFile: filepath.Join(ca, CAFile), CAKeyFile: filepath.Join(ca, CAKeyFile)}
	must(t, atomicfile.Replace(files.CAFile, certs.EncodeCertificates(der)))
	must(t, atomicfile.Replace(files.CAKeyFile, pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})))
	control := open(t, Options{Config: files, Dir: t.TempDir()})

	hostKey, hostKeyPEM, err := certs.NewKey()
	must(t, err)
	csr, err := NewHostRequest("h1", hostKey)
	must(t, err)
	request, err := ParseHostRequest(csr)
	must(t, err)
	issued, trusted, err := control.IssueHost(request)
	must(t, err)
	for name, content := range map[string][]byte{CAFile: trusted, HostCertFile: issued, HostKeyFile: hostKeyPEM} {
		must(t, atomicfile.Replace(filepath.Join(hostDir, name), content))
	}
	host := open(t, Options{Dir: hostDir, HostID: "h1"})
	if got, _, err := handshake(t, listen(t, control), host.ClientTLS()); err != nil || got != "host h1" {
		t.Errorf("the joined host was identified as %q: %v", got, err)
	}
}

func TestOwnCertificateIsRenewed(t *testing.T) {
	var c clock
	k := open(t, Options{Dir: newCA(t), Now: c.now})
	address, metrics := listen(t, k), prometheus.NewRegistry()
	metrics.MustRegister(Expiry{Keyrings: []*Keyring{k, nil}})
	_, last, err := handshake(t, address, k.ClientTLS())
	must(t, err)
	for _, step := range []struct {
		wait    time.Duration
		renewed bool
	}{{14 * day, false}, {2 * day, true}, {90 * day, true}, {-day, true}} {
		c.advance(step.wait)
		_, served, err := handshake(t, address, k.ClientTLS())
		if must(t, err); served.Equal(last) == step.renewed {
			t.Errorf("after another %s, renewed is not %t", step.wait, step.renewed)
		}
		last = served
	}
	families, err := metrics.Gather()
	must(t, err)
	if all := families[0].GetMetric(); len(all) != 2 || all[1].GetGauge().GetValue() != float64(last.NotAfter.Unix()) {
		t.Errorf("the metric is %v, and the certificate expires at %d", all, last.NotAfter.Unix())
	}
}

func TestPublicCertificateIsReloaded(t *testing.T) {
	var c clock
	cluster, operator := newCA(t), newCA(t)
	files := config.TLS{CertFile: filepath.Join(operator, "tls.crt"), KeyFile: filepath.Join(operator, "tls.key")}
	issue := func() *x509.Certificate {
		return writePair(t, operator, files.CertFile, files.KeyFile, &x509.Certificate{DNSNames: []string{"paddock.example.test"}})
	}
	first := issue()
	k := open(t, Options{Config: files, Dir: cluster, Now: c.now})
	address := listen(t, k)
	expect := func(when string, want *x509.Certificate) {
		t.Helper()
		c.advance(2 * reloadInterval)
		if _, got, err := handshake(t, address, userTLS(t, "paddock.example.test", operator)); err != nil || !got.Equal(want) {
			t.Errorf("%s, another certificate is served: %v", when, err)
		}
	}
	expect("at first", first)
	must(t, atomicfile.Replace(files.KeyFile, read(t, operator, CAKeyFile)))
	expect("with a key that does not match", first)
	expect("after a renewal", issue())

	for _, local := range []*tls.Config{userTLS(t, "", cluster), k.ClientTLS()} {
		if _, _, err := handshake(t, address, local); err != nil {
			t.Errorf("the local command line or a role: %v", err)
		}
	}
}

func TestCAIsReplacedWithoutARestart(t *testing.T) {
	var c clock
	old, next, dir := newCA(t), newCA(t), t.TempDir()
	install := func(signer string, more ...string) {
		bundle := read(t, signer, CAFile)
		for _, other := range more {
			bundle = slices.Concat(bundle, read(t, other, CAFile))
		}
		must(t, errors.Join(atomicfile.Replace(filepath.Join(dir, CAFile), bundle), atomicfile.Replace(filepath.Join(dir, CAKeyFile), read(t, signer, CAKeyFile))))
		c.advance(2 * reloadInterval)
	}
	install(old)
	k := open(t, Options{Dir: dir, Now: c.now})
	address, oldHost := listen(t, k), open(t, Options{Dir: old, HostID: "h"}).ClientTLS()
	oldHost.VerifyConnection = nil // only the server's decision matters here

	install(next, old)
	_, _, err := handshake(t, address, userTLS(t, "localhost", next))
	must(t, err)
	_, _, err = handshake(t, address, oldHost)
	must(t, err)
	install(next)
	if _, _, err := handshake(t, address, oldHost); err == nil {
		t.Error("a certificate of the removed CA was accepted")
	}
}

func TestOperatorsRoleCertificates(t *testing.T) {
	ca, dir := newCA(t), t.TempDir()
	files := config.TLS{Enabled: true, CAFile: filepath.Join(ca, CAFile), RoleCertFile: filepath.Join(dir, "tls.crt"), RoleKeyFile: filepath.Join(dir, "tls.key")}
	writePair(t, ca, files.RoleCertFile, files.RoleKeyFile, &x509.Certificate{DNSNames: []string{ControlName}})
	k := open(t, Options{Config: files})
	if got, _, err := handshake(t, listen(t, k), k.ClientTLS()); err != nil || got != "the control plane" {
		t.Errorf("identified as %q: %v", got, err)
	}
	if _, err := k.NewJoinToken(); !errors.Is(err, fault.Unsupported) {
		t.Errorf("a join token without the CA's key: %v", err)
	}

	foreign, notCA := files, config.TLS{Enabled: true, CAFile: files.RoleCertFile, CAKeyFile: files.RoleKeyFile}
	foreign.CAFile = filepath.Join(newCA(t), CAFile)
	for want, o := range map[string]Options{
		"lacks the URI":        {Config: files, HostID: "h"},
		"unknown authority":    {Config: foreign},
		"is not a CA":          {Config: notCA},
		"neither the CA's key": {Config: config.TLS{Enabled: true}, Dir: t.TempDir()},
	} {
		if _, err := Open(o); !errors.Is(err, fault.BadConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want bad_config with %q", err, want)
		}
	}
}

// The test calls every method of the service, so it also covers new ones.
func TestHostsMayOnlyReadArtifacts(t *testing.T) {
	ca := newCA(t)
	var sawToken atomic.Bool
	server := serve.NewGRPC("cubelet", slog.New(slog.DiscardHandler), prometheus.NewRegistry(), append(open(t, Options{Dir: ca, HostID: "a"}).HostServer(config.Auth{HostToken: "token"}),
		grpc.ChainStreamInterceptor(func(_ any, s grpc.ServerStream, _ *grpc.StreamServerInfo, _ grpc.StreamHandler) error {
			sawToken.CompareAndSwap(false, len(metadata.ValueFromIncomingContext(s.Context(), "authorization")) > 0)
			return fault.New(fault.NotFound, "admitted")
		}))...)
	hostpb.RegisterHostServiceServer(server, hostpb.UnimplementedHostServiceServer{})
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	call := func(options []grpc.DialOption, method string) error {
		conn, err := grpc.NewClient("passthrough:///"+l.Addr().String(), options...)
		must(t, err)
		defer conn.Close()
		return conn.Invoke(t.Context(), "/"+hostpb.HostService_ServiceDesc.ServiceName+"/"+method, &hostpb.ListSandboxesRequest{}, &hostpb.ListSandboxesResponse{})
	}

	var methods []string
	for _, m := range hostpb.HostService_ServiceDesc.Methods {
		methods = append(methods, m.MethodName)
	}
	for _, m := range hostpb.HostService_ServiceDesc.Streams {
		methods = append(methods, m.StreamName)
	}
	other := open(t, Options{Dir: ca, HostID: "b"})
	for _, method := range methods {
		want := fault.IdentityRejected
		if method == "ReadArtifact" {
			want = fault.NotFound
		}
		if err := call(other.DialAnyHost("token"), method); !errors.Is(err, want) {
			t.Errorf("%s by another host: got %v, want %s", method, err, want.Name)
		}
	}
	if err := call(open(t, Options{Dir: ca}).DialHost("a", "token"), "Forward"); !errors.Is(err, fault.NotFound) || sawToken.Load() {
		t.Errorf("the control plane: %v; the host saw the shared token: %t", err, sawToken.Load())
	}
	if err := call((*Keyring)(nil).DialHost("a", "token"), "Forward"); !errors.Is(err, fault.PeerUnavailable) {
		t.Errorf("plain text with the shared token: %v", err)
	}
}

// Loopback addresses are never proxied, so the test reaches its own server as 0.0.0.0.
func TestCallsBetweenRolesIgnoreHTTPSProxy(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "http://127.0.0.1:1")
	t.Setenv("NO_PROXY", "unused.test")
	l, err := serve.Listen(t.Context(), "", "127.0.0.1:0")
	must(t, err)
	server := grpc.NewServer()
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	reaches := func(options ...grpc.DialOption) bool {
		conn, err := grpc.NewClient("passthrough:///"+strings.Replace(l.Addr().String(), "127.0.0.1", "0.0.0.0", 1), options...)
		must(t, err)
		defer conn.Close()
		_, err = hostpb.NewHostServiceClient(conn).ListSandboxes(t.Context(), &hostpb.ListSandboxesRequest{})
		return strings.Contains(err.Error(), "unknown service")
	}
	if reaches(grpc.WithTransportCredentials(insecure.NewCredentials())) {
		t.Fatal("gRPC ignores the variable by itself, so this test shows nothing")
	}
	if !reaches((*Keyring)(nil).DialHost("a", "token")...) {
		t.Error("the call went to the proxy")
	}
}
