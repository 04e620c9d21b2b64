package templatecenter_test

import (
	"bytes"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
	"github.com/paddock-dev/paddock/test/service"
)

// roundTrip sends a request without following redirects.
func (r *rig) roundTrip(method, link string, header map[string]string) (int, []byte, http.Header) {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), method, link, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	for k, v := range header {
		req.Header.Set(k, v)
	}
	client := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	resp, err := client.Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		r.t.Fatal(err)
	}
	return resp.StatusCode, b, resp.Header
}

// outageSwitch makes the proxy in front of an object store fail.
type outageSwitch struct {
	mu   sync.Mutex
	down bool
}

func (d *outageSwitch) set(down bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.down = down
}

func onS3(t *testing.T, presign bool) (*rig, *blob.S3, *outageSwitch) {
	t.Helper()
	s3 := service.S3(t)
	target, err := url.Parse(s3.Endpoint)
	if err != nil {
		t.Fatal(err)
	}
	d := &outageSwitch{}
	proxy := &httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) {
		p.SetURL(target)
		p.Out.Host = p.In.Host // the signature covers it
	}}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		d.mu.Lock()
		down := d.down
		d.mu.Unlock()
		if down {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		proxy.ServeHTTP(w, q)
	}))
	t.Cleanup(front.Close)
	c := config.Default().ArtifactStore.S3
	c.Endpoint, c.Bucket, c.AccessKey, c.SecretKey, c.Presign = front.URL, s3.Bucket, config.Secret(s3.AccessKey), config.Secret(s3.SecretKey), presign
	r := newRig(t, open(t, sqlite(t)), func(d *templatecenter.Deps) {
		d.Config.ArtifactStore.Backend, d.Config.ArtifactStore.S3 = "s3", c
		if err := os.MkdirAll(d.Config.ArtifactStore.Dir, 0o700); err != nil {
			t.Fatal(err)
		}
	})
	s, err := artifact.NewS3(c)
	if err != nil {
		t.Fatal(err)
	}
	return r, s, d
}

func TestDownloadsOfEachBackend(t *testing.T) {
	for name, backend := range map[string]func(*testing.T) *rig{
		"dir":           func(t *testing.T) *rig { return newRig(t, open(t, sqlite(t)), nil) },
		"s3, streaming": func(t *testing.T) *rig { r, _, _ := onS3(t, false); return r },
		"s3, links":     func(t *testing.T) *rig { r, _, _ := onS3(t, true); return r },
	} {
		t.Run(name, func(t *testing.T) {
			r := backend(t)
			out := r.mustBuild(r.image("app", "1"))
			link := r.url + roleapi.PathArtifactDownload + "?artifact_id=" + out.ArtifactID
			withToken := func(more ...string) map[string]string {
				h := map[string]string{roleapi.HeaderArtifactToken: r.ticket(out.ArtifactID)}
				for i := 0; i+1 < len(more); i += 2 {
					h[more[i]] = more[i+1]
				}
				return h
			}
			checkHeaders := func(what string, h http.Header) {
				t.Helper()
				if h.Get("ETag") != `"`+out.Ext4SHA256+`"` || h.Get(roleapi.HeaderArtifactID) != out.ArtifactID {
					t.Errorf("%s: %v", what, h)
				}
			}
			status, body, h := r.roundTrip(http.MethodHead, link, withToken())
			if status != http.StatusOK || len(body) > 0 || h.Get("Content-Length") != itoa(out.Ext4SizeBytes) || h.Get("Location") != "" {
				t.Errorf("HEAD: %d %v", status, h)
			}
			checkHeaders("HEAD", h)
			fetched, head := link, withToken()
			status, whole, h := r.roundTrip(http.MethodGet, link, head)
			checkHeaders("GET", h)
			if name == "s3, links" {
				fetched = h.Get("Location")
				u, err := url.Parse(fetched)
				if status != http.StatusFound || err != nil || u.Query().Get("X-Amz-Expires") != "900" || strings.Contains(fetched, "pt1.") || h.Get("Cache-Control") != "no-store" {
					t.Fatalf("GET: %d %v", status, h)
				}
				clear(head) // a presigned URL needs no token
				status, whole, _ = r.roundTrip(http.MethodGet, fetched, head)
			}
			if status != http.StatusOK || sum(whole) != out.Ext4SHA256 {
				t.Errorf("GET: %d, %d bytes", status, len(whole))
			}
			head["Range"] = "bytes=1024-2047"
			status, part, h := r.roundTrip(http.MethodGet, fetched, head)
			if status != http.StatusPartialContent || !bytes.Equal(part, whole[1024:2048]) || !strings.HasPrefix(h.Get("Content-Range"), "bytes 1024-2047/") {
				t.Errorf("range: %d, %d bytes, %v", status, len(part), h)
			}
			head["Range"] = "bytes=" + itoa(out.Ext4SizeBytes) + "-"
			if status, _, _ := r.roundTrip(http.MethodGet, fetched, head); status != http.StatusRequestedRangeNotSatisfiable {
				t.Errorf("range past the end: %d", status)
			}
			status, part, h = r.roundTrip(http.MethodGet, link+"&"+roleapi.QueryRedirect+"=false", withToken("Range", "bytes=4096-8191"))
			if status != http.StatusPartialContent || !bytes.Equal(part, whole[4096:8192]) {
				t.Errorf("without a link: %d, %d bytes", status, len(part))
			}
			checkHeaders("without a link", h)
			if status, _, h := r.roundTrip(http.MethodGet, link, nil); status != http.StatusUnauthorized || h.Get("Location") != "" {
				t.Errorf("without a token: %d %v", status, h)
			}
			r.mustServeManifest(out, whole)
		})
	}
}

