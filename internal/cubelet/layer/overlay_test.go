package layer_test

import (
	"archive/tar"
	"bytes"
	"errors"
	"testing"

	"github.com/paddock-dev/paddock/internal/cubelet/layer"
)

// The oci driver unpacks a layer as root, into the upper directory of an overlay
// of the host's kernel, which trusts these attributes.
func TestOverlayAttributesStayOutOfALayer(t *testing.T) {
	const redirect, note = "SCHILY.xattr.trusted.overlay.redirect", "SCHILY.xattr.user.note"
	var in, out bytes.Buffer
	w := tar.NewWriter(&in)
	h := &tar.Header{Typeflag: tar.TypeDir, Name: "d/", PAXRecords: map[string]string{redirect: "/etc", note: "kept"}}
	if err := errors.Join(w.WriteHeader(h), w.Close(), layer.FromOverlay(t.Context(), &in, &out, 1<<20)); err != nil {
		t.Fatal(err)
	}
	if h, err := tar.NewReader(&out).Next(); err != nil || h.PAXRecords[redirect] != "" || h.PAXRecords[note] != "kept" {
		t.Errorf("%+v, %v", h, err)
	}
}
