package service

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// databaseRoot returns where the files of databases go. For tests it is a tmpfs
// with room (a container's has 64 MiB): syncing a disk would be most of their
// time, and none cuts the power. Whatever measures gets durable commits.
// TEST_DATABASE_DIR overrides both.
func databaseRoot() string {
	if dir := os.Getenv("TEST_DATABASE_DIR"); dir != "" {
		return dir
	}
	if !testing.Testing() || flag.Lookup("test.bench").Value.String() != "" {
		return os.TempDir()
	}
	const dir, room = "/dev/shm", 2 << 30
	var s unix.Statfs_t
	if unix.Statfs(dir, &s) != nil || int64(s.Bavail)*s.Bsize < room || unix.Access(dir, unix.W_OK) != nil {
		return os.TempDir()
	}
	return dir
}

// SQLiteFile returns the path for a database that does not exist yet and goes
// with the test. A benchmark's is on disk, a test's in memory where possible.
func SQLiteFile(tb testing.TB) string {
	tb.Helper()
	dir, err := os.MkdirTemp(databaseRoot(), "paddock-sqlite-")
	must(tb, err)
	cleanUp(tb, func() error { return os.RemoveAll(dir) })
	return filepath.Join(dir, "paddock.db")
}
