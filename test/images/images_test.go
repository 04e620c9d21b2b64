package images

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
)

// world is a cluster with the template "app", which was uploaded from layout.
type world struct {
	*cluster.Cluster
	layout  string
	archive string // the same image, as docker save writes it
	tree    []string
}

func TestLocalImages(t *testing.T) {
	w := world{Cluster: cluster.Start(t, cluster.Options{Env: []string{"PADDOCK_TEMPLATE_MAX_UPLOAD_MIB=8", "PADDOCK_HEAL_REBUILD=false"}}), layout: newLayout(t), archive: filepath.Join(t.TempDir(), "app.tar")}
	w.tree = unpacked(t, w.layout+":latest")
	tool(t, "skopeo", "copy", "oci:"+w.layout+":latest", "docker-archive:"+w.archive+":app:1")
	w.create(t, nil, "uploading 4 of 4 blobs", "oci:"+w.layout, "--alias", "app", "--env", "MODE=template", "--arg", "900", "--expose-port", "8080")
	for _, test := range []struct {
		name string
		run  func(world, *testing.T)
	}{
		{"a sandbox runs it", world.runs},
		{"only missing blobs are sent", world.incremental},
		{"archives", world.archives},
		{"bad images", world.badImages},
		{"export", world.export},
		{"bad exports", world.badExports},
		{"tenants", world.tenants},
		{"redo", world.redo},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := w
			w.Cluster = w.For(t)
			test.run(w, t)
		})
	}
}

func (w world) try(stdin []byte, image string, flags ...string) cluster.Result {
	cmd := w.Command(append([]string{"tpl", "create-from-image", "--image", image}, flags...)...)
	cmd.Stdin = bytes.NewReader(stdin)
	return w.Exec(cmd)
}

// create builds a template, and checks what the command says about the upload.
func (w world) create(t *testing.T, stdin []byte, says, image string, flags ...string) {
	t.Helper()
	if r := w.try(stdin, image, flags...); r.Code != 0 || !strings.Contains(r.Stderr, says) {
		t.Fatalf("want %q: %+v", says, r)
	}
}

func wantFailure(t *testing.T, r cluster.Result, words ...string) {
	t.Helper()
	for _, word := range words {
		if r.Code == 0 || !strings.Contains(r.Stdout+r.Stderr, word) {
			t.Errorf("want a failure with %q: %+v", word, r)
		}
	}
}

func (w world) runs(t *testing.T) {
	created, err := w.Master.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "app"})
	check(t, err)
	defer w.Must("sandbox", "delete", created.Sandbox.SandboxID)
	if got := w.Must("sandbox", "exec", created.Sandbox.SandboxID, "--", "cat", "note"); got != "hello" {
		t.Errorf("the file has %q", got)
	}
}

func (w world) incremental(t *testing.T) {
	w.create(t, nil, "the server has all 4 blobs", "oci:"+w.layout+":latest")
	next := filepath.Join(t.TempDir(), "next") + ":2"
	tool(t, "skopeo", "copy", "oci:"+w.layout+":latest", "oci:"+next)
	addLayer(t, next, file("more", 0o644, "more"))
	w.create(t, nil, "uploading 3 of 5 blobs", "oci:"+next) // the layer, the config and the manifest
}

func (w world) archives(t *testing.T) {
	plain, err := os.ReadFile(w.archive)
	check(t, err)
	var packed bytes.Buffer
	out, _ := gzip.NewWriterLevel(&packed, gzip.NoCompression)
	_, _ = out.Write(plain)
	check(t, out.Close())
	check(t, os.WriteFile(w.archive+".gz", packed.Bytes(), 0o600))

	w.create(t, nil, "uploading", "docker-archive:"+w.archive+":app:1", "--alias", "saved")
	sameTree(t, unpacked(t, w.exportLayout(t, "saved")), w.tree)
	const known = "the server has all 4 blobs"
	w.create(t, plain, known, "-")
	w.create(t, packed.Bytes(), known, "docker-archive:-:app:1")
	w.create(t, plain, known, "docker-archive:/dev/stdin")
	w.create(t, nil, known, "docker-archive:"+w.archive+".gz")
}

