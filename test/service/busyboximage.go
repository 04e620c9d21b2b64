package service

import (
	"os"
	"testing"
)

// BusyboxImage pushes a minimal image with sh and the given BusyBox applets, and returns its reference.
func BusyboxImage(tb testing.TB, registry string, applets ...string) (reference string) {
	tb.Helper()
	return Image(tb, registry, "busybox", BusyboxFiles(tb, applets...)...)
}

// BusyboxFiles returns the files of BusyboxImage.
func BusyboxFiles(tb testing.TB, applets ...string) []File {
	tb.Helper()
	program, err := os.ReadFile(Busybox(tb))
	must(tb, err)
	files := []File{
		{Name: "tmp/", Mode: 0o1777},
		{Name: "root/", Mode: 0o700},
		{Name: "etc/passwd", Body: "root:x:0:0::/root:/bin/sh\n"},
		{Name: "bin/busybox", Body: string(program), Mode: 0o755},
		{Name: "bin/sh", Link: "busybox"},
	}
	for _, name := range applets {
		files = append(files, File{Name: "bin/" + name, Link: "busybox"})
	}
	return files
}
