package service

import (
	"maps"
	"os"
	"slices"
	"testing"
)

// ProgramFiles returns programs of this machine as files in an image's /bin, with their libraries.
func ProgramFiles(tb testing.TB, names ...string) (files []File) {
	tb.Helper()
	copies := map[string]string{} // by their path in the image
	for _, name := range names {
		program, err := Program(name)
		must(tb, err)
		copies["/bin/"+name] = program
	}
	needed, err := output("ldd", slices.Collect(maps.Values(copies))...)
	must(tb, err)
	for _, match := range libraryPath.FindAllStringSubmatch(needed, -1) {
		copies[match[1]] = match[1]
	}
	for _, to := range slices.Sorted(maps.Keys(copies)) {
		body, err := os.ReadFile(copies[to])
		must(tb, err)
		files = append(files, File{Name: to[1:], Body: string(body), Mode: 0o755})
	}
	return files
}
