package proxywire

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

const (
	maxDetail   = 120      // bytes of a reason
	maxPage     = 16 << 10 // bytes of a proxy's page that are searched for one
	pageTimeout = 2 * time.Second
)

var (
	pageTitle   = lazyregexp.New(`(?is)<title[^>]*>(.*?)</title>`)
	statusError = lazyregexp.New(`;\s*error=([a-z_]{1,40})`) // RFC 9209
	squidError  = lazyregexp.New(`^\w{1,40}`)
)

// knownErrors has the names that Squid and RFC 9209 give to the errors of a proxy that forwards HTTP.
var knownErrors = []string{
	"ERR_ACCESS_DENIED", "ERR_CACHE_ACCESS_DENIED", "ERR_FORWARDING_DENIED", "ERR_NO_RELAY", "ERR_CANNOT_FORWARD", "ERR_READ_TIMEOUT",
	"ERR_LIFETIME_EXP", "ERR_READ_ERROR", "ERR_WRITE_ERROR", "ERR_CONNECT_FAIL", "ERR_SECURE_CONNECT_FAIL", "ERR_SOCKET_FAILURE",
	"ERR_DNS_FAIL", "ERR_TOO_BIG", "ERR_INVALID_RESP", "ERR_UNSUP_HTTPVERSION", "ERR_INVALID_REQ", "ERR_UNSUP_REQ", "ERR_INVALID_URL",
	"ERR_ZERO_SIZE_OBJECT", "ERR_CONFLICT_HOST", "ERR_ICAP_FAILURE", "ERR_SHUTTING_DOWN",

	"dns_timeout", "dns_error", "destination_not_found", "destination_unavailable", "destination_ip_prohibited", "destination_ip_unroutable",
	"connection_refused", "connection_terminated", "connection_timeout", "connection_read_timeout", "connection_write_timeout",
	"connection_limit_reached", "tls_protocol_error", "tls_certificate_error", "tls_alert_received", "http_request_error", "http_request_denied",
	"http_response_incomplete", "http_response_timeout", "http_upgrade_failed", "http_protocol_error", "proxy_internal_error",
	"proxy_configuration_error", "proxy_loop_detected",
}

// Refusal is an answer with which an HTTP proxy declines or fails a request. It holds no credential.
type Refusal struct {
	Status int
	Detail string // the proxy's own words, on one short line; may be empty
}

func (r *Refusal) Error() string {
	text := strings.TrimSpace(fmt.Sprintf("the upstream proxy answered %d %s", r.Status, http.StatusText(r.Status)))
	if r.Detail != "" {
		text += " (" + r.Detail + ")"
	}
	if r.Status == http.StatusProxyAuthRequired {
		text += ": the operator must check the user and password in the proxy's URL"
	}
	return text
}

// FromProxy reports whether a response that came through a proxy says that the proxy made it.
func FromProxy(status int, header http.Header) bool {
	return status == http.StatusProxyAuthRequired || status >= http.StatusBadRequest && errorName(header) != ""
}

// errorName returns the name that a proxy gives its error in a header, if any.
func errorName(header http.Header) string {
	if m := statusError.FindStringSubmatch(header.Get("Proxy-Status")); m != nil {
		return m[1]
	}
	if m := squidError.FindStringSubmatch(header.Get("X-Squid-Error")); m != nil {
		return m[0]
	}
	return ""
}

// RefusalOf describes a response that the requested server may have written, as may any response but that to a CONNECT.
// It keeps only the status and a well-known name of the error, so that no user can put words into the proxy's mouth.
func RefusalOf(status int, header http.Header) *Refusal {
	if name := errorName(header); slices.Contains(knownErrors, name) {
		return &Refusal{Status: status, Detail: name}
	}
	return &Refusal{Status: status}
}

// ReadRefusal finds the reason in a response that only the proxy can have written, such as that to a CONNECT.
// It may leave a read of the body pending, until the caller closes the connection.
//
// The result must not depend on the password. A proxy often repeats the requested name, so a user could otherwise test guesses.
func ReadRefusal(response *http.Response, user *url.Userinfo) *Refusal {
	known := RefusalOf(response.StatusCode, response.Header)
	if known.Detail != "" {
		return known
	}
	if _, hasPassword := user.Password(); user != nil && (!hasPassword || response.StatusCode == http.StatusProxyAuthRequired) {
		return known // A name without a password is itself the secret, and a page about a failed login may quote any part of it.
	}
	phrase := strings.TrimSpace(strings.TrimPrefix(response.Status, strconv.Itoa(response.StatusCode)))
	if strings.EqualFold(phrase, http.StatusText(response.StatusCode)) {
		phrase = ""
	}
	detail := cmp.Or(errorName(response.Header), phrase)
	if detail == "" {
		detail = headline(response)
	}
	if user != nil && mentionsLogin(detail, user) {
		return known
	}
	detail = strings.Join(strings.FieldsFunc(detail, func(r rune) bool { return r <= ' ' || r > '~' }), " ")
	return &Refusal{Status: response.StatusCode, Detail: detail[:min(len(detail), maxDetail)]}
}

// headline returns the title of a page, or the first line of a text.
func headline(response *http.Response) string {
	if response.Body == nil || response.Header.Get("Content-Encoding") != "" {
		return ""
	}
	read := make(chan string, 1)
	go func() {
		page, _ := io.ReadAll(io.LimitReader(response.Body, maxPage)) // a part is enough
		read <- strings.TrimSpace(string(page))
	}()
	select {
	case page := <-read:
		if m := pageTitle.FindStringSubmatch(page); m != nil {
			return m[1]
		} else if !strings.HasPrefix(page, "<") {
			line, _, _ := strings.Cut(page, "\n")
			return line
		}
	case <-time.After(pageTimeout):
	}
	return ""
}
