package chunks_test

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/chunks"
)

// putDirectly stores a file whose source seals its packs, and passes each to store.
func (r packRig) putDirectly(name string, store func(p chunks.Outgoing, content []byte) (stored bool, _ error), numbers ...int) error {
	f, from := r.file(name, pieces(numbers...))
	f.KeyPerPack = true
	from.Put = func(_ context.Context, p chunks.Outgoing) (slots chunks.Index, _ error) {
		key, err := chunks.PackKey(p.Secret)
		check(r.t, err)
		var content []byte
		for _, at := range p.Positions {
			packed, _ := from.Fetch(at) // it cannot fail
			check(r.t, f.Index[at].Seal(key, packed, func(sealed []byte, crc uint32) error {
				content, slots = append(content, sealed...), append(slots, chunks.Ref{Size: uint32(len(sealed)), CRC: crc})
				return nil
			}))
		}
		if stored, err := store(p, content); !stored {
			return nil, err
		}
		return slots, nil
	}
	_, err := r.PutPacked(r.t.Context(), r.keys, f, nil, from)
	return err
}

func (r packRig) honestly(p chunks.Outgoing, content []byte) (bool, error) {
	return true, r.blobs.Set(r.t.Context(), p.Object, content)
}

func (r packRig) incoming(name string) (chunks.Index, []chunks.Incoming) {
	f, err := r.OpenSealed(r.t.Context(), r.keys, name)
	check(r.t, err)
	reader, err := r.NewReader(r.t.Context(), r.keys, f)
	check(r.t, err)
	defer reader.Close()
	return f.Index, reader.Incoming()
}

func TestAPackHasAKeyOfItsOwn(t *testing.T) {
	t.Parallel()
	r := newPackRig(t)
	r.put("a0", 100)
	check(t, r.putDirectly("a1", r.honestly, 100, 1, 2, 3, 4, 5, 6))
	r.keys = append(chunks.Keys{tenantKey(t, "rotated")}, r.keys...)
	check(t, r.putDirectly("a2", r.honestly, 100, 6, 2, 7))
	r.drop("a1") // which trims its pack
	r.expectStored(4)
	r.expect("a2", 100, 6, 2, 7)
	index, packs := r.incoming("a2")
	if len(packs) != 2 {
		t.Fatalf("%d packs are offered, although one of three has the tenant's key", len(packs))
	}
	for i, p := range packs {
		for slot, at := range p.Positions {
			for j, other := range packs {
				key, err := chunks.PackKey(other.Secret)
				check(t, err)
				body, err := r.blobs.GetRange(t.Context(), p.Object, int64(p.Offsets[slot]), int64(p.Sizes[slot]))
				check(t, err)
				var got []byte
				err = index[at].ReadSealed(body, p.Sizes[slot], key, func(b []byte) error { got = bytes.Clone(b); return nil })
				if check(t, body.Close()); (i == j) != (err == nil && bytes.Equal(got, pieces([]int{100, 6, 2, 7}[at]))) {
					t.Errorf("position %d in pack %d, with the key of pack %d: %v", at, i, j, err)
				}
			}
		}
	}
}

func TestASourceIsNotTakenAtItsWord(t *testing.T) {
	t.Parallel()
	r := newPackRig(t)
	for what, store := range map[string]func(chunks.Outgoing, []byte) (bool, error){
		"nothing":      func(chunks.Outgoing, []byte) (bool, error) { return true, nil },
		"a short pack": func(p chunks.Outgoing, content []byte) (bool, error) { return r.honestly(p, content[1:]) },
	} {
		if err := r.putDirectly("a1", store, 1, 2); err == nil || r.verify("a1", false) == nil {
			t.Errorf("a source that stored %s has published a file", what)
		}
	}
	r.later().drop("a1")
	r.expectEmpty()
}

func TestAPackThatArrivesLateIsCollected(t *testing.T) {
	t.Parallel()
	for what, cause := range map[string]error{"an upload that fails": errors.New("cut off"), "an upload that the relay completes": nil} {
		r := newPackRig(t)
		r.put("b1", 1) // keeps the family in use, so no scan finds the pack
		var arrive func()
		err := r.putDirectly("a1", func(p chunks.Outgoing, content []byte) (bool, error) {
			arrive = func() { check(t, r.blobs.Set(t.Context(), p.Object, content)) }
			return false, cause
		}, 2, 3)
		if !errors.Is(err, cause) {
			t.Fatalf("%s: %v", what, err)
		} else if err == nil {
			r.expect("a1", 2, 3)
		}
		r.drop("a1")
		r.expectStored(1)
		arrive()
		r.later().drop()
		r.expectStored(1)
		r.drop("b1")
		r.expectEmpty()
	}
}
