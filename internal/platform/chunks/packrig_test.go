package chunks_test

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// piece is the size of the chunks in tests of packs.
const (
	piece       = 256
	sealedPiece = piece + secrets.Overhead
)

// pieces returns data with one chunk for each number.
func pieces(numbers ...int) (data []byte) {
	for _, n := range numbers {
		data = append(append(data, byte(n>>8)), random(byte(n), piece-1)...)
	}
	return data
}

func span(from, to int) (numbers []int) {
	for n := from; n < to; n++ {
		numbers = append(numbers, n)
	}
	return numbers
}

// spy calls before ahead of each request, and makes listed objects look older by age.
type spy struct {
	blob.Store
	before func(op, key string) error
	age    time.Duration
}

func (s spy) do(op, key string, request func() error) error {
	if s.before != nil {
		if err := s.before(op, key); err != nil {
			return err
		}
	}
	return request()
}

func (s spy) Has(ctx context.Context, key string) (has bool, err error) {
	err = s.do("has", key, func() error { has, err = s.Store.Has(ctx, key); return err })
	return has, err
}

func (s spy) Get(ctx context.Context, key string) (r io.ReadCloser, size int64, err error) {
	err = s.do("get", key, func() error { r, size, err = s.Store.Get(ctx, key); return err })
	return r, size, err
}

func (s spy) GetRange(ctx context.Context, key string, offset, size int64) (r io.ReadCloser, err error) {
	err = s.do("get", key, func() error { r, err = s.Store.GetRange(ctx, key, offset, size); return err })
	return r, err
}

func (s spy) Set(ctx context.Context, key string, data []byte) error {
	return s.do("set", key, func() error { return s.Store.Set(ctx, key, data) })
}

func (s spy) SetFrom(ctx context.Context, key string, fill func(io.Writer) error) error {
	return s.do("set", key, func() error { return s.Store.SetFrom(ctx, key, fill) })
}

func (s spy) Remove(ctx context.Context, key string) error {
	return s.do("remove", key, func() error { return s.Store.Remove(ctx, key) })
}

func (s spy) List(ctx context.Context, dir string, each func(string, blob.Info) error) error {
	return s.do("list", dir, func() error {
		return s.Store.List(ctx, dir, func(key string, i blob.Info) error {
			i.Modified = i.Modified.Add(-s.age)
			return each(key, i)
		})
	})
}

// packRig is one process's view of a store of packed files.
type packRig struct {
	*chunks.Store
	t      *testing.T
	blobs  blob.Store
	keys   chunks.Keys
	family string
	repair bool
}

func packsIn(t *testing.T, blobs blob.Store) packRig {
	return packRig{Store: chunks.New(blobs, faults), t: t, blobs: blobs, keys: chunks.Keys{tenantKey(t, "one")}}
}

func newPackRig(t *testing.T) packRig { return packsIn(t, newFixture(t).dir) }

func (r packRig) with(before func(op, key string) error) packRig {
	r.Store = chunks.New(spy{Store: r.blobs, before: before}, faults)
	return r
}

// later is the view after everything has expired.
func (r packRig) later() packRig {
	r.Store = chunks.New(spy{Store: r.blobs, age: chunks.EraseAfter + time.Minute}, faults)
	return r
}

func (r packRig) requests(do func(packRig)) int {
	var n atomic.Int64
	do(r.with(func(_, _ string) error { n.Add(1); return nil }))
	return int(n.Load())
}

// file takes the lineage from the first letter of name.
func (r packRig) file(name string, data []byte) (chunks.Packed, chunks.Source) {
	fingerprint, err := tenantKey(r.t, "names").Fingerprinter()
	check(r.t, err)
	f := chunks.Packed{Sealed: chunks.Sealed{Name: name}, Family: r.family, Lineage: name[:1]}
	for b := range slices.Chunk(data, piece) {
		f.Index = append(f.Index, chunks.Ref{Name: fingerprint(b), Size: piece, CRC: crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli))})
	}
	return f, chunks.Source{Repair: r.repair, Fetch: func(position int) ([]byte, error) { return data[position*piece:][:piece], nil }}
}

