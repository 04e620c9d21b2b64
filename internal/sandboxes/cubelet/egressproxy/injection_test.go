package egressproxy

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestOnlyDomainsWithARuleAreDecrypted(t *testing.T) {
	w := newWorld(t)
	b := w.sandbox(usualPolicy())
	b.want("GET https://api.test/a%2Fb?x=1;y Authorization mine Authorization too Connection keep-alive", "api.test/a%2Fb?x=1;y "+token)
	b.want("GET https://cdn.test/", "cdn.test/")
	for name, want := range map[string]string{"API.test": "tenant", "cdn.test": "public"} {
		c := tls.Client(b.connect(name+":443"), b.tls(name))
		check(t, c.Handshake())
		if got := c.ConnectionState().PeerCertificates[0].Issuer.CommonName; got != want {
			t.Errorf("the issuer of %s is %s", name, got)
		}
	}
	if e := w.logged("api.test", ""); e.Verdict != Allowed || e.Port != 443 || e.Connections != 2 || e.Sent == 0 || e.Received == 0 || !slices.Equal(e.Secrets, []string{"key"}) {
		t.Errorf("decrypted: %+v", e)
	}
	if e := w.logged("cdn.test", ""); e.Address.String() != publicIP || e.Connections != 3 || e.Sent == 0 || e.Received == 0 || len(e.Secrets) > 0 {
		t.Errorf("passed through: %+v", e)
	}
	other := w.sandbox(usualPolicy())
	other.set("another tenant's")
	other.want("GET https://api.test/", "another tenant's")
	b.want("GET https://api.test/", token)
}

func TestHostMustEqualTheServerNameOnEveryRequest(t *testing.T) {
	w := newWorld(t)
	b := w.sandbox(usualPolicy())
	b.want("GET https://api.test/ Host API.test:443", token)
	for _, host := range []string{"neighbor.test", "cdn.test", "old.api.test", "api.test:8443", publicIP} {
		b.want("GET https://api.test/ Host "+host, errHost.reason)
	}
	c := tls.Client(b.connect("api.test:443"), b.tls("api.test"))
	fmt.Fprint(c, "GET https://neighbor.test/ HTTP/1.1\r\nHost: api.test\r\n\r\n", "GET https:opaque HTTP/1.1\r\nHost: api.test\r\n\r\n",
		"CONNECT api.test:443 HTTP/1.1\r\nHost: api.test\r\n\r\n", "GET / HTTP/1.0\r\n\r\n")
	wantClosed(t, c)
	w.wantRequests(2)
}

func TestTheSandboxCannotChooseTheServerAndPlainHTTPGetsNoSecret(t *testing.T) {
	policy := usualPolicy()
	b := newWorld(t).sandbox(policy)
	b.dials = otherIP
	b.want("GET http://api.test/", publicIP+":80 api.test/")
	b.want("GET https://cdn.test/", publicIP+":443 cdn.test/")
	b.Policy.Internet = true
	b.set(token)
	b.want("GET https://api.test/", publicIP+":443 api.test/ "+token)
}

func TestAnUnverifiedServerGetsNoRequest(t *testing.T) {
	w := newWorld(t)
	b := w.sandbox(usualPolicy())
	for _, name := range []string{"untrusted.api.test", "misnamed.api.test"} {
		b.want("GET https://"+name, errCertificate.reason)
		if e := w.logged(name, errCertificate.reason); e.Verdict != Failed || len(e.Secrets) > 0 || w.logged(name, "").Connections > 0 {
			t.Errorf("%+v", e)
		}
	}
	w.wantRequests(0)
}

func TestMethodAndPathLimits(t *testing.T) {
	policy := usualPolicy()
	policy.Inject[0].Methods, policy.Inject[0].Paths = []string{"GET"}, []string{"/repos/*"}
	b := newWorld(t).sandbox(policy)
	b.want("GET https://api.test/repos/a?next=../b", token)
	b.want("DELETE https://api.test/repos/a", "/repos/a")
	for _, path := range []string{"/user", "/repos/../user", "/repos/%2e%2e/user", "/user?/repos/"} {
		b.want("GET https://api.test"+path, "api.test"+path)
	}
	for _, header := range []string{"X-HTTP-Method-Override DELETE", "x_http_method DELETE", "X-Original-URL /user"} {
		b.want("GET https://api.test/repos/a "+header, "/repos/a")
	}
}

