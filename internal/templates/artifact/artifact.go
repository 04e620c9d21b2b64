// Package artifact opens the store of templates' artifacts, and defines their chunk manifests.
package artifact

import (
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

var namespace = blob.Namespace{
	Noun: "artifact", DirSetting: "artifact_store.dir", CheckKey: checkKey, Unavailable: fault.StoreUnavailable,
	Missing: func(key, store string) error {
		return fault.New(fault.ArtifactNotFound, "artifact %s in %s", key, store)
	},
}

var keyPattern = lazyregexp.New(`^[a-z0-9][a-z0-9._-]{0,127}$`)

// checkKey rejects keys that could be the name of a temporary file, and paths other than those of chunks and packs.
func checkKey(key string) error {
	if !keyPattern.MatchString(key) && !chunks.IsKey(key) && !chunks.IsPackKey(key) {
		return fault.New(fault.InvalidInput, "artifact key %q", key)
	}
	return nil
}

// OpenDir opens the blobs of the store at path, creating it if necessary.
func OpenDir(path string) (*blob.Dir, error) {
	d, err := blob.OpenDir(path, namespace)
	if err != nil {
		return nil, err
	}
	return d, d.EnsureIdentity()
}

// NewS3 returns the blobs of the store in c's bucket, without contacting it.
func NewS3(c config.S3) (*blob.S3, error) { return blob.NewS3(c, namespace) }

// LocationPrefix precedes a store's identity in the name of its installation mark.
const LocationPrefix = "artifact store "
