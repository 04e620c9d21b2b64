package egressproxy

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestStalledConnectionsOfOneSandboxLeaveOthersAlone(t *testing.T) {
	w := newWorld(t)
	slow, other := w.sandbox(usualPolicy()), w.sandbox(usualPolicy())
	var stalled []net.Conn
	for len(stalled) < maxConnections || w.logged("", errLimit.reason).Connections == 0 {
		if c, err := slow.dial(t.Context(), "", "api.test:443"); err == nil { // the reset can overtake the dial
			_, _ = c.Write([]byte{22, 3, 1, 1})
			stalled = append(stalled, c)
		}
		if len(stalled) > 4*maxConnections {
			t.Fatal("no connection was refused")
		}
	}
	other.want("GET https://api.test/", token)
	for _, c := range stalled {
		check(t, c.Close())
	}
	testkit.Eventually(t, "a free connection", func() bool { return strings.HasSuffix(fetch(slow.http1, "GET https://api.test/"), token) })
}

func TestStalledRequestsOfOneSandboxLeaveOthersAlone(t *testing.T) {
	w := newWorld(t)
	slow, other := w.sandbox(usualPolicy()), w.sandbox(usualPolicy())
	slow.http2.Transport.(*http.Transport).HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 1}
	var last io.Closer
	for i := range maxRequests { // responses and refusals that wait for flow control
		request, err := http.NewRequest(http.MethodGet, "https://api.test/", nil)
		check(t, err)
		request.Host = []string{"api.test", "neighbor.test"}[i%2]
		r, err := slow.http2.Do(request)
		check(t, err)
		defer r.Body.Close()
		last = r.Body
	}
	for c, want := range map[*http.Client]string{slow.http1: errLimit.reason, slow.http2: "stream error"} {
		if got := fetch(c, "GET https://api.test/"); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	other.want("GET https://api.test/", token)
	check(t, last.Close())
	testkit.Eventually(t, "a free request", func() bool { return strings.HasSuffix(fetch(slow.http1, "GET https://api.test/"), token) })
}

func TestMalformedAndOversizeTrafficReachesNoServer(t *testing.T) {
	w := newWorld(t)
	b := w.sandbox(usualPolicy())
	pid := w.PID()
	const start = "POST / HTTP/1.1\r\nHost: api.test\r\n"
	for _, text := range []string{
		"SSH-2.0-client\r\n", "\x16\x03\x01\xff\xff\r\n", start + "Host: neighbor.test\r\n\r\n", start + "Host : neighbor.test\r\n\r\n",
		start + "Content-Length: 1\r\nContent-Length: 2\r\n\r\n", start + "Transfer-Encoding: gzip\r\n\r\n",
		start + "Large: " + strings.Repeat("x", 2*maxHeader) + "\r\n\r\n",
	} {
		for _, c := range []net.Conn{b.connect("api.test:80"), b.connect("api.test:443"), tls.Client(b.connect("api.test:443"), b.tls("api.test"))} {
			fmt.Fprint(c, text)
			wantClosed(t, c)
		}
	}
	w.wantRequests(0)
	if b.want("GET https://api.test/", token); w.PID() != pid {
		t.Error("the process was restarted")
	}
}

func TestAFloodOfNamesIsSummedUpAndHidesNoSecret(t *testing.T) {
	var l ledger
	m := l.open(netip.MustParseAddrPort(publicIP + ":80"))
	for i := range 2000 {
		m.note(netpolicy.Domain(fmt.Sprint("n", i)), []error{errPolicy, nil}[i/1000])
	}
	m.note("api.test", nil, "key")
	entries, total := l.take(), int64(0)
	for _, e := range entries {
		total += e.Connections
	}
	if len(entries) > 3*maxEntries || total != 2001 || !slices.ContainsFunc(entries, func(e Entry) bool { return e.Name == "api.test" }) {
		t.Errorf("%d entries with %d connections", len(entries), total)
	}
}

func FuzzGreeting(f *testing.F) {
	near, far := net.Pipe()
	defer far.Close()
	go func() { _ = tls.Client(near, &tls.Config{ServerName: "API.test"}).Handshake() }()
	hello := readGreeting(far, httpsPort).data
	var fragmented []byte // in records of 100 bytes
	for part := range slices.Chunk(hello[5:], 100) {
		fragmented = append(append(fragmented, 22, 3, 1, 0, byte(len(part))), part...)
	}
	for data, port := range map[string]uint16{string(hello): httpsPort, string(fragmented): httpsPort, "GET / HTTP/1.1\r\nHost: api.test.:80\r\n\r\n": httpPort} {
		if f.Add([]byte(data)); readGreeting(strings.NewReader(data), port).name != "api.test" {
			f.Errorf("no name in %q", data)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, port := range []uint16{httpPort, httpsPort} {
			r := bytes.NewReader(data)
			g := readGreeting(r, port)
			if len(g.data) > maxHeader || !bytes.Equal(g.data, data[:len(data)-r.Len()]) {
				t.Errorf("port %d: kept %d of the %d bytes read", port, len(g.data), len(data)-r.Len())
			}
			if strings.Trim(string(g.name), "abcdefghijklmnopqrstuvwxyz0123456789._-") != "" {
				t.Errorf("port %d: the name is %q", port, g.name)
			}
			if slowly := readGreeting(iotest.OneByteReader(bytes.NewReader(data)), port); slowly.name != g.name {
				t.Errorf("port %d: the name is %q or %q, depending on packet sizes", port, g.name, slowly.name)
			}
		}
	})
}
