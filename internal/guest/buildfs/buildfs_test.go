package buildfs

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
)

func TestChanges(t *testing.T) {
	t.Parallel()
	check := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	r, err := Open(t.TempDir())
	check(err)
	write := func(name string) error { return os.WriteFile(r.path(name), []byte(name), 0o600) }
	mkdir := func(name string) error { return os.MkdirAll(r.path(name), 0o700) }
	changes := func() (string, error) {
		var layer bytes.Buffer
		if err := r.WriteChanges(&layer); err != nil {
			return "", err
		}
		var names []string
		for in := tar.NewReader(&layer); ; {
			h, err := in.Next()
			if errors.Is(err, io.EOF) {
				return strings.Join(names, " "), nil
			}
			check(err)
			if h.Typeflag != tar.TypeDir { // whether their times have changed depends on the clock
				names = append(names, strings.TrimSuffix(h.Name+">"+h.Linkname, ">"))
			}
		}
	}
	check(mkdir("etc"), mkdir("gone/sub"), mkdir("flip"), write("gone/sub/f"), write("flip/f"), write("same"), write("mapped"), os.Link(r.path("mapped"), r.path("twin")))
	for _, c := range []struct {
		command func()
		want    string
	}{
		{func() {}, ""},
		{func() { check(os.RemoveAll(r.path("gone")), os.RemoveAll(r.path("flip")), write("flip")) }, ".wh.gone flip"},
		{func() { check(write("etc/hosts"), write("etc/motd"), mkdir(".paddock"), write(".paddock/x")) }, "etc/motd"},
		{func() { // what a write through a mapping looks like under gVisor
			f, err := os.OpenFile(r.path("twin"), os.O_RDWR, 0)
			check(err, f.Close())
		}, "mapped twin>mapped"},
	} {
		check(r.Prepare())
		c.command()
		if got, err := changes(); err != nil || got != c.want {
			t.Errorf("got %q (%v), want %q", got, err, c.want)
		}
	}
	check(r.Prepare(), write(".wh.same"))
	if got, err := changes(); err == nil {
		t.Errorf("a file named like a whiteout gave the layer %q", got)
	}
}
