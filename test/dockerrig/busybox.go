package dockerrig

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// PushBusybox pushes an image with all of BusyBox's programs, the user ann, and a directory /work that anyone may write to.
func PushBusybox(tb testing.TB, reference string, config v1.Config) {
	tb.Helper()
	program, err := os.ReadFile(service.Busybox(tb))
	testkit.Must(tb, err)
	applets, err := exec.CommandContext(tb.Context(), service.Busybox(tb), "--list").Output()
	testkit.Must(tb, err)

	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	add := func(h tar.Header, body string) {
		h.Size = int64(len(body))
		testkit.Must(tb, w.WriteHeader(&h))
		_, err := io.WriteString(w, body)
		testkit.Must(tb, err)
	}
	for _, dir := range []tar.Header{
		{Name: "bin/", Mode: 0o755},
		{Name: "etc/", Mode: 0o755},
		{Name: "root/", Mode: 0o700},
		{Name: "home/", Mode: 0o755},
		{Name: "home/ann/", Mode: 0o755, Uid: 1000, Gid: 1000},
		{Name: "tmp/", Mode: 0o1777},
		{Name: "work/", Mode: 0o777},
	} {
		add(dir, "")
	}
	add(tar.Header{Name: "etc/passwd", Mode: 0o644}, "root:x:0:0::/root:/bin/sh\nann:x:1000:1000::/home/ann:/bin/sh\n")
	add(tar.Header{Name: "etc/group", Mode: 0o644}, "root:x:0:\nann:x:1000:\nstaff:x:50:ann\n")
	add(tar.Header{Name: "bin/busybox", Mode: 0o755}, string(program))
	for name := range strings.FieldsSeq(string(applets)) {
		if name != "busybox" {
			add(tar.Header{Name: "bin/" + name, Typeflag: tar.TypeSymlink, Linkname: "busybox", Mode: 0o777}, "")
		}
	}
	testkit.Must(tb, w.Close())
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(layer.Bytes())), nil }
	testkit.Must(tb, ociimage.Push(tb.Context(), reference, open, gzip.BestSpeed, config))
}
