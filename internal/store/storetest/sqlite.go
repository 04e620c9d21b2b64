package storetest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/internal/store"
)

// migrated is the file of an empty database. Under the race detector the
// migrations take longer than most tests.
var migrated = sync.OnceValues(func() (file []byte, err error) {
	dir, err := os.MkdirTemp("", "paddock-migrated-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	path := filepath.Join(dir, "empty.db")
	db, err := store.Open(context.Background(), store.Options{DSN: "sqlite:" + path, AutoMigrate: true})
	if err != nil {
		return nil, err
	}
	if err := db.Close(); err != nil {
		return nil, err
	}
	return os.ReadFile(path)
})

// MigratedSQLite writes an empty database that has the schema to path, and returns its DSN.
func MigratedSQLite(t testing.TB, path string) string {
	t.Helper()
	file, err := migrated()
	if err = errors.Join(err, os.WriteFile(path, file, 0o600)); err != nil {
		t.Fatal(err)
	}
	return "sqlite:" + path
}
