package netpolicy_test

import (
	"net/url"
	"path"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

func TestMatchSelectsOneDomainAndOneRulePerHeader(t *testing.T) {
	rules := netpolicy.Rules{
		{Domain: "*.eu.example.test", Header: "A", Value: "eu"},
		{Domain: "*.example.test", Header: "B", Value: "wide"},
		{Domain: "x.example.test", Header: "A", Value: "read", Methods: []string{"GET"}},
		{Domain: "x.example.test", Header: "A", Value: "user", Paths: []string{"/user"}},
		{Domain: "x.example.test", Header: "C", Value: "repos", Paths: []string{"/repos/*"}},
	}
	for request, want := range map[string]string{
		"GET example.test /": "", "GET badexample.test /": "", "GET a.b.example.test /": "wide", "GET a.eu.example.test /": "eu",
		"TRACE a.example.test /": "", "track a.example.test /": "", "POST x.example.test /": "", "get x.example.test /": "",
		"GET x.example.test /user": "user", "GET x.example.test /users": "read", "GET x.example.test /repos/a": "read repos",
	} {
		f := strings.Fields(request)
		var got []string
		for _, r := range rules.Match(netpolicy.Domain(f[1]), f[0], f[2]) {
			got = append(got, r.Value)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s matches %q, want %q", request, got, want)
		}
	}
}

func FuzzPathLimit(f *testing.F) {
	rules := netpolicy.Rules{{Domain: "example.test", Paths: []string{"/a/*"}}}
	matches := func(p string) bool { return len(rules.Match("example.test", "GET", p)) > 0 }
	for want, paths := range map[bool]string{
		true: "/a/ /a/b /a/.git /a/b..c /a/main...next /a/@scope%2Fname /a/caf%C3%A9 /a/b%20c /a/b;v=1",
		false: "/a /ab /A/b //a/b /a%2Fb /a/.. /a/../b /a/./b /a/%2e%2E/b /a/..%2fb /a/%252e%252e/b /a/..;x/b /a/..%5cb " +
			"/a/..%00/b /a/.%09./b /a/..%20/b /a/..%3f /a/%c0%ae%c0%ae/b /a/%EF%BC%8E%EF%BC%8E/b /a/%u002e /a/%",
	} {
		for p := range strings.FieldsSeq(paths) {
			if f.Add(p); matches(p) != want {
				f.Errorf("%s matches: %t", p, !want)
			}
		}
	}
	f.Fuzz(func(t *testing.T, p string) {
		if !matches(p) {
			return
		}
		seen := p
		for range 3 { // servers that decode never, once and twice
			if !strings.HasPrefix(path.Clean(strings.ReplaceAll(seen, "\\", "/"))+"/", "/a/") {
				t.Fatalf("%q matches, but a server may read it as %q", p, seen)
			}
			seen, _ = url.PathUnescape(seen)
		}
	})
}
