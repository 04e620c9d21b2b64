package main

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/test/service"
)

// TestOneStopMayComeAsSeveralSignals: timeout(1) tells the program and its
// process group, and a terminal's Ctrl-C may come with a SIGTERM. That is one
// wish to stop, and it must not cut off the tidying.
func TestOneStopMayComeAsSeveralSignals(t *testing.T) {
	registry := service.Registry(t)
	image := service.Image(t, registry, "app:1", service.File{Name: "file", Body: "text"})
	asked, release := make(chan struct{}, 10), make(chan struct{})
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: registry})
	stalling := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/blobs/") {
			asked <- struct{}{}
			<-release
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	defer stalling.Close()
	defer close(release)
	host := stalling.Listener.Addr().String()
	dir := t.TempDir()
	c := exec.CommandContext(t.Context(), "paddock", "image", "build", "--image", strings.Replace(image, registry, host, 1), "--insecure-registry", host, "--out", filepath.Join(dir, "app.ext4"))
	var talk bytes.Buffer
	c.Stderr = &talk
	check(t, c.Start())
	<-asked
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = c.Wait() // how it ended is in its state
	}()
	for going := true; going; {
		select {
		case <-ended:
			going = false
		default:
			_ = c.Process.Signal(syscall.SIGTERM) // it may have ended just now
		}
	}
	left, err := os.ReadDir(dir)
	check(t, err)
	if got := c.ProcessState.ExitCode(); got != 130 || len(left) > 0 {
		t.Errorf("%v, left behind %v: %s", c.ProcessState, left, talk.String())
	}
}
