package chunks

import (
	"context"
	"encoding/hex"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
)

// Another machine can write or read a pack without this store's keys. It gets a secret that opens only that pack.
// Refs and manifests are still written here, so nothing that it stores by itself is ever used.

const (
	// derivedSuffix follows the ID of a key in the table of a pack whose own key is derived from that one.
	derivedSuffix = "+pack"

	// MaxLinkLifetime bounds the time in which another machine may begin to store a pack.
	MaxLinkLifetime = 5 * time.Minute
	// A request that failed may still create its pack, even after its family was collected. An entry of the queue
	// for lateFile has the family collected again, after lateAfter.
	lateFile  = "late"
	lateAfter = 3 * (MaxLinkLifetime + packTimeout)
)

// PackKey returns the key of the pack with a secret.
func PackKey(secret config.Secret) (*secrets.Key, error) { return secrets.Derive(secret, "pack") }

func (t *table) hasOwnKey() bool { return strings.HasSuffix(t.keyID, derivedSuffix) }

func (t *table) secret(root *secrets.Key) config.Secret {
	return config.Secret(hex.EncodeToString(root.MAC("pack " + t.pack)))
}

// key returns the key of the pack, given the one that its table names.
func (t *table) key(root *secrets.Key) (*secrets.Key, error) {
	if !t.hasOwnKey() {
		return root, nil
	}
	return PackKey(t.secret(root))
}

// FitsPack reports whether a pack can hold the chunks at these positions.
func (x Index) FitsPack(positions []uint32) bool {
	var total int64
	for _, at := range positions {
		total += x[at].weight()
	}
	return total < packBytes+maxChunk
}

// Outgoing is a pack for the source of a file to store. Its content is the result of Ref.Seal for each position.
type Outgoing struct {
	Object    string
	Secret    config.Secret
	Positions []int
	MaxBytes  int64
}

// Seal turns the result of Pack into the form that a pack holds, and lends that to use.
func (r Ref) Seal(key *secrets.Key, packed []byte, use func(sealed []byte, crc uint32) error) error {
	buf, release := borrow(len(packed))
	defer release()
	sealed := key.SealBytes(buf[:0], packed, r.Name[:])
	return use(sealed, checksum(sealed))
}

// delegate has the source store a pack. It returns nil if that did not.
func (w *packWriter) delegate(ctx context.Context, fam *family, positions []int) (*table, error) {
	if w.from.Put == nil || !w.derive {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, packTimeout)
	defer cancel()
	t, object := w.newPack(fam, len(positions))
	out := Outgoing{Object: object, Secret: t.secret(w.keys[0]), Positions: positions}
	for _, at := range positions {
		out.MaxBytes += int64(w.file.Index[at].Size) + secrets.Overhead
	}
	sealed, err := w.from.Put(ctx, out)
	if err != nil || sealed == nil {
		w.unsure.Store(true)
		return nil, err
	}
	for i, at := range positions {
		r := w.file.Index[at]
		if len(sealed) != len(positions) || sealed[i].Size <= secrets.Overhead || sealed[i].Size > r.Size+secrets.Overhead {
			return nil, fault.New(fault.InvalidInput, "%s: its source has stored a pack with impossible sizes", w.file.Name)
		}
		t.slots = append(t.slots, Ref{r.Name, sealed[i].Size - secrets.Overhead, sealed[i].CRC})
		w.added.Add(int64(sealed[i].Size))
	}
	return t, nil
}

// checkStored takes no source's word that its packs are complete.
func (w *packWriter) checkStored(ctx context.Context, id string, tables []*table) error {
	fam, err := w.listFamily(ctx, id)
	if err != nil {
		return err
	}
	for _, t := range tables {
		if _, whole := t.choose(fam.packs[t.pack], t.used()); !whole {
			return fault.New(w.faults.Unavailable, "pack %s/%s is missing or incomplete after its upload", w.blobs.Location(fam.dir()), t.pack)
		}
	}
	return nil
}

// Incoming is a stored pack that another machine may read. A collector can replace its object at any time.
type Incoming struct {
	Object string
	Secret config.Secret
	// For each chunk of the file in the pack: its first position, and where its sealed form is.
	Positions, Offsets, Sizes []uint32
}

// Incoming returns those of the file's packs that have keys of their own and were complete when r was made.
// Call it before any Read.
func (r *Reader) Incoming() (list []Incoming) {
	first := r.firstPositions()
	for _, p := range r.packs {
		root := r.keys.find(p.keyID)
		v, whole := p.choose(p.versions, p.used())
		if root == nil || !whole || !p.hasOwnKey() {
			continue
		}
		in, offset := Incoming{Object: v.key, Secret: p.secret(root)}, uint32(0)
		for slot, c := range p.slots {
			size := uint32(p.size(slot))
			if at, used := first[c.Name]; used {
				in.Positions, in.Offsets, in.Sizes = append(in.Positions, uint32(at)), append(in.Offsets, offset), append(in.Sizes, size)
			}
			if v.slots.has(slot) {
				offset += size
			}
		}
		list = append(list, in)
	}
	return slices.DeleteFunc(list, func(in Incoming) bool { return len(in.Positions) == 0 })
}

// ReadSealed reads the sealed form of a chunk, of that size, and lends the result of Pack to use.
func (r Ref) ReadSealed(from io.Reader, size uint32, key *secrets.Key, use func(packed []byte) error) error {
	if size > r.Size+secrets.Overhead {
		return ErrMismatch
	}
	buf, release := borrow(int(r.Size))
	defer release()
	if _, err := io.ReadFull(from, buf[:size]); err != nil {
		return err
	}
	packed, ok := key.OpenBytes(buf[:0], buf[:size], r.Name[:])
	if !ok {
		return ErrMismatch
	}
	return use(packed)
}
