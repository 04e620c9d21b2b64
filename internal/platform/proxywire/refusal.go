package proxywire

import (
	"cmp"
	"encoding/base64"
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

// ReadRefusal finds the reason in a proxy's response. It may leave a read of the body pending, until the
// caller closes the connection.
func ReadRefusal(response *http.Response, user *url.Userinfo) *Refusal {
	phrase := strings.TrimSpace(strings.TrimPrefix(response.Status, strconv.Itoa(response.StatusCode)))
	if strings.EqualFold(phrase, http.StatusText(response.StatusCode)) {
		phrase = ""
	}
	detail := cmp.Or(errorName(response.Header), phrase)
	if detail == "" {
		detail = headline(response)
	}
	if reveals(detail, user) {
		detail = ""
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

// Authorization returns the value of the Proxy-Authorization header for user.
func Authorization(user *url.Userinfo) string {
	password, _ := user.Password()
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password))
}

// QuotesAuthorization reports whether text seems to quote the header that Authorization fills. The password has no
// influence, so the result may be shown to the author of text.
func QuotesAuthorization(text string, user *url.Userinfo) bool {
	start := strings.TrimPrefix(Authorization(url.User(user.Username())), "Basic ")
	start = start[:min(4, (len(user.Username())+1)*4/3)] // the part that the name alone decides
	text = strings.ToLower(text)
	return slices.ContainsFunc([]string{"Proxy-Authorization", "Basic " + start, "Basic%20" + start, "Basic+" + start}, func(form string) bool {
		return strings.Contains(text, strings.ToLower(form))
	})
}

// reveals reports whether text seems to quote the credentials of user, who may be nil.
func reveals(text string, user *url.Userinfo) bool {
	if user == nil {
		return false
	}
	password, _ := user.Password()
	token := strings.TrimRight(strings.TrimPrefix(Authorization(user), "Basic "), "=")
	forms := []string{token, url.QueryEscape(token), "proxy-authorization", cmp.Or(password, user.Username())}
	text = strings.ToLower(text)
	return slices.ContainsFunc(forms, func(form string) bool { return strings.Contains(text, strings.ToLower(form)) })
}
