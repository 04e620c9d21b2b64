package templatecenter_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
	"github.com/paddock-dev/paddock/test/service"
)

// S3 accepts a HEAD of an archived object, and refuses a GET.
func TestDownloadOfAnArchivedImageGivesTheReason(t *testing.T) {
	s3 := service.S3(t)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: strings.TrimPrefix(s3.Endpoint, "http://")})
	var archived atomic.Bool
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !archived.Load() || r.Method != http.MethodGet || !strings.HasSuffix(r.URL.Path, ".ext4") {
			proxy.ServeHTTP(w, r)
			return
		}
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<Error><Code>InvalidObjectState</Code><Message>archived</Message></Error>")
	}))
	t.Cleanup(front.Close)
	r := newRig(t, open(t, sqlite(t)), func(d *templatecenter.Deps) {
		wholeImages(d)
		d.Config.ArtifactStore.Backend = "s3"
		d.Config.ArtifactStore.S3 = config.S3{Endpoint: front.URL, Bucket: s3.Bucket, AccessKey: config.Secret(s3.AccessKey), SecretKey: config.Secret(s3.SecretKey)}
	})
	out := r.mustBuild(r.image("app", "1"))
	archived.Store(true)
	for _, header := range []map[string]string{nil, {"Range": "bytes=5-9"}} {
		status, body, _ := r.download(http.MethodGet, out.ArtifactID, r.ticket(out.ArtifactID), header)
		if status != http.StatusServiceUnavailable || !strings.Contains(string(body), "InvalidObjectState") {
			t.Errorf("%v: %d %.300s", header, status, body)
		}
	}
}