func (r packRig) tryPut(name string, numbers ...int) (added int, _ error) {
	f, from := r.file(name, pieces(numbers...))
	size, err := r.PutPacked(r.t.Context(), r.keys, f, nil, from)
	return int(size / sealedPiece), err
}

// put returns the number of chunks that it added.
func (r packRig) put(name string, numbers ...int) int {
	r.t.Helper()
	added, err := r.tryPut(name, numbers...)
	check(r.t, err)
	return added
}

// readSealed reads as a host does.
func readSealed(ctx context.Context, s *chunks.Store, keys chunks.Keys, name string) ([]byte, error) {
	f, err := s.OpenSealed(ctx, keys, name)
	if err != nil {
		return nil, err
	}
	reader, err := s.NewReader(ctx, keys, f)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	parts := make([][]byte, len(f.Index))
	for i, c := range f.Index {
		parts[i] = make([]byte, c.Size)
	}
	var reads errgroup.Group
	reads.SetLimit(statelink.Window)
	for _, positions := range (statelink.State{Index: f.Index, Order: reader.Order()}).Wants() {
		reads.Go(func() error {
			return reader.Read(int(positions[0]), func(packed []byte) error {
				return f.Index[positions[0]].Unpack(packed, func(data []byte) error {
					for _, at := range positions {
						copy(parts[at], data)
					}
					return nil
				})
			})
		})
	}
	err = reads.Wait()
	return slices.Concat(parts...), err
}

func (r packRig) expect(name string, numbers ...int) {
	r.t.Helper()
	if got, err := readSealed(r.t.Context(), r.Store, r.keys, name); err != nil || !bytes.Equal(got, pieces(numbers...)) {
		r.t.Errorf("%s has other data: %v", name, err)
	}
}

func (r packRig) verify(name string, read bool) error {
	f, err := r.OpenSealed(r.t.Context(), r.keys, name)
	if err != nil {
		return err
	}
	return r.CheckSealed(r.t.Context(), r.keys, f, read)
}

func (r packRig) tryDrop(names ...string) (err error) {
	for _, name := range names {
		err = errors.Join(err, r.RemoveSealed(r.t.Context(), name, false))
	}
	_, failed := r.CollectSealed(r.t.Context(), false)
	return errors.Join(err, failed)
}

// drop removes files, and collects.
func (r packRig) drop(names ...string) {
	r.t.Helper()
	if err := r.tryDrop(names...); err != nil {
		r.t.Error(err)
	}
}

// objects returns the keys with a suffix, and how many chunks their size amounts to.
func (r packRig) objects(suffix string) (keys []string, stored int) {
	for _, dir := range []string{"", "chunks", "packs/data", "packs/queue", "packs/writers"} {
		check(r.t, r.blobs.List(r.t.Context(), dir, func(key string, i blob.Info) error {
			if strings.HasSuffix(key, suffix) {
				keys, stored = append(keys, key), stored+int(i.Size/sealedPiece)
			}
			return nil
		}))
	}
	return keys, stored
}

func (r packRig) expectStored(want int) {
	r.t.Helper()
	if keys, got := r.objects(".pack"); got != want {
		r.t.Errorf("%d chunks are stored, want %d: %v", got, want, keys)
	}
}

func (r packRig) expectEmpty() {
	r.t.Helper()
	if keys, _ := r.objects(""); len(keys) > 0 {
		r.t.Fatalf("left in the store: %v", keys)
	}
}

func (r packRig) alter(key string, change func([]byte) []byte) {
	body, _, err := r.blobs.Get(r.t.Context(), key)
	check(r.t, err)
	b, err := io.ReadAll(body)
	check(r.t, errors.Join(err, body.Close(), r.blobs.Remove(r.t.Context(), key)))
	if b = change(b); b != nil {
		check(r.t, r.blobs.Set(r.t.Context(), key, b))
	}
}
