package guest

import (
	"archive/tar"
	"bytes"
	"os"
	"syscall"
	"testing"
)

func TestUploadsKeepHolesExceptInSwapFiles(t *testing.T) {
	b := newTestbed(t)
	dir := b.onTmpfs("size=8m,mode=755")
	sparse := make([]byte, 16<<20) // It is larger than the disk.
	copy(sparse[5000:], "first")
	copy(sparse[9<<20:], "second")
	swap := make([]byte, 1<<20)
	copy(swap[os.Getpagesize()-len(swapSignature):], swapSignature)

	for name, content := range map[string][]byte{"sparse": sparse, "swap": swap} {
		for _, way := range []string{"file", "hard link", "archive"} {
			path := dir + "/f"
			method, url, body := "POST", fileURL(path), content
			switch way {
			case "hard link": // The file is overwritten in place, and its old data must become zeros.
				check(t, os.WriteFile(path, bytes.Repeat([]byte("old"), 20_000), 0o600))
				check(t, os.Link(path, dir+"/twin"))
				path = dir + "/twin"
			case "archive":
				var archive bytes.Buffer
				entries := tar.NewWriter(&archive)
				check(t, entries.WriteHeader(&tar.Header{Name: "f", Size: int64(len(content)), Mode: 0o644}))
				_, err := entries.Write(content)
				check(t, err)
				check(t, entries.Close())
				method, url, body = "PUT", "/archive?path="+dir, archive.Bytes()
			}
			if status, text, _ := b.call(method, url, bytes.NewReader(body), map[string]string{headerSparse: "true"}); status >= 300 {
				t.Fatalf("%s as %s: %d %s", name, way, status, text)
			}
			got, err := os.ReadFile(path)
			check(t, err)
			var st syscall.Stat_t
			check(t, syscall.Stat(path, &st))
			if used := st.Blocks * 512; !bytes.Equal(got, content) || (used >= 1<<20) != (name == "swap") {
				t.Errorf("%s as %s: %d bytes are allocated; the content is equal: %v", name, way, used, bytes.Equal(got, content))
			}
			check(t, os.RemoveAll(dir+"/twin"))
			check(t, os.Remove(dir+"/f"))
		}
	}
}