func (w world) badImages(t *testing.T) {
	before, err := w.Master.UploadLimits(t.Context())
	check(t, err)
	plain, err := os.ReadFile(w.archive)
	check(t, err)
	variant := func(change func(image string)) string {
		layout := filepath.Join(t.TempDir(), "variant")
		tool(t, "skopeo", "copy", "oci:"+w.layout+":latest", "oci:"+layout+":latest")
		change(layout + ":latest")
		return layout
	}
	saved := func(layout string) []byte {
		tool(t, "skopeo", "copy", "oci:"+layout+":latest", "docker-archive:"+layout+".tar")
		data, err := os.ReadFile(layout + ".tar")
		check(t, err)
		return data
	}
	foreign := variant(func(image string) { tool(t, "umoci", "config", "--image", image, "--architecture", "s390x") })
	large := saved(variant(func(image string) { addLayer(t, image, file("large", 0o644, strings.Repeat("x", 9<<20))) }))
	damaged := bytes.Replace(saved(variant(func(image string) { addLayer(t, image, file("new", 0o644, "as it was saved")) })), []byte("as it was saved"), []byte("as it is by now"), 1)
	for _, c := range []struct {
		stdin       []byte
		image, want string
	}{
		{nil, "-", "standard input is empty"},
		{[]byte("Error: No such image\n"), "-", "not a tar archive"},
		{[]byte("\x1f\x8b\x00"), "-", "image_invalid"},
		{plain[:len(plain)/2], "-", "image_invalid"},
		{large, "-", "upload_too_large"},
		{damaged, "-", "layer_digest"},
		{nil, "docker-archive:" + w.archive + ":other:1", "image_not_found"},
		{nil, "docker-archive:absent.tar", "image_not_found"},
		{nil, "docker-archive:" + w.layout, "image_ref_invalid"},
		{nil, "docker-archive:" + w.layout + "/index.json", "image_invalid"},
		{nil, "docker-archive:", "image_ref_invalid"},
		{nil, "oci:" + t.TempDir(), "image_invalid"},
		{nil, "oci:" + w.archive, "image_ref_invalid"},
		{nil, "oci:" + foreign, "image_platform"},
		{nil, "upload://app", "image_ref_invalid"},
		{nil, "upload://app@sha256:" + strings.Repeat("0", 64), "upload_not_found"},
	} {
		wantFailure(t, w.try(c.stdin, c.image), c.want)
	}
	wantFailure(t, w.try(plain, "-", "--registry-username", "u", "--registry-password-stdin"), "needs no registry credentials")
	if after, err := w.Master.UploadLimits(t.Context()); err != nil || after != before {
		t.Errorf("the uploads changed from %+v to %+v, %v", before, after, err)
	}
}

// exportLayout returns the exported image as DIR:TAG.
func (w world) exportLayout(t *testing.T, template string) string {
	image := filepath.Join(t.TempDir(), "exported") + ":v1"
	w.Must("tpl", "export", template, "oci:"+image)
	return image
}

