package kube

import (
	"archive/tar"
	"compress/gzip"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/paddock-dev/paddock/test/deploy/render"
	"github.com/paddock-dev/paddock/test/service"
)

// pushTestImages pushes the image of sandboxes, and the one that holds a pod's namespaces.
func (c *cluster) pushTestImages() {
	service.BusyboxImage(c.t, c.registry, "sleep", "cat", "uname", "httpd", "pidof", "sort", "head")
	busybox, err := os.ReadFile(service.Busybox(c.t))
	must(c.t, err)
	service.Image(c.t, c.registry, "pause",
		service.File{Name: "bin/busybox", Body: string(busybox), Mode: 0o755},
		service.File{Name: "bin/sh", Body: "#!/bin/busybox ash\nexec /bin/busybox sleep 2147483647\n", Mode: 0o755})
}

// pushServerImage pushes Debian's MariaDB and Redis under the names of the chart's bundled images.
func (c *cluster) pushServerImage(references ...string) {
	path, err := exec.CommandContext(c.t.Context(), render.Source("scripts", "image.sh"), "mariadb-server,redis-server").Output() // setup.sh has built it
	must(c.t, err)
	layer, err := tarball.LayerFromFile(strings.TrimSpace(string(path)), tarball.WithCompressionLevel(gzip.NoCompression))
	must(c.t, err)
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{Env: []string{"PATH=/usr/sbin:/usr/bin"}},
	})
	must(c.t, err)
	image, err = mutate.AppendLayers(image, layer)
	must(c.t, err)
	for _, reference := range references {
		ref, err := name.ParseReference(c.registry+"/"+reference, name.Insecure)
		must(c.t, err)
		must(c.t, remote.Write(ref, image))
	}
}

func (c *cluster) imageArchive(dist string) string {
	archives, err := filepath.Glob(filepath.Join(dist, "paddock-*-image-"+runtime.GOARCH+".tar"))
	if err != nil || len(archives) != 1 {
		c.t.Fatalf("%s must have one image archive, but has %q: run make package", dist, archives)
	}
	return archives[0]
}

// installCLI copies the paddock command out of the packaged image.
func (c *cluster) installCLI(dist string) {
	image, err := tarball.ImageFromPath(c.imageArchive(dist), nil)
	must(c.t, err)
	files := mutate.Extract(image)
	defer files.Close()
	for r := tar.NewReader(files); ; {
		h, err := r.Next()
		must(c.t, err)
		if h.Name == "usr/lib/paddock/paddock" {
			program, err := io.ReadAll(r)
			must(c.t, err)
			c.write("/root/bin/paddock", string(program))
			return
		}
	}
}
