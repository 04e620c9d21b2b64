package server

import (
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/clitest"
	"github.com/paddock-dev/paddock/internal/platform/clientfile"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// stallingProxy proxies a registry, and withholds the second half of each blob over
// 1 MiB until the test ends.
func stallingProxy(t *testing.T, registry string) string {
	t.Helper()
	ended := make(chan struct{})
	proxy := &httputil.ReverseProxy{
		Rewrite:       func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: registry}) },
		FlushInterval: -1, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0),
		ModifyResponse: func(r *http.Response) error {
			if r.Request.Method == http.MethodGet && r.ContentLength > 1<<20 {
				r.Body = &stalledBody{ReadCloser: r.Body, left: r.ContentLength / 2, until: ended}
			}
			return nil
		},
	}
	s := httptest.NewServer(proxy)
	t.Cleanup(s.Close)
	t.Cleanup(func() { close(ended) })
	return strings.TrimPrefix(s.URL, "http://")
}

type stalledBody struct {
	io.ReadCloser
	left  int64
	until <-chan struct{}
}

func (h *stalledBody) Read(b []byte) (int, error) {
	if h.left == 0 {
		<-h.until
		return 0, io.ErrUnexpectedEOF
	}
	n, err := h.ReadCloser.Read(b[:min(int64(len(b)), h.left)])
	h.left -= int64(n)
	return n, err
}

// In one process without Redis, the master reads build progress from the shared cache.
// The test drops the template center's reports to prove it.
func TestRolesOfOneProcessShareProgress(t *testing.T) {
	nowhere := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("{}")) }))
	t.Cleanup(nowhere.Close)
	body := make([]byte, 4<<20)
	_, err := rand.Read(body)
	clitest.Must(t, err)
	registry := service.Registry(t)
	image := service.Image(t, registry, "large:1", service.File{Name: "large", Body: string(body)})
	image = strings.Replace(image, registry, stallingProxy(t, registry), 1)

	cfg := config.Default()
	dir := t.TempDir()
	cfg.Database.DSN = config.Secret("sqlite:" + filepath.Join(dir, "p.db"))
	cfg.Master.Listen, cfg.TemplateCenter.Listen = service.FreeAddr(t), service.FreeAddr(t)
	cfg.Master.Addr, cfg.Master.TemplateCenterAddr = nowhere.URL, "http://"+cfg.TemplateCenter.Listen
	cfg.Auth.APIKey, cfg.Auth.CallbackToken, cfg.Auth.HostToken = "key", "token", "token"
	cfg.TemplateCenter.WorkDir, cfg.TemplateCenter.CacheDir, cfg.ArtifactStore.Dir = filepath.Join(dir, "work"), filepath.Join(dir, "layers"), filepath.Join(dir, "artifacts")
	cfg.TemplateCenter.GuestBinary = filepath.Join(dir, "guest")
	clitest.Must(t, os.WriteFile(cfg.TemplateCenter.GuestBinary, []byte("guest"), 0o600))
	p := &process{cfg: cfg, log: slog.New(slog.DiscardHandler), metrics: telemetry.NewRegistry()}
	clitest.Must(t, p.open(t.Context(), []string{"master", "templatecenter"}))
	t.Cleanup(func() { clitest.Must(t, p.db.Close()) })
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- serve.Group(ctx, p.log, p.parts...) }()
	t.Cleanup(func() { cancel(); clitest.Must(t, <-ended) })

	api := client.New("http://"+cfg.Master.Listen, "key")
	job, err := api.CreateTemplateFromImage(t.Context(), client.FromImageRequest{SourceImageRef: image})
	clitest.Must(t, err)
	testkit.Eventually(t, "half of the pull is shown", func() bool {
		j, err := api.GetJob(t.Context(), job.JobID)
		clitest.Must(t, err)
		return j.PullDoneBytes > 0 && j.PullDoneBytes < j.PullTotalBytes
	})
}

func TestProxyAddressIsSavedBeforeAnyRoleServes(t *testing.T) {
	p := &process{cfg: config.Default(), log: slog.New(slog.DiscardHandler), metrics: telemetry.NewRegistry()}
	p.cfg.DataDir, p.cfg.Proxy.Listen, p.cfg.Proxy.Domain = t.TempDir(), "127.0.0.1:0", "new.test"
	clitest.Must(t, clientfile.Proxy.Write(p.cfg.DataDir, clientfile.Settings{Domain: "old.test"}))
	clitest.Must(t, p.open(t.Context(), []string{"proxy"}))
	if saved, err := clientfile.Proxy.Read(p.cfg.DataDir); err != nil || !strings.HasPrefix(saved.Domain, "new.test:") {
		t.Errorf("saved %+v (%v)", saved, err)
	}
}
