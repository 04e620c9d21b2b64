package publish

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
)

const (
	// Some hosts serve the smart protocol only to user agents that start with "git/".
	userAgent    = "git/2 (paddock)"
	maxRedirects = 3
	maxQuote     = 600 // bytes of a server's text in an error
)

// remote is a repository on a Git server, which it reaches by the smart HTTP protocol.
type remote struct {
	http               http.RoundTripper
	url                *url.URL
	username, password string
}

func sameHost(a, b *url.URL) bool {
	return a.Scheme == b.Scheme && strings.EqualFold(strings.TrimSuffix(a.Host, ":443"), strings.TrimSuffix(b.Host, ":443"))
}

// request returns a request that has the credential if it goes to the repository's host.
func (r *remote) request(ctx context.Context, method string, u *url.URL, body io.Reader) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, method, u.String(), body)
	if err != nil || u.Scheme != "https" {
		return nil, fault.New(fault.RepositoryUnreachable, "%s named an address that is not an https URL", r.url.Host)
	}
	if req.Header.Set("User-Agent", userAgent); sameHost(u, r.url) {
		req.SetBasicAuth(r.username, r.password)
	}
	return req, nil
}

// send returns a successful response or a redirect, and turns any other into a coded error.
func (r *remote) send(req *http.Request, what string) (*http.Response, error) {
	resp, err := r.http.RoundTrip(req)
	if err != nil {
		return nil, r.connectError(err, what)
	}
	if resp.StatusCode < http.StatusBadRequest {
		return resp, nil
	}
	defer resp.Body.Close()
	message := fmt.Sprintf("%s: HTTP %d", what, resp.StatusCode)
	if !strings.Contains(resp.Header.Get("Content-Type"), "html") {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 16<<10)) // the status is enough
		message = strings.TrimSuffix(message+": "+r.quote(string(text)), ": ")
	}
	switch status := resp.StatusCode; {
	case status == http.StatusTooManyRequests, status == http.StatusForbidden && resp.Header.Get("Retry-After") != "":
		return nil, forge.RateLimited(message, resp.Header)
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return nil, fault.New(fault.PushDenied, "%s", message)
	case status == http.StatusNotFound:
		return nil, fault.New(fault.RepositoryNotFound, "%s", message)
	case status >= http.StatusInternalServerError:
		return nil, fault.New(fault.RepositoryUnreachable, "%s", message)
	}
	return nil, fault.New(fault.PushRejected, "%s", message)
}

func (r *remote) connectError(err error, what string) error {
	if coded, ok := errors.AsType[*fault.Error](err); ok { // such as a forbidden address
		return &fault.Error{Code: coded.Code, Message: what + ": " + coded.Message, Remedy: coded.Remedy}
	}
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)), errors.As(err, new(tls.RecordHeaderError)):
		return fault.New(fault.CertificateUntrusted, "%s: %s", what, r.quote(err.Error()))
	case errors.As(err, new(*net.DNSError)): // its text names the operator's resolver
		err = errors.New("the host name does not resolve")
	}
	return &fault.Error{
		Code: fault.RepositoryUnreachable, Message: what + ": " + r.quote(err.Error()),
		Remedy: "check that the cloud role can reach the Git server, then repeat `paddock run publish RUN`",
	}
}

// quote makes a server's text fit for an error: one short line without the password.
func (r *remote) quote(text string) string {
	text = strings.ReplaceAll(text, r.password, "[token]")
	return fault.Clip(strings.Join(strings.Fields(strings.ToValidUTF8(text, "")), " "), maxQuote)
}

// advertise calls line for each line that a service announces. It follows redirects on the same
// host, as for a renamed repository, and returns the repository's final address.
func (r *remote) advertise(ctx context.Context, service string, line func(string)) (*url.URL, error) {
	what, u := "connect to "+r.url.Redacted(), r.url.JoinPath("info/refs")
	for range maxRedirects + 1 {
		u.RawQuery, u.User = "service="+service, nil
		req, err := r.request(ctx, http.MethodGet, u, nil)
		if err != nil {
			return nil, err
		}
		if service == uploadPack {
			req.Header.Set("Git-Protocol", "version=2")
		}
		resp, err := r.send(req, what)
		if err != nil {
			return nil, err
		}
		if resp.Header.Get("Content-Type") == "application/x-"+service+"-advertisement" {
			defer resp.Body.Close()
			u.RawQuery = ""
			return u.JoinPath("../.."), r.readLines(resp.Body, what, line)
		}
		resp.Body.Close()
		if u, err = resp.Location(); err != nil || !sameHost(u, r.url) {
			break
		}
	}
	return nil, fault.New(fault.RepositoryNotFound, "%s: the server redirects elsewhere, or does not use Git's smart HTTP protocol", what)
}

// call posts a request to a service. The caller closes the result.
func (r *remote) call(ctx context.Context, service, what string, body io.Reader, size int64) (io.ReadCloser, error) {
	req, err := r.request(ctx, http.MethodPost, r.url.JoinPath(service), body)
	if err != nil {
		return nil, err
	}
	req.ContentLength = size
	req.Header.Set("Content-Type", "application/x-"+service+"-request")
	req.Header.Set("Accept", "application/x-"+service+"-result")
	if service == uploadPack {
		req.Header.Set("Git-Protocol", "version=2")
	}
	resp, err := r.send(req, what)
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

func (r *remote) readLines(body io.Reader, what string, line func(string)) error {
	for in := newPackets(body); ; {
		switch packet, err := in.next(); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return r.connectError(err, what)
		default:
			line(strings.TrimSuffix(string(packet), "\n"))
		}
	}
}

const flushPacket, delimiterPacket = "0000", "0001"

func packet(line string) string { return fmt.Sprintf("%04x%s", len(line)+4, line) }

// packets reads Git's pkt-line format.
type packets struct {
	in     *bufio.Reader
	buffer []byte
}

func newPackets(r io.Reader) *packets { return &packets{in: bufio.NewReader(r)} }

// next returns the next packet that has data, which is valid until the next call.
func (p *packets) next() ([]byte, error) {
	for {
		var digits [4]byte
		if _, err := io.ReadFull(p.in, digits[:]); err != nil {
			return nil, err
		}
		length, err := strconv.ParseUint(string(digits[:]), 16, 16)
		if err != nil {
			return nil, errors.New("the response is not in Git's protocol")
		} else if length <= 4 {
			continue
		}
		p.buffer = slices.Grow(p.buffer[:0], int(length))[:length-4]
		if _, err := io.ReadFull(p.in, p.buffer); err != nil {
			return nil, fmt.Errorf("the response is cut short: %s", err.Error())
		}
		if reason, failed := bytes.CutPrefix(p.buffer, []byte("ERR ")); failed {
			return nil, refusal(reason)
		}
		return p.buffer, nil
	}
}

// refusal is an error that the server reported in Git's protocol.
type refusal string

func (r refusal) Error() string { return string(r) }

// sideband reads the data channel of multiplexed packets, and collects the start of the messages.
type sideband struct {
	*packets
	data     []byte
	messages []byte
}

func (s *sideband) Read(p []byte) (int, error) {
	for len(s.data) == 0 {
		switch packet, err := s.next(); {
		case err != nil:
			return 0, err
		case packet[0] == 1:
			s.data = packet[1:]
		case packet[0] == 3:
			return 0, refusal(packet[1:])
		case len(s.messages) < 16<<10:
			s.messages = append(s.messages, packet[1:]...)
		}
	}
	n := copy(p, s.data)
	s.data = s.data[n:]
	return n, nil
}
