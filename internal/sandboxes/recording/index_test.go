package recording

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

var (
	digest = strings.Repeat("ab", 32)
	good   = `{"method":"GET","url":"https://localhost/x?a&b","status":200,"header":{"Etag":"1"},"sha256":"` + digest + `","size":3}` + "\n"
	post   = `{"method":"POST","url":"https://localhost/audit"}` + "\n"
)

func TestScanSkipsAnInterruptedLastLine(t *testing.T) {
	var again []byte
	end, err := Scan(strings.NewReader(good+post+good[:40]), func(e Entry, _ int64, _ int) {
		line, _ := e.Line()
		again = append(again, line...)
	})
	if err != nil || string(again) != good+post || end != int64(len(again)) {
		t.Errorf("got %s up to offset %d: %v", again, end, err)
	}
}

func TestScanRefusesInvalidIndexes(t *testing.T) {
	for name, index := range map[string]string{
		"a path as the digest":     strings.Replace(good, digest, "../"+digest[3:], 1),
		"a path within the digest": strings.Replace(good, digest, "a/../"+digest[5:], 1),
		"a cookie":                 strings.Replace(good, "Etag", "Set-Cookie", 1),
		"a line break in a header": strings.Replace(good, `"1"`, `"1\r\nSet-Cookie: a"`, 1),
		"an escape in the URL":     strings.Replace(good, "/x", `/\u001b`, 1),
		"an interim status":        strings.Replace(good, "200", "101", 1),
		"a negative size":          strings.Replace(good, ":3}", ":-3}", 1),
		"a huge size":              strings.Replace(good, ":3}", ":99999999999}", 1),
		"a response to a POST":     strings.Replace(good, "GET", "POST", 1),
		"an empty line":            good + "\n",
		"a long line":              strings.Repeat(" ", MaxLineBytes) + good,
		"too many entries":         strings.Repeat(post, MaxEntries+1),
	} {
		if _, err := Scan(strings.NewReader(index), func(Entry, int64, int) {}); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestNewEntryDropsCredentialsAndWhatBelongsToTheConnection(t *testing.T) {
	header := http.Header{"Connection": {"close, X-Hop"}}
	kept := []string{"X-Error-Code", "Www-Authenticate", "X-Next-Page-Token", "Access-Control-Allow-Credentials", "Surrogate-Key", "X-Author"}
	dropped := []string{"X-Vault-Token", "X-Amz-Credential", "Ocp-Apim-Subscription-Key", "Set-Cookie", "X-Xet-Access-Token", "X-Api-Key", "X-Auth", "Authentication-Info", "Mcp-Session-Id", "Proxy-Status", "Alt-Svc", "X-Hop"}
	for _, name := range slices.Concat(kept, dropped) {
		header.Set(name, "1")
	}
	if got := slices.Sorted(maps.Keys(NewEntry(Key{}, 200, header).Header)); !slices.Equal(got, slices.Sorted(slices.Values(kept))) {
		t.Errorf("kept %q", got)
	}
}

func TestAFetchIsKnownByWhatItAsksFor(t *testing.T) {
	request := func(lines ...string) string {
		var body []byte
		for _, line := range lines {
			body = fmt.Appendf(body, "%04x%s\n", len(line)+5, line)
		}
		return FetchDigest(append(body, "0000"...))
	}
	first := request("command=fetch", "agent=git/2.39.5", "want 1111")
	if first == "" || first != request("command=fetch", "agent=git/2.51.0-Linux", "session-id=7", "want 1111") || first == request("command=fetch", "want 2222") {
		t.Error("the digest depends on the client, or not on the commit")
	}
	for _, body := range []string{"0", "zzzz", "ffffshort"} {
		if FetchDigest([]byte(body)) != "" {
			t.Errorf("%q passed for a fetch", body)
		}
	}
}

func FuzzScan(f *testing.F) {
	f.Add([]byte(good + post))
	f.Add([]byte(good + good[:40]))
	f.Fuzz(func(t *testing.T, index []byte) {
		end, err := Scan(bytes.NewReader(index), func(e Entry, offset int64, length int) {
			if again, err := ParseLine(index[offset:][:length]); err != nil || !reflect.DeepEqual(again, e) {
				t.Errorf("the line of %+v has %+v: %v", e, again, err)
			}
			if e.Method == http.MethodGet && (filepath.Base(e.SHA256) != e.SHA256 || strings.Contains(e.SHA256, ".")) {
				t.Errorf("the body's name is %q", e.SHA256)
			}
			for name, value := range e.Header {
				if strings.ContainsAny(name+value, "\r\x00") || strings.EqualFold(name, "Set-Cookie") {
					t.Errorf("the header has %q: %q", name, value)
				}
			}
			if Escape(e.URL) != e.URL {
				t.Errorf("the URL %q is not printable", e.URL)
			}
		})
		if end > int64(len(index)) || err != nil && !errors.Is(err, ErrDamaged) {
			t.Errorf("got the offset %d and the error %v", end, err)
		}
	})
}
