package console_test

import (
	"bytes"
	"crypto/sha256"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/consoledb"
	"github.com/paddock-dev/paddock/test/console/consoletest"
)

const (
	getSession   = "GET /ui/api/session"
	login        = "POST /ui/api/session"
	logout       = "DELETE /ui/api/session"
	listVolumes  = "GET /ui/api/master/cube/volumes"
	createVolume = "POST /ui/api/master/cube/volume"
	volume       = `{"name":"data","size_bytes":16777216}`
)

func TestASessionHasTheRightsOfItsKey(t *testing.T) {
	r := newRig(t)
	b := r.browser()
	_, err := r.api.CreateTenant(t.Context(), client.TenantCreateRequest{Name: "acme"})
	must(t, err)
	memberKey := r.key(client.KeyCreateRequest{Tenant: "acme"})
	operator, member := b.Login("key", operatorKey), b.Login("key", " "+memberKey.Secret+`\n`)
	reader := b.Login("key", r.key(client.KeyCreateRequest{Tenant: "acme", Role: client.RoleReadOnly}).Secret)

	operator.Expect(200, "GET /ui/api/master/cube/keys", "")
	operator.Expect(403, "GET /ui/api/master/cube/keys", "", "X-Paddock-Tenant", "acme")
	member.Expect(403, "GET /ui/api/master/cube/keys", "", "X-API-KEY", operatorKey, "Authorization", "Bearer "+operatorKey)
	member.Expect(403, listVolumes, "", "X-Paddock-Tenant", "default")
	member.Expect(401, "GET /ui/api/master/cube/route/events", "", "X-Paddock-Host-Token", "host")
	member.Expect(200, createVolume, volume)
	reader.Expect(403, createVolume, volume)
	reader.Expect(200, listVolumes, "")

	if got := member.Expect(200, getSession, "").Body; !strings.Contains(got, `"role":"member","tenant":"acme"`) || strings.Contains(got, member.Proof) {
		t.Errorf("session: %s", got)
	}
	entries, _, err := r.api.ListAuditPage(t.Context(), client.AuditQuery{Subject: "data"})
	if err != nil || len(entries) != 1 || entries[0].Actor != memberKey.ID+"@127.0.0.1" {
		t.Errorf("audit: %+v, %v", entries, err)
	}
	for _, key := range []string{"", "wrong", auth.NewKey(), `a\r\nb`, strings.Repeat("a", 2000)} {
		if got := b.Expect(401, login, `{"key":"`+key+`"}`); got.Header.Get("Set-Cookie") != "" {
			t.Errorf("a cookie for the key %q", key)
		}
	}
	b.Expect(400, login, "key="+operatorKey)
}

func TestTheCookie(t *testing.T) {
	anonymous := newRig(t).browser()
	b := anonymous.Login("key", operatorKey)
	if c := b.Cookie; !c.HttpOnly || c.SameSite != http.SameSiteStrictMode || c.Path != "/ui" || c.Secure || c.Domain != "" || c.MaxAge != 12*3600 {
		t.Errorf("cookie: %+v", c)
	}
	b.Expect(401, "GET /cube/volumes", "")
	b.Expect(401, "POST /ui/api/links", "")
	b.Expect(200, listVolumes, "", "Cookie", b.Cookie.Name+"=planted; "+b.Cookie.Name+"="+b.Cookie.Value)

	cookieOnly, proofOnly, mixed := b, b, b
	cookieOnly.Proof, proofOnly.Cookie, mixed.Proof = "", nil, anonymous.Login("key", operatorKey).Proof
	for _, half := range []consoletest.Browser{cookieOnly, proofOnly, mixed} {
		half.Expect(401, listVolumes, "")
		half.Expect(401, getSession, "")
		if _, status := half.Dial(""); status != 401 {
			t.Errorf("terminal: %d", status)
		}
	}
	cookieOnly.Expect(200, listVolumes+"?proof="+b.Proof, "")
}

func TestOrigins(t *testing.T) {
	r := newRig(t)
	r.cfg.Console.URL = "https://Paddock.example.com:443/"
	b := r.browser().Login("key", operatorKey)
	for _, origin := range []string{"", "null", "http://127.0.0.1:1", "http://127.0.0.1", "http://8080-box.localhost", "http://paddock.example.com", "https://8080-box.paddock.example.com", b.URL + ".example.com"} {
		other := b
		other.Origin = origin
		other.Expect(403, createVolume, volume)
		other.Expect(403, logout, "")
		other.Expect(403, login, `{"key":"`+operatorKey+`"}`)
		if _, status := other.Dial(""); status != 403 {
			t.Errorf("a terminal from %q: %d", origin, status)
		}
	}
	b.Expect(403, createVolume, volume, "X-Forwarded-Proto", "https") // a plain page of the same host
	b.Expect(403, listVolumes, "", "Origin", "http://127.0.0.1:1")
	b.Origin = ""
	b.Expect(403, listVolumes, "", "Sec-Fetch-Site", "same-site")
	b.Expect(200, listVolumes, "", "Sec-Fetch-Site", "same-origin")

	// Reverse proxies that end TLS, and change or keep the Host header.
	for _, b.Origin = range []string{"https://paddock.example.com", strings.Replace(b.URL, "http", "https", 1)} {
		proxied := b.Login("key", operatorKey)
		if proxied.Expect(200, createVolume, volume); !proxied.Cookie.Secure {
			t.Errorf("the cookie for %s is not Secure", b.Origin)
		}
	}
	if link, err := client.New(b.URL, operatorKey).CreateConsoleLink(t.Context()); err != nil || link.URL != r.cfg.Console.URL+"ui/login#token="+link.Token {
		t.Errorf("link: %+v, %v", link, err)
	}
}

