package starter

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestWheelFromAPrivateIndex(t *testing.T) {
	var packed, written bytes.Buffer
	archive := zip.NewWriter(&packed)
	if err := errors.Join(archive.AddFS(fstest.MapFS{"a.py": {}, "data/kernels/java/k.jar": {Data: []byte("jar")}}), archive.Close()); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch _, password, _ := r.BasicAuth(); password + r.URL.RequestURI() {
		case "hidden/simple/k/":
			http.Redirect(w, r, "/moved/simple/k/", http.StatusFound)
		case "hidden/moved/simple/k/":
			fmt.Fprint(w, `<a href="k-0-py3-none-any.whl">0</a><a href='../../k-1-py3-none-any.whl?a&amp;b#sha256=0'>1</a>`)
		case "hidden/moved/k-1-py3-none-any.whl?a&b":
			fmt.Fprint(w, &packed)
		default:
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	index := &url.URL{Scheme: "http", User: url.UserPassword("me", "hidden"), Host: server.Listener.Addr().String(), Path: "/simple"}
	digest := fmt.Sprintf("%x", sha256.Sum256(packed.Bytes()))

	for wheel, want := range map[Wheel]error{
		{"k", "1", "other"}: fault.MirrorUntrusted, {"k", "2", digest}: fault.MirrorUnavailable, {"other", "1", digest}: fault.MirrorUnavailable,
	} {
		err := wheel.Write(t.Context(), &written, index)
		if !errors.Is(err, want) || fault.DetailOf(err).Remedy != indexRemedy || strings.Contains(err.Error(), "hidden") || written.Len() > 0 {
			t.Errorf("%v: got %v and %d bytes, want %v", wheel, err, written.Len(), want)
		}
	}
	if err := (Wheel{"k", "1", digest}).Write(t.Context(), &written, index); err != nil {
		t.Fatal(err)
	}
	if h, err := tar.NewReader(&written).Next(); err != nil || h.Name != "files/interpreter/k/k.jar" || h.Size != 3 {
		t.Errorf("got %+v, %v", h, err)
	}
}
