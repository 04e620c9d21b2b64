// Package rig starts a cluster that can run the Compose tasks of evaluations, for tests and benchmarks.
package rig

import (
	"compress/gzip"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
)

// The registry of the tasks' images, and their variable. Outside /v2, the registry answers "outside".
const (
	Registry = service.OutsideAddress + ":80" // without a port, BuildKit tries only HTTPS
	Password = "password-of-the-registry"
	Path     = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
)

// Login returns the registry's login as Docker saves it.
func Login() string { return base64.StdEncoding.EncodeToString([]byte("tester:" + Password)) }

// Start runs a cluster with the starter docker, and a registry with an image of each tar file. It returns the
// variables with which the Python SDK finds the cluster and the registry's login.
func Start(tb testing.TB, images map[string]string, settings ...string) (c *cluster.Cluster, env []string) {
	return StartIn(tb, "", images, settings...)
}

// StartIn is Start with the cluster's directory, unless that is empty.
func StartIn(tb testing.TB, clusterDir string, images map[string]string, settings ...string) (c *cluster.Cluster, env []string) {
	c = cluster.Start(tb, cluster.Options{Defaults: true, Dir: clusterDir, Env: append([]string{
		"DEBIAN_MIRROR=" + service.DebianMirror(tb), "DEBIAN_SECURITY_MIRROR=none", "PADDOCK_INSECURE_REGISTRIES=" + Registry,
		"PADDOCK_RUNSC_CAPABILITIES_ALLOWED=CAP_NET_ADMIN,CAP_NET_RAW,CAP_SYS_ADMIN",
	}, settings...)})
	registry, mux := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.Registry}), http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "outside") })
	mux.HandleFunc("/v2/", func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password == Password {
			registry.ServeHTTP(w, r)
			return
		}
		w.Header().Set("WWW-Authenticate", `Basic realm="registry"`)
		w.WriteHeader(http.StatusUnauthorized)
	})
	service.ServeOutside(tb, mux)
	for name, root := range images {
		c.Check(ociimage.Push(tb.Context(), c.Registry+"/"+name, ociimage.File(root), gzip.NoCompression, v1.Config{Env: []string{Path}}))
	}

	dir := tb.TempDir()
	for name, text := range map[string]string{
		"config.json": fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, Registry, Login()),
		"daemon.json": fmt.Sprintf(`{"insecure-registries": [%q]}`, Registry),
		"Dockerfile":  "FROM template://docker\nCOPY daemon.json /etc/docker/\n",
	} {
		c.Check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	c.MustSlowly(dir, "tpl", "starter", "docker")
	c.MustSlowly(dir, "tpl", "build", "--alias", "docker", ".")
	return c, []string{"PADDOCK_DATA_DIR=" + c.DataDir, "DOCKER_CONFIG=" + dir}
}
