package layer_test

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

func TestGeneratedFilesGoWhereEtcLeads(t *testing.T) {
	dir := func(name string) tar.Header { return tar.Header{Name: name, Typeflag: tar.TypeDir, Mode: 0o700} }
	for name, c := range map[string]struct {
		link  string // the template's /etc
		saved []tar.Header
		want  string
	}{
		"a link":                {"/store/etc", nil, "store:751 store/etc:750 store/etc/hosts=new"},
		"a dangling link":       {"store/a/b", nil, "store:751 store/a:755 store/a/b:711 store/a/b/hosts=new"},
		"a link to the root":    {"/", nil, "hosts=new"},
		"a loop":                {"etc", nil, "etc:711 etc/hosts=new"},
		"a link to a file":      {"store/file", nil, "etc:711 etc/hosts=new"},
		"saved by 0.4.0":        {"store/etc", []tar.Header{dir("etc")}, "etc:700 etc/hosts=new"},
		"a removed link":        {"store/etc", []tar.Header{{Name: ".wh.etc"}}, "etc:711 etc/hosts=new"},
		"a removed target":      {"store/etc", []tar.Header{{Name: ".wh.store"}}, "store:755 store/etc:711 store/etc/hosts=new"},
		"a hidden target":       {"store/etc", []tar.Header{dir("store"), {Name: "store/.wh..wh..opq"}}, "store:700 store/etc:711 store/etc/hosts=new"},
		"a file in its place":   {"store/etc", []tar.Header{{Name: "etc", Size: 1}}, "etc=x"},
		"the sandbox's link":    {"store/etc", []tar.Header{{Name: "etc", Typeflag: tar.TypeSymlink, Linkname: "store"}}, "etc>store store:751 store/hosts=new"},
		"a directory for hosts": {"store", []tar.Header{dir("store"), dir("store/hosts"), {Name: "store/hosts/f"}}, "store:700 store/hosts=new"},
		"a saved hard link": {
			"store",
			[]tar.Header{dir("store"), {Name: "store/hosts", Size: 1}, {Name: "twin", Typeflag: tar.TypeLink, Linkname: "store/hosts"}},
			"store:700 store/hosts=new twin>store/hosts",
		},
	} {
		root := t.TempDir()
		s := runtime.Sandbox{RootFS: root, Layer: filepath.Join(t.TempDir(), "layer"), Files: []runtime.File{
			{Path: "etc", Mode: 0o711, Dir: true}, {Path: "etc/hosts", Mode: 0o644, Data: []byte("new")},
		}}
		saved, err := io.ReadAll(archive(t, c.saved...))
		err = errors.Join(err, os.WriteFile(s.Layer, saved, 0o600), os.MkdirAll(root+"/store/etc", 0o700), os.WriteFile(root+"/store/file", nil, 0o600),
			os.Chmod(root+"/store", 0o751), os.Chmod(root+"/store/etc", 0o750), os.Symlink(c.link, root+"/etc"))
		var got []string
		err = errors.Join(err, layer.Overlay(t.Context(), s, func(h *tar.Header, body io.Reader) error {
			data, err := io.ReadAll(body)
			switch {
			case h.Name == "":
			case h.Typeflag == tar.TypeDir:
				got = append(got, fmt.Sprintf("%s:%o", h.Name, h.Mode))
			case h.Linkname != "":
				got = append(got, h.Name+">"+h.Linkname)
			default:
				got = append(got, h.Name+"="+string(data))
			}
			return err
		}))
		if text := strings.Join(got, " "); err != nil || text != c.want {
			t.Errorf("%s: %q (%v), want %q", name, text, err, c.want)
		}
	}
}
