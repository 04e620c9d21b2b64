// Package rig has a small internet for tests and benchmarks of egress: a network namespace with
// servers, a name server, and a certificate authority that stands for the public ones.
//
// The process needs a network namespace of its own, and can have one Internet at a time.
package rig

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/paddock-dev/paddock/test/service"
)

const (
	// Address is that of every name below Domain, as on a CDN.
	Address = "198.51.100.2"
	// OtherAddress reaches the same servers, and has no name.
	OtherAddress = "198.51.100.3"
	Domain       = "example.test"

	hostAddress = "198.51.100.1"
	link        = "internet"
	nameServer  = "127.0.53.53"
)

// Internet is the outside world of a host.
type Internet struct {
	// CAFile has the root of the servers' certificate.
	CAFile string
	// TLS presents a certificate for *.example.test, and trusts CAFile.
	TLS *tls.Config
	// Env has the settings with which Paddock's hosts use the name server and trust CAFile.
	Env []string
	// ResolvConf is the path of a resolv.conf that names the name server.
	ResolvConf string
	// NamesDown makes the name server ignore all queries while it is set.
	NamesDown atomic.Bool

	domains []string
	tb      testing.TB
	ns      netns.NsHandle
}

// NewInternet returns an Internet without servers, which ends with the test. It has Domain and any further domains.
func NewInternet(tb testing.TB, further ...string) *Internet {
	tb.Helper()
	ca := service.NewCertificate(tb)
	in := &Internet{tb: tb, CAFile: ca.File, TLS: ca.TLS.Clone(), domains: append(further, Domain)}
	in.TLS.Certificates = []tls.Certificate{in.issue(ca.TLS.Certificates[0])}
	in.ResolvConf = in.serveNames()
	in.Env = []string{"PADDOCK_RESOLV_CONF=" + in.ResolvConf, "PADDOCK_EGRESS_CA_FILE=" + ca.File}
	in.check(elsewhere(func() (err error) { in.ns, err = netns.New(); return err }))
	veth := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: link}, PeerName: link, PeerNamespace: netlink.NsFd(in.ns)}
	in.check(netlink.LinkAdd(veth))
	tb.Cleanup(func() { in.check(errors.Join(netlink.LinkDel(veth), in.ns.Close())) })
	in.check(configure(hostAddress))
	in.Inside(func() error { return configure(Address, OtherAddress) })
	return in
}

func configure(addresses ...string) error {
	l, err := netlink.LinkByName(link)
	if err != nil {
		return err
	}
	for _, a := range addresses {
		err = errors.Join(err, netlink.AddrAdd(l, &netlink.Addr{IPNet: &net.IPNet{IP: net.ParseIP(a), Mask: net.CIDRMask(24, 32)}}))
	}
	return errors.Join(err, netlink.LinkSetUp(l), netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}))
}

// elsewhere runs do, which may change its thread's network namespace, and then restores that.
func elsewhere(do func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	here, err := netns.Get()
	if err != nil {
		return err
	}
	return errors.Join(do(), netns.Set(here), here.Close())
}

// Inside runs do in the Internet's namespace, where the sockets and processes that it creates remain.
func (in *Internet) Inside(do func() error) {
	in.tb.Helper()
	in.check(elsewhere(func() error {
		if err := netns.Set(in.ns); err != nil {
			return err
		}
		return do()
	}))
}

// Serve serves HTTP on ports 80 and 8080, and HTTPS with HTTP/2 on 443 and 8443.
func (in *Internet) Serve(handler http.Handler) {
	in.tb.Helper()
	for port, secure := range map[string]bool{":80": false, ":8080": false, ":443": true, ":8443": true} {
		var l net.Listener
		in.Inside(func() (err error) { l, err = net.Listen("tcp4", port); return err })
		server := &http.Server{Handler: handler, TLSConfig: in.TLS.Clone(), ErrorLog: log.New(io.Discard, "", 0)}
		in.tb.Cleanup(func() { _ = server.Close() })
		go func() { // until Close
			if secure {
				_ = server.ServeTLS(l, "", "")
			} else {
				_ = server.Serve(l)
			}
		}()
	}
}

func (in *Internet) issue(ca tls.Certificate) tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	in.check(err)
	var names []string
	for _, domain := range in.domains {
		names = append(names, "*."+domain)
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		Subject: pkix.Name{CommonName: Domain}, DNSNames: names, IPAddresses: []net.IP{net.ParseIP(Address), net.ParseIP(OtherAddress)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: ca.Leaf.NotAfter,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, ca.Leaf, key.Public(), ca.PrivateKey)
	in.check(err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// serveNames starts the host's name server, and returns the path of a resolv.conf with it.
func (in *Internet) serveNames() (path string) {
	conn, err := net.ListenPacket("udp4", nameServer+":53")
	in.check(err)
	in.tb.Cleanup(func() { _ = conn.Close() })
	answer := dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		if in.NamesDown.Load() {
			return
		}
		reply := new(dns.Msg).SetReply(query)
		reply.RecursionAvailable = true
		q := query.Question[0]
		if !slices.ContainsFunc(in.domains, func(domain string) bool { return strings.HasSuffix(q.Name, "."+domain+".") }) {
			reply.Rcode = dns.RcodeNameError
		} else if q.Qtype == dns.TypeA {
			reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 3600}, A: net.ParseIP(Address)}}
		}
		_ = w.WriteMsg(reply) // the client retries
	})
	go func() { _ = dns.ActivateAndServe(nil, conn, answer) }() // until conn is closed
	path = filepath.Join(in.tb.TempDir(), "resolv.conf")
	in.check(os.WriteFile(path, []byte("nameserver "+nameServer+"\n"), 0o644))
	return path
}

func (in *Internet) check(err error) {
	in.tb.Helper()
	if err != nil {
		in.tb.Fatal(err)
	}
}
