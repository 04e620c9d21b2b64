package chunks

import (
	"context"
	"errors"
	"sync/atomic"
)

// PutSealed stores f and its parts as loose chunks, which stores of format 3 contain.
func (s *Store) PutSealed(ctx context.Context, keys Keys, f Sealed, parts []Sealed, from Source) (int64, error) {
	var added atomic.Int64
	distinct, limiter := f.Index.Distinct(), NewLimiter()
	putChunk := func(i int) error {
		r := f.Index[distinct[i][0]]
		has, err := s.blobs.Has(ctx, sum(r.Name).key())
		if has && !from.Repair || err != nil {
			return err
		}
		defer limiter.Enter()()
		if has {
			if err := s.readLoose(ctx, keys, r, discard); !errors.Is(err, s.faults.Corrupt) {
				return err
			}
		}
		return s.fetchSealed(keys[0], f, int(distinct[i][0]), from, func(sealed []byte) error {
			added.Add(int64(len(sealed)))
			return bounded(ctx, func(ctx context.Context) error { return s.blobs.Set(ctx, sum(r.Name).key(), sealed) })
		})
	}
	err := s.publish(ctx, f.Name, f.encodeLoose(keys, distinct), func() error {
		if err := each(ctx, len(distinct), putChunk); err != nil {
			return err
		}
		if err := s.blobs.Sync(keyOfEachDir(f.Index)...); err != nil {
			return err
		}
		for _, part := range parts { // synced with the manifest of f, in the same directory
			if err := s.blobs.Set(ctx, part.Name+ManifestSuffix, part.encodeLoose(keys, part.Index.Distinct())); err != nil {
				return err
			}
		}
		return nil
	})
	return added.Load(), err
}

func (f Sealed) encodeLoose(keys Keys, distinct [][]int32) []byte {
	names := make([]byte, 0, len(distinct)*len(Name{}))
	for _, at := range distinct {
		names = append(names, f.Index[at[0]].Name[:]...)
	}
	return f.encode(keys, sealedMagic, names)
}
