package egressproxy

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"strings"

	"golang.org/x/net/http2"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// maxHeader bounds a ClientHello, and the header of a request or a response.
const maxHeader = 64 << 10

// greeting is the start of a connection.
type greeting struct {
	data      []byte // all that was read
	name      netpolicy.Domain
	tls, http bool     // whether it parsed as a ClientHello, or starts like a request
	http2     bool     // whether that request is the preface of HTTP/2
	protocols []string // that a ClientHello offers
}

// readGreeting reads a ClientHello on the HTTPS port, and otherwise a request's header. Anything else has no name.
func readGreeting(r io.Reader, port uint16) (g greeting) {
	var seen bytes.Buffer
	r = io.TeeReader(io.LimitReader(r, maxHeader), &seen)
	if port == httpsPort {
		_ = tls.Server(readOnlyConn{r: r}, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			g.name, g.tls, g.protocols = parseName(hello.ServerName), true, hello.SupportedProtos
			return nil, io.EOF // abandons the handshake
		}}).Handshake()
	} else {
		text := bufio.NewReader(r)
		// A binary protocol may never send the line break that the parser would wait for.
		if first, err := text.Peek(1); err == nil && 'A' <= first[0] && first[0] <= 'Z' {
			if request, err := readRequest(text); err == nil {
				g.name, g.http = hostName(request.host, port), true
			} else if line, _, _ := strings.Cut(seen.String(), "\n"); strings.Contains(line, " HTTP/") {
				// A server might accept a malformed request, so it must not pass as another protocol.
				g.http, g.http2 = true, strings.HasPrefix(http2.ClientPreface, line+"\n")
			}
		}
	}
	g.data = seen.Bytes()
	return g
}

// parseName returns "" unless s is a domain.
func parseName(s string) netpolicy.Domain {
	if name, ok := netpolicy.ParseDomain(s); ok && !name.Wildcard() {
		return name
	}
	return ""
}

// hostName returns the domain of a Host header, or "" if it has none. On HTTPS it must not name another port.
func hostName(host string, port uint16) netpolicy.Domain {
	if port == httpsPort {
		return parseName(strings.TrimSuffix(host, ":443"))
	}
	if name, digits, _ := strings.Cut(host, ":"); strings.Trim(digits, "0123456789") == "" {
		host = name // servers ignore the port, so it must not hide a denied name
	}
	return parseName(host)
}

// readOnlyConn has the two methods that crypto/tls needs to parse a ClientHello.
type readOnlyConn struct {
	net.Conn
	r io.Reader
}

func (c readOnlyConn) Read(p []byte) (int, error) { return c.r.Read(p) }
func (readOnlyConn) Write([]byte) (int, error)    { return 0, io.ErrClosedPipe }
