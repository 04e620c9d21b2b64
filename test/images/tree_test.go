package images

import (
	"archive/tar"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/test/service"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tool runs umoci or skopeo and returns its standard output.
func tool(t *testing.T, name string, args ...string) string {
	t.Helper()
	program, err := service.Program(name)
	check(t, err)
	if name == "skopeo" {
		args = append([]string{"--insecure-policy", "--tmpdir", t.TempDir()}, args...)
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, &stderr)
	}
	return string(out)
}

type entry struct {
	tar.Header
	body string
}

func dir(name string, mode int64) entry {
	return entry{Header: tar.Header{Name: name, Typeflag: tar.TypeDir, Mode: mode}}
}

func file(name string, mode int64, body string) entry {
	return entry{tar.Header{Name: name, Mode: mode}, body}
}

func link(kind byte, name, target string) entry {
	return entry{Header: tar.Header{Name: name, Typeflag: kind, Linkname: target, Mode: 0o755}}
}

func (e entry) owned(uid, gid int) entry {
	e.Uid, e.Gid = uid, gid
	return e
}

func (e entry) with(xattr, value string) entry {
	e.PAXRecords = map[string]string{"SCHILY.xattr." + xattr: value}
	return e
}

// addLayer lets umoci add a layer to an image, given as DIR:TAG.
func addLayer(t *testing.T, image string, entries ...entry) {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "layer.tar"))
	check(t, err)
	defer f.Close()
	out := tar.NewWriter(f)
	for i, e := range entries {
		e.Format, e.Size, e.ModTime = tar.FormatPAX, int64(len(e.body)), time.Unix(1_600_000_000+int64(i), 123_456_789)
		check(t, out.WriteHeader(&e.Header))
		_, err := out.Write([]byte(e.body))
		check(t, err)
	}
	check(t, out.Close())
	tool(t, "umoci", "raw", "add-layer", "--image", image, f.Name())
}

// newLayout returns an OCI layout whose image "latest" has two layers and every kind of entry.
func newLayout(t *testing.T) string {
	layout := filepath.Join(t.TempDir(), "app")
	image := layout + ":latest"
	busybox, err := os.ReadFile(service.Busybox(t))
	check(t, err)
	const netRaw = "\x01\x00\x00\x02\x00\x20\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"
	tool(t, "umoci", "init", "--layout", layout)
	tool(t, "umoci", "new", "--image", image)
	addLayer(t, image, dir("./", 0o755), dir("dev", 0o755), dir("proc", 0o555), dir("sys", 0o555), dir("etc", 0o755), dir("tmp", 0o1777),
		dir("bin", 0o755), file("bin/busybox", 0o755, string(busybox)), link(tar.TypeSymlink, "bin/cat", "busybox"), link(tar.TypeLink, "bin/sleep", "bin/busybox"),
		file("bin/setuid", 0o6711, "s").owned(0, 42), file("bin/ping", 0o755, "p").with("security.capability", netRaw), file("etc/removed", 0o644, "r"))
	addLayer(t, image, dir("etc", 0o755), file("etc/.wh.removed", 0, ""), dir("srv", 0o2755).owned(1000, 3_000_000).with("user.on-directory", "\x00\xff"),
		file("srv/note", 0o644, "hello").owned(1000, 1000).with("user.large", strings.Repeat("v", 2000)), file("srv/empty", 0, ""),
		file("srv/holes", 0o644, strings.Repeat("\x00", 600_000)+"end"), file("srv/"+strings.Repeat("é", 120), 0o600, "long"), file("srv/not-utf8-\xff \n", 0o600, "odd"),
		link(tar.TypeSymlink, "srv/dangling", "/"+strings.Repeat("far/", 100)).owned(7, 8), entry{Header: tar.Header{Name: "srv/pipe", Typeflag: tar.TypeFifo, Mode: 0o640}})
	tool(t, "umoci", "config", "--image", image, "--config.entrypoint", "/bin/sleep", "--config.cmd", "600", "--config.workingdir", "/srv", "--config.user", "1000:1000",
		"--config.env", "PATH=/bin", "--config.env", "MODE=image")
	return layout
}

// unpacked describes each entry of the tree that umoci makes of an image, given as DIR:TAG.
func unpacked(t *testing.T, image string) (lines []string) {
	t.Helper()
	root := filepath.Join(t.TempDir(), "root")
	tool(t, "umoci", "raw", "unpack", "--image", image, root)
	firstName := map[uint64]string{}
	check(t, filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		check(t, err)
		name, stat := strings.TrimPrefix(path, root), info.Sys().(*syscall.Stat_t)
		if _, seen := firstName[stat.Ino]; !seen {
			firstName[stat.Ino] = name
		}
		var content []byte
		if info.Mode().IsRegular() {
			content, err = os.ReadFile(path)
		}
		target, _ := os.Readlink(path) // empty for other entries
		lines = append(lines, fmt.Sprintf("%q is %q: %v %d:%d at %d, %x -> %q, %q",
			name, firstName[stat.Ino], info.Mode(), stat.Uid, stat.Gid, info.ModTime().UnixNano(), sha256.Sum256(content), target, xattrs(t, path)))
		return err
	}))
	return lines
}

func xattrs(t *testing.T, path string) (list []string) {
	buffer := make([]byte, 64<<10)
	n, err := unix.Llistxattr(path, buffer)
	check(t, err)
	for name := range strings.FieldsFuncSeq(string(buffer[:n]), func(r rune) bool { return r == 0 }) {
		n, err := unix.Lgetxattr(path, name, buffer)
		check(t, err)
		list = append(list, name+"="+string(buffer[:n]))
	}
	slices.Sort(list)
	return list
}

func sameTree(t *testing.T, got, want []string) {
	t.Helper()
	for _, line := range got {
		if !slices.Contains(want, line) {
			t.Errorf("unexpected: %.400s", line)
		}
	}
	for _, line := range want {
		if !slices.Contains(got, line) {
			t.Errorf("missing: %.400s", line)
		}
	}
}