func (w world) export(t *testing.T) {
	image := w.exportLayout(t, "app")
	sameTree(t, unpacked(t, image), w.tree)
	var config v1.ConfigFile
	check(t, json.Unmarshal([]byte(tool(t, "skopeo", "inspect", "--config", "oci:"+image)), &config))
	want := v1.Config{
		Entrypoint: []string{"/bin/sleep"}, Cmd: []string{"900"}, Env: []string{"PATH=/bin", "MODE=template"}, WorkingDir: "/srv", User: "1000:1000",
		ExposedPorts: map[string]struct{}{"8080/tcp": {}},
	}
	if !reflect.DeepEqual(config.Config, want) {
		t.Errorf("the configuration is %+v, want %+v", config.Config, want)
	}

	archive := filepath.Join(t.TempDir(), "exported.tar")
	w.Must("tpl", "export", "app", "docker-archive:"+archive)
	for _, ref := range []string{"docker-archive:" + archive + ":app:latest", "oci-archive:" + archive + ":latest"} {
		tool(t, "skopeo", "copy", ref, "dir:"+t.TempDir()) // verifies every blob
	}
	piped := []byte(w.Must("tpl", "export", "app", "-"))
	if saved, err := os.ReadFile(archive); err != nil || !bytes.Equal(saved, piped) {
		t.Errorf("two exports differ: %v", err)
	}

	w.create(t, piped, "uploading", "-", "--alias", "imported")
	var again v1.ConfigFile
	check(t, json.Unmarshal([]byte(tool(t, "skopeo", "inspect", "--config", "oci:"+w.exportLayout(t, "imported"))), &again))
	want.ExposedPorts = nil // only --expose-port sets those of a template
	if !reflect.DeepEqual(again.RootFS, config.RootFS) || !reflect.DeepEqual(again.Config, want) {
		t.Errorf("after an import, the export has %+v instead of %+v", again, config)
	}
}

func (w world) badExports(t *testing.T) {
	dir := t.TempDir()
	for _, c := range [][3]string{
		{"absent", "oci:" + dir + "/a", "template_not_found"},
		{"app", dir + "/a.tar", "must be oci:DIR"},
		{"app", "oci:" + dir + "/no/a", "no such file"},
		{"app", "docker-archive:" + w.archive, "already_exists"},
		{"app", "oci:" + w.layout, "already_exists"},
		{"app", "docker-archive:" + dir + "/a:Upper", "image_ref_invalid"},
	} {
		wantFailure(t, w.Try("tpl", "export", c[0], c[1]), c[2])
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func (w world) tenants(t *testing.T) {
	w.Must("tenant", "create", "acme")
	key := "--api-key=" + strings.TrimSpace(w.Must("key", "create", "--tenant", "acme"))
	app, err := w.Master.GetTemplate(t.Context(), "app")
	check(t, err)
	wantFailure(t, w.try(nil, app.ImageInfo, key), "upload_not_found")
	wantFailure(t, w.Try("tpl", "export", "app", "-", key), "template_not_found")
	w.Must("tpl", "share", "app")
	wantFailure(t, w.Try("tpl", "export", "app", "-", key), "permission_denied")
	w.create(t, nil, "uploading 4 of 4 blobs", "oci:"+w.layout, "--alias", "own", key)
	w.Must("tpl", "export", "own", "-", key)
}

func (w world) removeFromStore(t *testing.T, pattern string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(w.DataDir, "artifacts", pattern))
	if err != nil || len(files) == 0 {
		t.Fatalf("no %s in the store: %v", pattern, err)
	}
	for _, f := range files {
		check(t, os.Remove(f))
	}
}

func (w world) redo(t *testing.T) {
	w.removeFromStore(t, "*.ext4.manifest")
	w.Must("tpl", "redo", "app")
	sameTree(t, unpacked(t, w.exportLayout(t, "app")), w.tree)

	w.removeFromStore(t, "upload-*")
	w.removeFromStore(t, "*.ext4.manifest")
	const remedy = "repeat the `paddock tpl build` or `paddock tpl create-from-image` command"
	wantFailure(t, w.Try("tpl", "redo", "app"), "upload_not_found", remedy) // in the job
	wantFailure(t, w.Try("tpl", "redo", "app", "--dry-run"), "must be rebuilt", remedy)

	w.create(t, nil, "uploading 4 of 4 blobs", "oci:"+w.layout)
	w.Must("tpl", "redo", "app")
	sameTree(t, unpacked(t, w.exportLayout(t, "app")), w.tree)
}
