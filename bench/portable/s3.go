package main

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/test/service"
)

const (
	s3Address = "127.0.0.1:9000"
	s3Latency = 30 * time.Millisecond
)

// bucket is a way to the S3 server that delays and counts requests.
type bucket struct {
	config.S3
	requests atomic.Int64
}

// startS3 gives the roles a bucket. The second result has a count of its own.
func (r *rig) startS3() (ofRoles, other *bucket) {
	dir, secret := filepath.Join(r.dir, "s3"), id.New("")
	bench.Check(os.MkdirAll(filepath.Join(dir, "bench"), 0o700))
	server := exec.Command(bench.Must(service.Program("versitygw")), "--quiet", "--port", s3Address, "posix", dir)
	server.Env = []string{"ROOT_ACCESS_KEY=bench", "ROOT_SECRET_KEY=" + secret}
	bench.Check(server.Start())
	bench.Cleanup(func() error {
		err := server.Process.Kill()
		_ = server.Wait() // it was killed
		return err
	})
	r.await("the S3 server", func() bool {
		conn, err := net.Dial("tcp", s3Address)
		return err == nil && conn.Close() == nil
	})
	ofRoles = newBucket(secret)
	r.store = "s3/bench/saved-state"
	r.env = append(r.env, "CUBE_ARTIFACT_STORE_BACKEND=s3", "CUBE_S3_ENDPOINT="+ofRoles.Endpoint, "CUBE_S3_BUCKET=bench",
		"CUBE_S3_ACCESS_KEY=bench", "CUBE_S3_SECRET_KEY="+secret, "CUBE_S3_PRESIGN=false")
	return ofRoles, newBucket(secret)
}

func newBucket(secret string) *bucket {
	b, proxy := &bucket{}, httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s3Address})
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		b.requests.Add(1)
		time.Sleep(s3Latency)
		proxy.ServeHTTP(w, q)
	}))
	bench.Cleanup(func() error { front.Close(); return nil })
	b.S3 = config.S3{Endpoint: front.URL, Bucket: "bench", AccessKey: "bench", SecretKey: config.Secret(secret)}
	return b
}

// count returns the requests during a call, also those of background work.
func (b *bucket) count(do func()) float64 {
	before := b.requests.Load()
	do()
	return float64(b.requests.Load() - before)
}
