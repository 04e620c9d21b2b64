package egressproxy

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

func TestAKeyInTheQuery(t *testing.T) {
	w, policy := newWorld(t), usualPolicy()
	policy.Inject[0].Header, policy.Inject[1].Header = "?key", "?key"
	w.mux.HandleFunc("/moved", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "https://cdn.test/?"+r.URL.Query().Encode()+"&next="+url.QueryEscape(r.RequestURI), http.StatusFound)
	})
	b := w.sandbox(policy)
	b.set("hunter2 &+/#")
	const key = "key=hunter2%20%26%2B%2F%23"
	for sent, want := range map[string]string{"": key, "?": key, "?b=%7e|&&a": "b=%7e|&&a&" + key, "?a&key=1&Key=2&%6Bey&monkey=3": "a&" + key + "&Key=2&monkey=3"} {
		b.want("GET https://api.test/a%2Fb"+sent, "/a%2Fb?"+want)
	}
	b.want("GET http://api.test/?key=1", "/?key=1")
	b.want("GET https://api.test/moved", "cdn.test/?key=injected&next=%2Fmoved%3Fkey%3Dinjected")
	b.want("GET https://untrusted.api.test/", errCertificate.reason)
	if w.Close(); strings.Contains(fmt.Sprint(w.entries), "hunter2") {
		t.Errorf("the log: %v", w.entries)
	}
}

func TestANameWithAPortAllowsOnlyThatPort(t *testing.T) {
	w := newWorld(t)
	w.dns.Set("private.test", "@ 60 A "+privateIP)
	for _, policy := range []netpolicy.Policy{{}, {Internet: true, DenyNames: []netpolicy.Domain{"*.test"}}} {
		policy.CheckNames, policy.Inject = true, usualPolicy().Inject
		policy.AllowPorts = []netpolicy.Endpoint{{Name: "cdn.test", Port: 443}, {Name: "api.test", Port: 22}, {Name: "private.test", Port: 80}}
		b := w.sandbox(policy)
		b.want("GET https://cdn.test/", "cdn.test/")
		b.want("GET http://cdn.test/", ReasonPolicy)
		b.want("GET http://"+publicIP, ReasonPolicy)
		b.want("GET https://api.test/", ReasonPolicy)
		b.want("GET http://private.test/", errAddress.reason)
	}
}