func TestSessionsEndOnEveryMaster(t *testing.T) {
	onBoth(t, func(t *testing.T, r *rig) {
		first, second := r.browser(), r.browser()
		revoked, expiring := r.key(client.KeyCreateRequest{Tenant: "default"}), r.key(client.KeyCreateRequest{Tenant: "default", ExpiresIn: 3600})
		for _, c := range []struct {
			key string
			end func(consoletest.Browser)
		}{
			{operatorKey, func(b consoletest.Browser) { b.Expect(204, logout, "") }},
			{operatorKey, func(consoletest.Browser) { r.age("console_token", 12*time.Hour) }},
			{expiring.Secret, func(consoletest.Browser) { r.age("api_key", time.Hour) }},
			{revoked.Secret, func(b consoletest.Browser) {
				_, err := r.api.RevokeKey(t.Context(), revoked.ID)
				must(t, err)
			}},
		} {
			b := first.Login("key", c.key)
			b.At(second.URL).Expect(200, listVolumes, "")
			c.end(b)
			for _, url := range []string{first.URL, second.URL} {
				b.At(url).Expect(401, listVolumes, "")
				b.At(url).Expect(401, getSession, "")
			}
		}
		b := first.Login("key", operatorKey)
		r.cfg.Auth.CallbackToken, r.cfg.Auth.AlternateCallbackToken = "rotated", r.cfg.Auth.CallbackToken
		b.At(r.browser().URL).Expect(200, getSession, "")
		r.cfg.Auth.AlternateCallbackToken = ""
		b.At(r.browser().URL).Expect(401, getSession, "")
	})
}

func TestLinks(t *testing.T) {
	onBoth(t, func(t *testing.T, r *rig) {
		b := r.browser()
		link := func(key string) string {
			l, err := client.New(b.URL, key).CreateConsoleLink(t.Context())
			if err != nil || l.URL != b.URL+"/ui/login#token="+l.Token {
				t.Fatalf("link: %+v, %v", l, err)
			}
			return l.Token
		}
		body := func(token string) string { return `{"token":"` + token + `"}` }

		token, other := link(operatorKey), b.At(r.browser().URL)
		var logins atomic.Int32
		var racing sync.WaitGroup
		for _, at := range []consoletest.Browser{b, other, b, other} {
			racing.Go(func() {
				if status, _, _ := at.Open(login, body(token)); status == 200 {
					logins.Add(1)
				}
			})
		}
		if racing.Wait(); logins.Load() != 1 {
			t.Errorf("%d logins with one link", logins.Load())
		}

		key := r.key(client.KeyCreateRequest{Tenant: "default", Role: client.RoleReadOnly})
		reader := other.Login("token", link(key.Secret))
		reader.Expect(403, createVolume, volume)
		b.Expect(401, login, body(reader.Cookie.Value))
		token = link(key.Secret)
		_, err := r.api.RevokeKey(t.Context(), key.ID)
		must(t, err)
		b.Expect(401, login, body(token))

		token = link(operatorKey)
		b.Expect(401, login, body(token[:len(token)-2]))
		r.age("console_token", 5*time.Minute)
		b.Expect(401, login, body(token))
		b.Expect(400, "POST /ui/api/links", "", "X-API-KEY", operatorKey, "X-Paddock-Tenant", "default")
	})
}

func TestStoredTokensAreDigestsAndBounded(t *testing.T) {
	onBoth(t, func(t *testing.T, r *rig) {
		ctx, b := t.Context(), r.browser()
		digests := func() (list [][]byte) {
			must(t, r.db.View(ctx, func(tx *store.Tx) (err error) {
				list, err = store.Collect(ctx, tx, func(s store.Scanner) (d []byte, err error) { err = s.Scan(&d); return d, err }, `SELECT digest FROM console_token`)
				return err
			}))
			return list
		}
		b.Login("key", operatorKey)
		r.age("console_token", 12*time.Hour)
		oldest := b.Login("key", operatorKey)
		if sum, list := sha256.Sum256([]byte(oldest.Cookie.Value)), digests(); len(list) != 1 || !bytes.Equal(list[0], sum[:]) {
			t.Errorf("stored: %x", list)
		}
		must(t, r.db.Update(ctx, func(tx *store.Tx) (err error) {
			for i := 0; i < consoledb.MaxPerKey && err == nil; i++ {
				err = consoledb.Add(ctx, tx, consoledb.Session, auth.NewKey(), auth.KeyID(operatorKey), tx.Now.Add(13*time.Hour))
			}
			return err
		}))
		if oldest.Expect(401, getSession, ""); len(digests()) != consoledb.MaxPerKey {
			t.Errorf("%d sessions are stored", len(digests()))
		}
	})
}

func TestLoginsAreThrottledAndSessionsAreNot(t *testing.T) {
	anonymous := newRig(t).browser()
	b := anonymous.Login("key", operatorKey)
	for _, call := range []string{login, "POST /ui/api/links", "POST /ui/api/sso"} {
		n := 0
		for status := 0; status != http.StatusTooManyRequests && n < 5000; n++ {
			var body io.Reader
			status, _, body = anonymous.Open(call, "{}")
			_, _ = io.Copy(io.Discard, body)
		}
		if n < 300 || n == 5000 {
			t.Errorf("%s admitted %d requests", call, n)
		}
	}
	b.Expect(200, listVolumes, "")
}
