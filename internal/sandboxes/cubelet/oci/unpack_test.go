package oci

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

func TestUnpackRejectsBadLayers(t *testing.T) {
	outside := t.TempDir()
	file := filepath.Join(outside, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	sparse := func(size string) tar.Header {
		return tar.Header{Name: "s", Size: 512, PAXRecords: map[string]string{"PADDOCK.sparse": size}}
	}
	for name, c := range map[string]struct {
		entry tar.Header
		body  string
		valid bool
	}{
		"a hole":                   {sparse("9"), "1\n9\n0\n", true},
		"a negative size":          {entry: sparse("-1"), body: "0\n"},
		"an extent past the end":   {entry: sparse("9"), body: "1\n10\n0\n"},
		"an extent without data":   {entry: sparse("9"), body: "1\n0\n5\n"},
		"a short map":              {entry: sparse("9"), body: "2\n0\n0\n"},
		"a file below a link":      {entry: tar.Header{Name: "to-dir/new"}},
		"a file over a link":       {entry: tar.Header{Name: "to-file"}},
		"a directory over a link":  {entry: tar.Header{Name: "to-dir", Typeflag: tar.TypeDir}},
		"a hard link below a link": {entry: tar.Header{Name: "x", Typeflag: tar.TypeLink, Linkname: "to-dir/file"}},
		"a whiteout of the parent": {entry: tar.Header{Name: ".wh..."}},
	} {
		var archive bytes.Buffer
		var err error
		w := tar.NewWriter(&archive)
		for _, h := range []tar.Header{{Name: "to-dir", Typeflag: tar.TypeSymlink, Linkname: outside}, {Name: "to-file", Typeflag: tar.TypeSymlink, Linkname: file}, c.entry} {
			h.Uid, h.Gid = os.Getuid(), os.Getgid()
			err = errors.Join(err, w.WriteHeader(&h))
		}
		_, bodyErr := w.Write(append([]byte(c.body), make([]byte, int(c.entry.Size)-len(c.body))...))
		s := runtime.Sandbox{RootFS: t.TempDir(), Layer: filepath.Join(t.TempDir(), "layer")}
		if err := errors.Join(err, bodyErr, w.Close(), os.WriteFile(s.Layer, archive.Bytes(), 0o600)); err != nil {
			t.Fatal(err)
		}
		if err := layer.Unpack(t.Context(), t.TempDir(), s); (err == nil) != c.valid {
			t.Errorf("%s: %v", name, err)
		}
	}
}
