package console_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestAssets(t *testing.T) {
	r, dir := newRig(t), filepath.Join(t.TempDir(), "app")
	r.cfg.Console.AssetsDir = dir
	b := r.browser()
	if got := b.Expect(200, "GET /ui/", ""); !strings.Contains(got.Body, "make build") {
		t.Errorf("without a build: %s", got.Body)
	}
	must(t, os.MkdirAll(filepath.Join(dir, "assets"), 0o700))
	for name, content := range map[string]string{
		"index.html": "<html><head></head>app", "icon.svg": "<svg/>", "assets/a.js": "plain", "assets/a.js.gz": "gzip", "assets/a.js.br": "br", "../outside": "secret",
	} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}

	nonces := map[string]bool{}
	for _, path := range []string{"/", "/ui", "/ui/", "/ui/index.html", "/ui/assets", "/ui/hosts/node.example.com", "/ui/%2e%2e%2foutside"} {
		got := b.Expect(200, "GET "+path, "", "Accept", "text/html")
		nonce, policy := regexp.MustCompile(`nonce="(\w+)"`).FindStringSubmatch(got.Body), got.Header.Get("Content-Security-Policy")
		if nonce == nil || nonces[nonce[1]] || !strings.HasPrefix(policy, "default-src 'none'; script-src 'self'; style-src 'self' 'nonce-"+nonce[1]+"';") ||
			!strings.Contains(policy, "frame-ancestors 'none'") || got.Header.Get("Cache-Control") != "no-store" || got.Header.Get("X-Content-Type-Options") != "nosniff" {
			t.Fatalf("%s: %+v", path, got)
		}
		nonces[nonce[1]] = true
	}
	for accepted, want := range map[string]string{"gzip, br": "br", "gzip, br;q=0": "gzip", "identity": "plain"} {
		got := b.Expect(200, "GET /ui/assets/a.js", "", "Accept-Encoding", accepted)
		if h := got.Header; got.Body != want || h.Get("Content-Encoding") != strings.TrimPrefix(want, "plain") || h.Get("Vary") != "Accept-Encoding" ||
			!strings.HasPrefix(h.Get("Content-Type"), "text/javascript") || !strings.Contains(h.Get("Cache-Control"), "immutable") ||
			h.Get("Content-Security-Policy") != "default-src 'none'; frame-ancestors 'none'" {
			t.Errorf("%s: %+v", accepted, got)
		}
	}
	if got := b.Expect(200, "GET /ui/icon.svg", ""); got.Header.Get("Cache-Control") != "no-cache" {
		t.Errorf("a file without a hash: %+v", got)
	}
	for _, call := range []string{"GET /ui/assets/old.js", "GET /ui/api/none", "POST /ui/", "GET /ui/api/cloud/metrics", "GET /"} {
		b.Expect(404, call, "")
	}
}
