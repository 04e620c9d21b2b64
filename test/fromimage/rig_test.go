// Package fromimage tests creates from images on real clusters.
package fromimage

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
)

const password = "correct-horse-battery"

// rig is a cluster whose registry has a second address, which needs a password and can delay layers.
type rig struct {
	*cluster.Cluster
	t       *testing.T
	private string
	hold    atomic.Bool  // downloads of layers wait for release
	held    atomic.Int32 // the downloads that did
	release func()
}

func start(t *testing.T, o cluster.Options) *rig {
	if o.Database == "" {
		o.Env = append(o.Env, "PADDOCK_DATABASE_DSN=sqlite:"+filepath.Join(t.TempDir(), "paddock.db"))
	}
	o.Env = append(o.Env, "PADDOCK_TENANT_REGISTRIES=127.0.0.1:*")
	released := make(chan struct{})
	r := &rig{Cluster: cluster.Start(t, o), t: t, release: sync.OnceFunc(func() { close(released) })}
	registry := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: r.Registry})
	registry.ModifyResponse = func(resp *http.Response) error {
		if resp.ContentLength > 64<<10 && r.hold.Load() {
			r.held.Add(1)
			<-released
		}
		return nil
	}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if _, given, _ := req.BasicAuth(); given != password {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		registry.ServeHTTP(w, req)
	}))
	t.Cleanup(front.Close)
	t.Cleanup(r.release)
	r.private = front.Listener.Addr().String()
	return r
}

// push stores an image with a file /version. Its CMD is a shell, which exits at once.
func (r *rig) push(name, version string) (image string) {
	program, err := os.ReadFile(service.Busybox(r.t))
	r.Check(err)
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	for path, body := range map[string][]byte{"bin/sh": program, "version": []byte(version + "\n")} {
		r.Check(w.WriteHeader(&tar.Header{Name: path, Mode: 0o755, Size: int64(len(body))}))
		_, err := w.Write(body)
		r.Check(err)
	}
	r.Check(w.Close())
	image = r.Registry + "/" + name
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(layer.Bytes())), nil }
	r.Check(ociimage.Push(r.t.Context(), image, open, gzip.NoCompression, v1.Config{Env: []string{"PATH=/bin"}, Cmd: []string{"sh"}}))
	return image
}

func request(image string) client.SandboxCreateRequest {
	return client.SandboxCreateRequest{Image: image, Wait: 900, WritableLayerSize: "32Mi", Containers: []client.Container{{Resources: &client.ResourceSpec{Mem: "128Mi"}}}}
}

func (r *rig) privateRequest(name string) client.SandboxCreateRequest {
	req := request(r.private + "/" + name)
	req.RegistryUsername, req.RegistryPassword = "ann", password
	return req
}

func (r *rig) create(api *client.Client, req client.SandboxCreateRequest) *client.Sandbox {
	r.t.Helper()
	created, err := api.CreateSandbox(r.t.Context(), req)
	r.Check(err)
	return created.Sandbox
}

func (r *rig) refused(api *client.Client, req client.SandboxCreateRequest, want *fault.Code) {
	r.t.Helper()
	if _, err := api.CreateSandbox(r.t.Context(), req); !errors.Is(err, want) || strings.Contains(err.Error(), password) {
		r.t.Errorf("create from %q: got %v, want %s", req.Image, err, want.Name)
	}
}

// finish checks a sandbox's /version and deletes it.
func (r *rig) finish(id, version string) error {
	var out strings.Builder
	_, err := r.Master.Exec(r.t.Context(), client.ExecRequest{SandboxID: id, Command: []string{"sh", "-c", "read v </version; echo $v"}}, &out, io.Discard)
	if err == nil && out.String() != version+"\n" {
		err = fmt.Errorf("sandbox %s has version %q, want %s", id, out.String(), version)
	}
	return cmp.Or(err, r.Master.DeleteSandbox(r.t.Context(), id))
}

// run creates a sandbox and finishes it. Any goroutine may call it.
func (r *rig) run(api *client.Client, req client.SandboxCreateRequest, version string) {
	created, err := api.CreateSandbox(r.t.Context(), req)
	if err == nil {
		err = r.finish(created.SandboxID, version)
	}
	if err != nil {
		r.t.Errorf("%s: %v", req.Image, err)
	}
}

func (r *rig) templates(status string) []client.Template {
	list, err := r.Master.ListTemplates(r.t.Context(), client.TemplateQuery{Status: status})
	r.Check(err)
	return list
}

func (r *rig) tenant(name string) *client.Client {
	_, err := r.Master.CreateTenant(r.t.Context(), client.TenantCreateRequest{Name: name})
	r.Check(err)
	return r.Master.With(client.WithTenant(name))
}

// age moves the last use of every image into the past.
func (r *rig) age(hours int64) {
	db, err := store.Open(r.t.Context(), store.Options{DSN: r.Getenv("PADDOCK_DATABASE_DSN")})
	r.Check(err)
	defer db.Close()
	r.Check(db.Update(r.t.Context(), func(tx *store.Tx) error {
		_, err := tx.Exec(r.t.Context(), `UPDATE image_template SET used_us = used_us - ?`, hours*3600e6)
		return err
	}))
}
