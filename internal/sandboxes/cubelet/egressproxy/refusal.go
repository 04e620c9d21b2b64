package egressproxy

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"

	"github.com/paddock-dev/paddock/internal/platform/proxywire"
)

// ReasonPolicy is the Reason of an Entry whose destination the sandbox's policy does not allow.
const ReasonPolicy = "not allowed by the network policy"

// ReasonNoNameServer is the Reason of a lookup that failed because no name server responds to any query.
const ReasonNoNameServer = "the name did not resolve, because no name server responds"

const trustRemedy = "restart it with the variables in /.paddock/trust/env, or make it trust the CA in $NODE_EXTRA_CA_CERTS"

// refusal is why traffic did not reach its server. Sandboxes and logs get only these fixed texts and an
// proxywire.Refusal, because other errors can quote a request or a response.
type refusal struct {
	verdict Verdict
	status  int
	reason  string
}

func (r *refusal) Error() string { return r.reason }

var (
	errPolicy       = &refusal{Blocked, http.StatusForbidden, ReasonPolicy}
	errAddress      = &refusal{Blocked, http.StatusForbidden, "the address is private or always blocked"}
	errHost         = &refusal{Blocked, http.StatusMisdirectedRequest, "the Host header differs from the TLS server name"}
	errTarget       = &refusal{Blocked, http.StatusBadRequest, "the request's target is not a path"}
	errSecret       = &refusal{Blocked, http.StatusForbidden, "the rule's secret was deleted or is bound to other domains or headers"}
	errLimit        = &refusal{Blocked, http.StatusServiceUnavailable, "too many open connections or requests"}
	errNoAuthority  = &refusal{Failed, http.StatusServiceUnavailable, "the host has no valid certificate authority for this sandbox"}
	errHandshake    = &refusal{Failed, http.StatusBadRequest, "the TLS handshake timed out, or the program offers no supported version or cipher"}
	errDistrust     = &refusal{Failed, http.StatusBadRequest, "the program rejected the proxy's certificate: " + trustRemedy}
	errUnused       = &refusal{Failed, http.StatusBadRequest, ReasonUnused}
	errNoRequest    = &refusal{Failed, http.StatusBadRequest, "the program sent no valid request"}
	errLookup       = &refusal{Failed, http.StatusBadGateway, "the name did not resolve"}
	errNoNameServer = &refusal{Failed, http.StatusBadGateway, ReasonNoNameServer}
	errConnect      = &refusal{Failed, http.StatusBadGateway, "the server is unreachable"}
	errUpstream     = &refusal{Failed, http.StatusBadGateway, "the upstream proxy is unreachable or sent no valid response"}
	errUpstreamTLS  = &refusal{Failed, http.StatusBadGateway, "the host could not verify the upstream proxy's certificate, or the proxy does not speak TLS"}
	errNameless     = &refusal{Failed, http.StatusBadGateway, "only the upstream proxy resolves the name, and the program sent it in no Host header or TLS handshake"}
	errUnchecked    = &refusal{Blocked, http.StatusForbidden, "the policy denies public networks, and the host cannot resolve the name to check its addresses; allow the name"}
	errEcho         = &refusal{Blocked, http.StatusMethodNotAllowed, "TRACE and TRACK cannot pass the upstream proxy"}
	errCertificate  = &refusal{Failed, http.StatusBadGateway, "the host could not verify the server's certificate"}
	errResponse     = &refusal{Failed, http.StatusBadGateway, "the server sent no valid response"}
)

func refusalOf(err error) *refusal {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	if r, ok := errors.AsType[*proxywire.Refusal](err); ok {
		if r.Status == http.StatusForbidden {
			return &refusal{Failed, r.Status, r.Error()}
		}
		return &refusal{Failed, http.StatusBadGateway, r.Error()}
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return errCertificate
	}
	return errResponse
}

// handshakeRefusal explains a failed handshake with a program. One that rejects the certificate sends an
// alert, which may be unreadable, or just closes the connection, as one does that no longer needs it.
func handshakeRefusal(err error) error {
	op, ok := errors.AsType[*net.OpError](err)
	switch {
	case ok && (op.Op == "remote error" || op.Op == "local error"):
		return errDistrust
	case ok && !os.IsTimeout(err) && !errors.Is(err, net.ErrClosed), errors.Is(err, io.EOF):
		return errUnused
	}
	return errHandshake
}