// mustServeManifest checks that the served manifest matches the artifact's data.
func (r *rig) mustServeManifest(out roleapi.JobReport, whole []byte) {
	r.t.Helper()
	link := r.url + roleapi.PathArtifactManifest + "?artifact_id=" + out.ArtifactID
	status, b, h := r.roundTrip(http.MethodGet, link, map[string]string{roleapi.HeaderArtifactToken: r.ticket(out.ArtifactID)})
	m, sums, err := artifact.ReadManifest(b)
	if status != http.StatusOK || err != nil || h.Get("Content-Type") != artifact.ManifestType || m.SHA256 != out.Ext4SHA256 || m.SizeBytes != out.Ext4SizeBytes {
		r.t.Fatalf("manifest: %d %v %v %.200s", status, err, h, b)
	}
	i := 0
	for c := range slices.Chunk(whole, int(m.ChunkBytes)) {
		if zero := bytes.Equal(c, make([]byte, len(c))); zero != sums[i].Zero() || !zero && sum(c) != hexOf(sums[i]) {
			r.t.Errorf("chunk %d has the wrong sum", i)
		}
		i++
	}
	for _, given := range []string{"", "guess"} {
		if status, b, _ := r.roundTrip(http.MethodGet, link, map[string]string{roleapi.HeaderArtifactToken: given}); status != http.StatusUnauthorized || !strings.Contains(string(b), fault.TokenRejected.Name) {
			r.t.Errorf("token %q: %d %s", given, status, b)
		}
	}
}

func hexOf(s artifact.Sum) string {
	return hex.EncodeToString(s[:])
}

// Missing data and an unavailable store have different errors. Neither yields a 200 or a redirect.
func TestDownloadDistinguishesLossFromOutage(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T, r *rig, id, what string, status int, code *fault.Code) {
		t.Helper()
		link := r.url + roleapi.PathArtifactDownload + "?artifact_id=" + id
		// During an outage of S3, each request retries for twenty seconds, so both are sent at once.
		var requests sync.WaitGroup
		for _, more := range []string{"", "&" + roleapi.QueryRedirect + "=false"} {
			requests.Go(func() {
				got, b, h := r.roundTrip(http.MethodGet, link+more, map[string]string{roleapi.HeaderArtifactToken: r.ticket(id)})
				if got != status || !strings.Contains(string(b), `"`+code.Name+`"`) || h.Get("Location") != "" || h.Get("ETag") != "" {
					t.Errorf("%s%s: %d %s", what, more, got, b)
				}
			})
		}
		requests.Wait()
	}
	t.Run("dir", func(t *testing.T) {
		r := newRig(t, open(t, sqlite(t)), nil)
		out := r.mustBuild(r.image("app", "1"))
		dir := r.deps.Config.ArtifactStore.Dir
		if err := os.Rename(dir, dir+".away"); err != nil {
			t.Fatal(err)
		}
		check(t, r, out.ArtifactID, "unavailable", http.StatusServiceUnavailable, fault.StoreUnavailable)
		if err := os.Rename(dir+".away", dir); err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(out.Ext4Path); err != nil {
			t.Fatal(err)
		}
		check(t, r, out.ArtifactID, "gone", http.StatusNotFound, fault.ArtifactNotFound)
	})
	t.Run("s3", func(t *testing.T) {
		r, s, d := onS3(t, true)
		out := r.mustBuild(r.image("app", "1"))
		d.set(true)
		check(t, r, out.ArtifactID, "unavailable", http.StatusServiceUnavailable, fault.StoreUnavailable)
		d.set(false)
		if err := s.Remove(t.Context(), out.ObjectKey); err != nil {
			t.Fatal(err)
		}
		check(t, r, out.ArtifactID, "gone", http.StatusNotFound, fault.ArtifactNotFound)
		// Building the same image again restores the data.
		if again := r.mustBuild(r.image("app", "1")); again.Reused || again.Ext4SHA256 != out.Ext4SHA256 {
			t.Errorf("again: %+v", again)
		}
	})
}
