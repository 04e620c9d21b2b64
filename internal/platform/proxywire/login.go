package proxywire

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// A plain HTTP request carries the proxy's password, and an error page may quote the request. This file finds such pages.
// None of its decisions reads the password, because a user who sees the outcome could then test guesses.

// MaxErrorPage is the size of the largest error page that is checked. A larger one must be withheld.
const MaxErrorPage = 256 << 10

// Authorization returns the value of the Proxy-Authorization header for user.
func Authorization(user *url.Userinfo) string {
	password, _ := user.Password()
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password))
}

// EchoesRequest reports whether the response to a method is a copy of the request.
func EchoesRequest(method string) bool {
	return strings.EqualFold(method, http.MethodTrace) || strings.EqualFold(method, "TRACK")
}

// QuotesAuthorization reports whether text seems to quote the header that Authorization fills.
func QuotesAuthorization(text string, user *url.Userinfo) bool {
	start := encodedName(user)
	start = start[:min(4, len(start))]
	return containsAny(text, "Proxy-Authorization", "Basic "+start, "Basic%20"+start, "Basic+"+start)
}

// mentionsLogin reports whether a short text names the user in any form, so that the password may stand next to it.
func mentionsLogin(text string, user *url.Userinfo) bool {
	return QuotesAuthorization(text, user) || containsAny(text, user.Username(), encodedName(user), url.QueryEscape(encodedName(user)))
}

// encodedName returns the start of the encoded login, as far as the user's name alone decides it.
func encodedName(user *url.Userinfo) string {
	name := user.Username() + ":"
	return base64.StdEncoding.EncodeToString([]byte(name))[:len(name)*4/3]
}

func containsAny(text string, forms ...string) bool {
	text = strings.ToLower(text)
	return slices.ContainsFunc(forms, func(form string) bool { return strings.Contains(text, strings.ToLower(form)) })
}

// DecodePage returns the text of a page with that Content-Encoding, and whether it could read all of it.
func DecodePage(page []byte, encoding string) (text []byte, ok bool) {
	if encoding == "" {
		return page, true
	}
	unzipped, err := gzip.NewReader(bytes.NewReader(page))
	if err != nil {
		return nil, false
	}
	text, err = io.ReadAll(io.LimitReader(unzipped, MaxErrorPage+1))
	return text, err == nil && len(text) <= MaxErrorPage
}
