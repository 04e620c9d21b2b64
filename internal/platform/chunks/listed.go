package chunks

import (
	"errors"
	"io/fs"
	"maps"
	"slices"

	"github.com/paddock-dev/paddock/internal/platform/blob"
)

// keysPerRequest is how many listed keys cost about as much as asking for one.
const keysPerRequest = 80

// CheckByListing is Check with few requests: it lists the store's chunks, and asks for single ones only
// if the store is far larger than the file. It returns its cost, in listed keys.
func (f *File) CheckByListing() (cost int, _ error) {
	if f.InPacks() {
		return 0, f.Check()
	}
	unseen := map[string]chunk{}
	for _, c := range f.manifest.distinct() {
		unseen[c.sum.key()] = c
	}
	limit := keysPerRequest * len(unseen)
	err := f.store.blobs.List(f.ctx, chunksDir, func(key string, _ blob.Info) error {
		delete(unseen, key)
		if cost++; len(unseen) == 0 || cost > limit {
			return fs.SkipAll
		}
		return nil
	})
	if err != nil && !errors.Is(err, fs.SkipAll) {
		return cost, err
	}
	missing, err := f.store.missing(f.ctx, slices.Collect(maps.Values(unseen)), false)
	if err == nil && len(missing) > 0 {
		err = f.errChunk(missing[0], "missing")
	}
	return cost + keysPerRequest*len(unseen), err
}
