package upgrade

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestUpgradeOnS3(t *testing.T) {
	t.Parallel()
	upgradeOnS3(t, cluster.NewestRelease)
}

func TestUpgradeOlderReleaseOnS3(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	upgradeOnS3(t, fifth)
}

// upgradeOnS3 upgrades the kinds of data that 0.5.0 introduced. Most of them need an object store
// that is not on the host's own disk.
func upgradeOnS3(t *testing.T, version string) {
	b := newBucket(t)
	in := newInstallation(t, cluster.Options{Release: version, Env: b.Env()})
	in.Setenv("PADDOCK_ARTIFACT_LAYOUT=chunks")
	in.start()
	addBox(in, busybox(t))
	checkImages := b.addChunkedImages(in)
	checkEvicted := addEvicted(in) // It goes before the other pauses, because it evicts every paused sandbox.
	checkNames := addNames(in)
	checkProgram := addPythonProgram(in, pythonPrograms[version])
	checkTransfers := b.addDirectTransfers(in)

	in.upgrade()
	in.checkAdopted()
	in.checkFinalized(true)
	checkEvicted()
	checkNames()
	checkProgram()

	b.imageDownloads.Store(0)
	in.wipeHost()
	checkImages()
	checkTransfers()
}

// bucket is a real S3 server behind a proxy that counts the transfers of packs with presigned links.
// Only hosts use such links: the control roles sign their requests in a header.
type bucket struct {
	service.S3Config

	stateUploads, stateDownloads, imageDownloads atomic.Int64
}

func newBucket(t *testing.T) *bucket {
	b := &bucket{S3Config: service.S3(t)}
	server, err := url.Parse(b.Endpoint)
	check(t, err)
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(server)
			r.Out.Host = r.In.Host // The signature covers this header.
		},
		ModifyResponse: b.count,
	})
	t.Cleanup(proxy.Close)
	b.Endpoint = proxy.URL
	return b
}

func (b *bucket) count(response *http.Response) error {
	r := response.Request
	presignedPack := r.URL.Query().Has("X-Amz-Signature") && strings.Contains(r.URL.Path, "/packs/")
	if !presignedPack || response.StatusCode >= http.StatusMultipleChoices {
		return nil
	}
	switch {
	case !strings.Contains(r.URL.Path, "/saved-state/"):
		b.imageDownloads.Add(1)
	case r.Method == http.MethodPut:
		b.stateUploads.Add(1)
	default:
		b.stateDownloads.Add(1)
	}
	return nil
}

// wantDirect runs a step, and fails the test unless the step raises a count of direct transfers.
func wantDirect(in *installation, what string, count *atomic.Int64, step func()) {
	in.t.Helper()
	before := count.Load()
	step()
	if count.Load() == before {
		in.t.Errorf("%s: the host did not use the object store directly", what)
	}
}

// addDirectTransfers adds durable state that the host uploads by itself. Its check needs an empty host.
func (b *bucket) addDirectTransfers(in *installation) func() {
	var old durable
	wantDirect(in, "the release's uploads", &b.stateUploads, func() { old = addDurable(in, "direct") })

	return func() {
		wantDirect(in, "the downloads of the release's copies", &b.stateDownloads, func() { old.check(in) })
		wantDirect(in, "an upload on top of the release's copy", &b.stateUploads, func() { old.checkNewFormat(in, b.Dir) })
	}
}

// addChunkedImages adds two templates whose images have most of their chunks in common. Its check needs
// an empty host. It deletes the template that stored those chunks, and starts the other one.
func (b *bucket) addChunkedImages(in *installation) func() {
	program, err := os.ReadFile(service.Busybox(in.t))
	check(in.t, err)
	// The common file outweighs the guest, which each image contains and which differs between the versions.
	common := make([]byte, 24<<20)
	_, _ = rand.Read(common) // It never fails.
	registry := service.Registry(in.t)
	build := func(name string) (addedBytes int64) {
		before := sizeOfFiles(in.t, b.Dir, "/packs/")
		image := service.Image(in.t, registry, name+":1",
			service.File{Name: "bin/busybox", Body: string(program), Mode: 0o755},
			service.File{Name: "bin/sh", Link: "busybox"},
			service.File{Name: "common", Body: string(common)},
			service.File{Name: "own", Body: name})
		in.run("tpl", "create-from-image", "--image", image, "--alias", name, "--distribution", "on_demand",
			"--writable-layer-size", "32Mi", "--memory", "128Mi", "--cpu", "100m")
		return sizeOfFiles(in.t, b.Dir, "/packs/") - before
	}
	buildSibling := func(name string) {
		if added := build(name); added > int64(len(common)/2) {
			in.t.Errorf("image %s does not share the chunks of the earlier images: it added %d bytes", name, added)
		}
	}
	if added := build("elder"); added < int64(len(common)) {
		in.t.Fatalf("the release did not store its image in packs: they grew by %d bytes", added)
	}
	buildSibling("younger")

	return func() {
		buildSibling("today")
		in.run("tpl", "delete", "elder")
		for _, name := range []string{"younger", "today"} {
			id := in.run("sandbox", "create", name)
			in.want("the image's files", in.shell(id, "busybox cat /own; busybox sha256sum /common"), fmt.Sprintf("%s%x", name, sha256.Sum256(common)))
			in.run("sandbox", "delete", id)
		}
		if b.imageDownloads.Load() == 0 {
			in.t.Error("the empty host did not download the images' packs directly")
		}
	}
}
