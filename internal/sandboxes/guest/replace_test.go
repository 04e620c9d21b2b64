package guest

import (
	"archive/tar"
	"bytes"
	"mime/multipart"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

func wantFile(t *testing.T, path, content string, mode os.FileMode) {
	t.Helper()
	got, err := os.ReadFile(path)
	check(t, err)
	info, err := os.Stat(path)
	check(t, err)
	if string(got) != content || info.Mode() != mode {
		t.Errorf("%s: %.20q with mode %v, want %q with %v", path, got, info.Mode(), content, mode)
	}
}

func wantEntries(t *testing.T, dir string, want ...string) {
	t.Helper()
	list, err := os.ReadDir(dir)
	check(t, err)
	var got []string
	for _, e := range list {
		got = append(got, e.Name())
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s has %q, want %q", dir, got, want)
	}
}

func TestFailedUploadKeepsTheOldFile(t *testing.T) {
	b := newTestbed(t)
	dir := b.onTmpfs("size=64k,mode=755")
	big := bytes.Repeat([]byte("x"), 1<<20)
	check(t, os.WriteFile(b.home+"/big", big, 0o600))
	check(t, os.Symlink("f", dir+"/link"))
	check(t, os.Symlink("absent", dir+"/dangling"))

	var form, archive bytes.Buffer
	parts := multipart.NewWriter(&form)
	part, err := parts.CreateFormFile("file", dir+"/f")
	check(t, err)
	_, err = part.Write(big)
	check(t, err)
	check(t, parts.Close())
	asForm := map[string]string{"Content-Type": parts.FormDataContentType()}
	entries := tar.NewWriter(&archive)
	check(t, entries.WriteHeader(&tar.Header{Name: "f", Size: int64(len(big)), Mode: 0o644}))
	_, err = entries.Write(big)
	check(t, err)
	check(t, entries.Close())

	for name, c := range map[string]struct {
		method, path string
		body         []byte
		header       map[string]string
		status       int
	}{
		"full disk":     {"POST", fileURL(dir + "/f"), big, octets, 507},
		"link":          {"POST", fileURL(dir + "/link"), big, octets, 507},
		"dangling link": {"POST", fileURL(dir + "/dangling"), big, octets, 507},
		"form":          {"POST", "/files", form.Bytes(), asForm, 507},
		"cut form":      {"POST", "/files", form.Bytes()[:9000], asForm, 400},
		"archive":       {"PUT", "/archive?path=" + dir, archive.Bytes(), nil, 507},
		"cut archive":   {"PUT", "/archive?path=" + dir, archive.Bytes()[:9000], nil, 400},
		"compose":       {"POST", "/files/compose", []byte(`{"source_paths":["big"],"destination":"small/link"}`), nil, 507},
	} {
		t.Run(name, func(t *testing.T) {
			check(t, os.WriteFile(dir+"/f", []byte("old"), 0o600))
			if status, text, _ := b.call(c.method, c.path, bytes.NewReader(c.body), c.header); status != c.status {
				t.Errorf("%d %s", status, text)
			}
			wantFile(t, dir+"/f", "old", 0o600)
			wantEntries(t, dir, "dangling", "f", "link")
		})
	}
}

func TestUploadKeepsLinksAndMode(t *testing.T) {
	b := newTestbed(t)
	dir := b.onTmpfs("size=64k,mode=755")
	in := func(name string) string { return filepath.Join(dir, name) }
	upload := func(path, content string, want int) {
		t.Helper()
		if status, text, _ := b.call("POST", fileURL(path)+"&username=root", strings.NewReader(content), octets); status != want {
			t.Fatalf("%s: %d %s", path, status, text)
		}
	}
	for _, name := range []string{"f", "mounted", "source"} {
		check(t, os.WriteFile(in(name), []byte("the old content"), 0o700))
	}
	check(t, os.Symlink("f", in("link")))
	upload(in("link"), "by link", 200)
	wantFile(t, in("f"), "by link", 0o700)

	check(t, os.WriteFile(in("part"), []byte("+part"), 0o600))
	if status, text, _ := b.call("POST", "/files/compose", strings.NewReader(`{"source_paths":["small/link","small/part"],"destination":"small/link"}`), nil); status != 200 {
		t.Fatalf("%d %s", status, text)
	}
	wantFile(t, in("f"), "by link+part", 0o700)

	check(t, os.Symlink("../small/made", in("dangling")))
	upload(in("dangling"), "new", 200)
	wantFile(t, in("made"), "new", 0o644)

	check(t, os.Link(in("f"), in("hard")))
	upload(in("hard"), "shared", 200)
	upload(in("hard"), strings.Repeat("x", 36<<10), 507) // fits once, but not twice
	wantFile(t, in("f"), "shared", 0o700)

	check(t, unix.Mount(in("source"), in("mounted"), "", unix.MS_BIND, ""))
	upload(in("mounted"), "bound", 200)
	wantFile(t, in("source"), "bound", 0o700)
	wantEntries(t, dir, "dangling", "f", "hard", "link", "made", "mounted", "source")

	name, err := os.ReadFile("/proc/self/comm")
	check(t, err)
	upload("/proc/self/comm", "renamed", 200)
	wantFile(t, "/proc/self/comm", "renamed\n", 0o644)
	upload("/proc/self/comm", strings.TrimSpace(string(name)), 200)
}

func TestModeHeader(t *testing.T) {
	b := newTestbed(t)
	for _, c := range []struct {
		mode   string
		status int
	}{{"750", 200}, {"644", 200}, {"4755", 400}, {"rwx", 400}} {
		if status, text, _ := b.call("POST", fileURL("f"), strings.NewReader("x"), map[string]string{"X-Paddock-Mode": c.mode}); status != c.status {
			t.Errorf("mode %s: %d %s", c.mode, status, text)
		}
		wantFile(t, b.home+"/f", "x", 0o750) // only a new file takes the mode
	}
	check(t, os.Chmod(b.home+"/f", 0o750|os.ModeSetuid))
	if _, _, h := b.call(http.MethodGet, fileURL("f"), nil, nil); h.Get("X-Paddock-Mode") != "750" {
		t.Errorf("headers of the download: %v", h)
	}
}

func TestWatchReportsAnUploadAsAWrite(t *testing.T) {
	b := newTestbed(t)
	events, err := b.file.WatchDir(t.Context(), connect.NewRequest(&envdpb.WatchDirRequest{Path: b.home}))
	check(t, err)
	defer events.Close()
	if !events.Receive() {
		t.Fatal(events.Err())
	}
	b.call("POST", fileURL("f"), strings.NewReader("one"), octets)
	b.call("POST", fileURL("f"), strings.NewReader("two"), octets)
	check(t, os.Mkdir(b.home+"/end", 0o700))
	var got []string
	for events.Receive() && events.Msg().GetFilesystem().GetName() != "end" {
		if e := events.Msg().GetFilesystem(); e != nil {
			got = append(got, e.GetName()+" "+strings.TrimPrefix(e.GetType().String(), "EVENT_TYPE_"))
		}
	}
	if want := []string{"f CREATE", "f CHMOD", "f WRITE", "f WRITE"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
