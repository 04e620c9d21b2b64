package chunks

import (
	"bufio"
	"context"
	"errors"
	"io"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

// maxCompressed bounds the time that one Put spends on compression.
const maxCompressed = 16 << 20

// Put stores size bytes of r as a file, and writes only the chunks that the store lacks. It also reads the
// other chunks and rewrites the damaged ones, but on S3 only if it replaces a file, which is how one is repaired.
func (s *Store) Put(ctx context.Context, name string, r io.ReaderAt, size int64) error {
	m, err := s.split(ctx, r, size)
	if err != nil {
		return err
	}
	return s.PutPlanned(ctx, name, r, Plan{m})
}

// Plan lists the chunks of a file that is not stored yet.
type Plan struct{ chunks manifest }

// Plan is the first half of Put, for a caller that reads the file anyway. It does not change the store.
func (s *Store) Plan(ctx context.Context, r io.Reader, size int64) (Plan, error) {
	m, err := s.split(ctx, &forwardReader{in: bufio.NewReaderSize(r, maxChunk)}, size)
	return Plan{m}, err
}

// PutPlanned is the second half of Put. It reads from r only the chunks that it writes, and fails if they have changed.
func (s *Store) PutPlanned(ctx context.Context, name string, r io.ReaderAt, p Plan) error {
	old, err := s.readEncoded(ctx, name+ManifestSuffix)
	if err != nil && !s.isLoss(err) {
		return err
	}
	replaces := !errors.Is(err, s.faults.Missing)
	if err := s.publish(ctx, name, p.chunks.encode(), func() error { return s.putChunks(ctx, r, p.chunks, replaces || s.local()) }); err != nil {
		return err
	}
	return s.removePacked(ctx, decodePointer(old)...)
}

// DraftKey returns a new key at which a manifest protects its chunks from collectors for some hours.
func DraftKey(name string) string { return pendingDir + "/" + name + "." + id.New("") + draftSuffix }

// publish stores a manifest after putChunks, and protects its chunks from collectors meanwhile.
func (s *Store) publish(ctx context.Context, name string, encoded []byte, putChunks func() error) error {
	key, draft := name+ManifestSuffix, DraftKey(name)
	if len(encoded) > maxManifest {
		return fault.New(fault.InvalidInput, "%s has too many chunks", name)
	}
	defer s.removePending(ctx, draft)
	if err := s.blobs.Set(ctx, draft, encoded); err != nil {
		return err
	}
	if err := s.awaitSweeps(ctx, draft); err != nil {
		return err
	}
	if err := putChunks(); err != nil {
		return err
	}
	if err := s.blobs.Set(ctx, key, encoded); err != nil {
		return err
	}
	return s.confirm(ctx, name, draft)
}

// confirm makes a stored manifest durable. If its draft is still there, the chunks were protected all the time.
func (s *Store) confirm(ctx context.Context, name, draft string) error {
	switch protected, err := s.blobs.Has(ctx, draft); {
	case err != nil:
		return err
	case !protected:
		return fault.New(s.faults.Unavailable, "%s was removed while it was being stored", name)
	}
	return s.blobs.Sync(name + ManifestSuffix)
}

// putChunks makes every chunk of m durable.
func (s *Store) putChunks(ctx context.Context, r io.ReaderAt, m manifest, verify bool) error {
	all := m.distinct()
	missing, err := s.missing(ctx, all, verify)
	if err != nil {
		return err
	}
	// A small addition to stored data is compressed. A base is not, because it is read far more often.
	added := totalSize(missing)
	compress := added <= min(maxCompressed, totalSize(all)/2)
	err = each(ctx, len(missing), func(i int) error {
		c, buf := missing[i], buffers.Get().(*buffer)
		defer buffers.Put(buf)
		data := buf[:c.size]
		if err := readAt(r, data, c.offset); err != nil {
			return err
		}
		if checksum(data) != c.crc {
			return fault.New(fault.StateConflict, "the file changed while it was being stored")
		}
		return s.save(ctx, c, data, compress)
	})
	if err != nil {
		return err
	}
	keys := make([]string, len(all))
	for i, c := range all {
		keys[i] = c.sum.key()
	}
	return s.blobs.Sync(keys...)
}

// missing returns the chunks that the store lacks and, with verify, those that are damaged.
func (s *Store) missing(ctx context.Context, all []chunk, verify bool) (list []chunk, _ error) {
	present := make([]bool, len(all))
	err := each(ctx, len(all), func(i int) (err error) {
		if !verify || all[i].verified {
			present[i], err = s.blobs.Has(ctx, all[i].sum.key())
			return err
		}
		buf := buffers.Get().(*buffer)
		defer buffers.Put(buf)
		if err = s.load(ctx, all[i], buf[:all[i].size]); errors.Is(err, errDamaged) || errors.Is(err, s.faults.Missing) {
			return nil
		}
		present[i] = true
		return err
	})
	for i, c := range all {
		if !present[i] {
			list = append(list, c)
		}
	}
	return list, err
}

func totalSize(list []chunk) (n int64) {
	for _, c := range list {
		n += c.size
	}
	return n
}
