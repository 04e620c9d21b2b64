package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/test/service"
)

const s3Latency = 30 * time.Millisecond

// bucket is a way to the S3 server that delays and counts requests.
type bucket struct {
	config.S3
	requests atomic.Int64
	// The bytes of saved state in requests and responses, by whether a host sent the request.
	direct, relayed atomic.Int64
}

// startS3 gives the roles a bucket. The second result has a count of its own.
func (r *rig) startS3() (ofRoles, other *bucket) {
	s3 := service.S3(r.tb)
	ofRoles = r.newBucket(s3)
	r.store = filepath.Join(s3.Dir, s3.Bucket, "saved-state")
	r.Setenv(append(s3.Env(), "CUBE_S3_ENDPOINT="+ofRoles.Endpoint)...)
	return ofRoles, r.newBucket(s3)
}

func (r *rig) newBucket(s3 service.S3Config) *bucket {
	b, proxy := &bucket{}, httputil.NewSingleHostReverseProxy(bench.Must(url.Parse(s3.Endpoint)))
	proxy.ModifyResponse = func(resp *http.Response) error {
		q, counter := resp.Request, &b.relayed
		if q.URL.Query().Has("X-Amz-Signature") {
			counter = &b.direct
		}
		// A master stores its runsc once for each version.
		if strings.Contains(q.URL.Path, "/saved-state/") && !strings.Contains(q.URL.Path, "/runtimes/") && q.Method != http.MethodHead {
			counter.Add(max(q.ContentLength, resp.ContentLength, 0))
		}
		return nil
	}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		b.requests.Add(1)
		time.Sleep(s3Latency)
		proxy.ServeHTTP(w, q)
	}))
	r.tb.Cleanup(front.Close)
	b.S3 = config.S3{Endpoint: front.URL, Bucket: s3.Bucket, AccessKey: config.Secret(s3.AccessKey), SecretKey: config.Secret(s3.SecretKey)}
	return b
}

// count returns the requests during a call, also those of background work.
func (b *bucket) count(do func()) float64 {
	before := b.requests.Load()
	do()
	return float64(b.requests.Load() - before)
}
