// Package proxywire has what every user of an HTTP proxy needs: its URL, its credentials and its refusals.
// The public clients link it, so it imports no other module.
package proxywire

import (
	"cmp"
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"
)

// ParseProxy parses the URL of an HTTP proxy. Its error does not quote the URL, which may hold a password.
func ParseProxy(text string) (*url.URL, error) {
	if text = strings.TrimSpace(text); !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" && strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment == "" {
		if port, err := strconv.ParseUint(u.Port(), 10, 16); u.Port() == "" || err == nil && port > 0 {
			return u, nil
		}
	}
	return nil, errors.New("must be a URL such as http://user:password@proxy.example:3128, with special characters in the user and password percent-encoded")
}

// HostPort returns the lowercase host of an HTTP or HTTPS URL with its port, or its scheme's.
func HostPort(u *url.URL) string {
	return net.JoinHostPort(strings.ToLower(u.Hostname()), cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme]))
}