func TestARedirectDoesNotCarryTheSecret(t *testing.T) {
	w := newWorld(t)
	w.mux.HandleFunc("/go", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, r.URL.RawQuery, http.StatusFound) })
	b := w.sandbox(usualPolicy())
	b.want("GET https://api.test/go?https://cdn.test/end", ":443 cdn.test/end")
	b.want("GET https://api.test/go?http://api.test/end", ":80 api.test/end")
	b.want("GET https://api.test/go?https://neighbor.test/end", "access denied")
}

// A server can put the secret into a valid response, as the one of these tests does. The proxy must
// neither ask for that nor quote an invalid response.
func TestTheProxyDoesNotHelpToEchoASecret(t *testing.T) {
	w := newWorld(t)
	w.mux.HandleFunc("/garbage", func(w http.ResponseWriter, r *http.Request) {
		c, _, _ := http.NewResponseController(w).Hijack()
		defer c.Close()
		fmt.Fprint(c, r.Header.Get("Authorization"), "\r\n\r\n")
	})
	b := w.sandbox(usualPolicy())
	b.want("TRACE https://api.test/", "api.test/")
	b.want("TRACE https://api.test/ X-HTTP-Method GET", "api.test/")
	b.want("POST https://api.test/ X-HTTP-Method trace", "api.test/")
	b.want("GET https://old.api.test/garbage?private", "502 Paddock's egress proxy: old.api.test: "+errResponse.reason)
	w.Close()
	if all := fmt.Sprint(w.entries); !strings.Contains(all, errResponse.reason) || strings.Contains(all, "secret-value") || strings.Contains(all, "private") {
		t.Errorf("the log: %s", all)
	}
}

// Python 3.13 verifies with OpenSSL's strict flag.
func TestCertificatesPassStrictVerificationOnASlowClock(t *testing.T) {
	w := newWorld(t)
	b, name := w.sandbox(usualPolicy()), strings.Repeat("a", 63)+".api.test"
	c := tls.Client(b.connect(name+":443"), b.tls(name))
	check(t, c.Handshake())
	ca := filepath.Join(t.TempDir(), "ca.pem")
	check(t, os.WriteFile(ca, w.tenant.cert, 0o600))
	check(t, run(string(certs.EncodeCertificates(c.ConnectionState().PeerCertificates[0].Raw)), "openssl", "verify", "-x509_strict",
		"-purpose", "sslserver", "-verify_hostname", name, "-CAfile", ca, "-attime", fmt.Sprint(time.Now().Add(-50*time.Minute).Unix())))
}

// Browsers abandon connections that they opened in advance.
func TestAnAbandonedHandshakeIsNotCalledARejection(t *testing.T) {
	w := newWorld(t)
	b := w.sandbox(usualPolicy())
	c, config := b.connect("api.test:443"), b.tls("api.test")
	config.VerifyConnection = func(tls.ConnectionState) error { return c.Close() }
	if tls.Client(c, config).Handshake() == nil {
		t.Fatal("the handshake succeeded")
	}
	testkit.Eventually(t, "the hint", func() bool { return w.logged("api.test", errUnused.reason).Connections == 1 })
}

func TestAProgramWithItsOwnRootsIsExplainedInTheLog(t *testing.T) {
	w := newWorld(t)
	c := w.sandbox(usualPolicy()).connect("api.test:443")
	if tls.Client(c, &tls.Config{ServerName: "api.test", RootCAs: w.public.pool}).Handshake() == nil {
		t.Fatal("the handshake succeeded")
	}
	testkit.Eventually(t, "the entry", func() bool { return w.logged("api.test", errDistrust.reason).Connections == 1 })
	check(t, func() error { // as programs do that check the certificate afterwards
		b := w.sandbox(usualPolicy())
		c := tls.Client(b.connect("api.test:443"), b.tls("api.test"))
		defer c.Close()
		return c.Handshake()
	}())
	testkit.Eventually(t, "the hint", func() bool { return w.logged("api.test", errUnused.reason).Connections == 1 })
}
