package chunks

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
	"github.com/paddock-dev/paddock/internal/platform/sketch"
)

const (
	// A write reuses at most sparePacks, and one more for each reusedPerPack. That bounds the requests of a read.
	sparePacks    = 6
	reusedPerPack = packBytes * 5 / 8

	packTimeout = 15 * time.Minute
)

// Packed is a sealed file to store in packs. Its name has no dot and no underscore.
type Packed struct {
	Sealed
	Family  string // only files of one family share packs
	Lineage string // is equal for successive versions of the same data
	At      int    // of a part: where its index begins in that of the whole
	// KeyPerPack gives each new pack of the file and its parts a key of its own.
	KeyPerPack bool

	// sketch is set for a plain file. It takes the place of Lineage, and selects the files to build on.
	sketch sketch.Sketch
}

// packWriter is one call of PutPacked.
type packWriter struct {
	*Store
	keys    Keys
	file    Sealed
	from    Source
	limiter Limiter
	derive  bool // see Packed.KeyPerPack
	ordered bool // each pack has its chunks in the order of the file, so that a range of that is a range of the pack

	packs, added atomic.Int64
	unsure       atomic.Bool // the source did not store a pack that it was offered
}

// PutPacked stores f durably in packs, and returns the size of the chunks that it added. It also stores parts,
// which are files that use only chunks of f. The chunks of a part go to the part's family,
// which must differ from all others. After an error, the caller removes f and the parts with RemoveSealed.
func (s *Store) PutPacked(ctx context.Context, keys Keys, f Packed, parts []Packed, from Source) (int64, error) {
	d := draft{Direct: from.Put != nil}
	for _, file := range append([]Packed{f}, parts...) {
		id := digits(file.Family, familyDigits)
		if slices.Contains(d.Families, id) {
			return 0, fault.New(fault.InvalidInput, "%s has two parts of one family", f.Name)
		}
		d.Files, d.Families = append(d.Files, file.Name), append(d.Families, id)
	}
	encoded, err := json.Marshal(d)
	if err != nil {
		return 0, err
	}
	key := writerKey(f.Name)
	if err := s.setDurably(ctx, key, encoded); err != nil {
		return 0, err
	}
	w := &packWriter{Store: s, keys: keys, file: f.Sealed, from: from, limiter: NewLimiter(), derive: f.KeyPerPack, ordered: f.sketch != ""}
	if err = w.write(ctx, f, parts, d.Families); err == nil && w.unsure.Load() {
		err = s.enqueue(ctx, lateFile, d.Families...)
	}
	if err == nil {
		err = s.confirm(ctx, f.Name, key)
	}
	if err != nil {
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		_ = s.abandon(cleanup, key, d) // otherwise RemoveSealed or the draft's expiry does it
		return 0, err
	}
	s.removePending(ctx, key)
	return w.added.Load(), nil
}

func (s *Store) setDurably(ctx context.Context, key string, data []byte) error {
	if err := s.blobs.Set(ctx, key, data); err != nil {
		return err
	}
	return s.blobs.Sync(key)
}

func (w *packWriter) write(ctx context.Context, f Packed, parts []Packed, families []string) error {
	rest := f
	rest.Index = slices.Clone(f.Index)
	for i, part := range parts {
		clear(rest.Index[part.At:][:len(part.Index)])
		if err := w.writeChunks(ctx, families[1+i], part, part.Name, f.Name); err != nil {
			return err
		}
	}
	if err := w.writeChunks(ctx, families[0], rest, f.Name); err != nil {
		return err
	}
	for i, part := range parts {
		if err := w.blobs.Set(ctx, part.Name+ManifestSuffix, part.encodePacked(w.keys, families[1+i])); err != nil {
			return err
		}
	}
	return w.blobs.Set(ctx, f.Name+ManifestSuffix, f.encodePacked(w.keys, families...))
}

// writeChunks makes the chunks of p durable in a family, with refs for each of the files that use them.
func (w *packWriter) writeChunks(ctx context.Context, id string, p Packed, files ...string) error {
	fam, err := w.listFamily(ctx, id)
	if err != nil {
		return err
	}
	lineage := digits(p.Lineage, lineageDigits)
	bases := fam.bases(lineage)
	if p.sketch != "" {
		lineage, bases = string(p.sketch), fam.similar(p.sketch)
	}
	tables, err := w.reusable(ctx, fam, bases, p.Index)
	if err == nil && w.from.Repair {
		tables, err = w.intact(ctx, fam, tables)
	}
	if err != nil {
		return err
	}
	batches := missingBatches(p, tables)
	added := make([]*table, len(batches))
	err = eachOf(ctx, len(batches), lanes, func(i int) (err error) {
		if added[i], err = w.delegate(ctx, fam, batches[i]); added[i] == nil && err == nil {
			added[i], err = w.writePack(ctx, fam, batches[i])
		}
		return err
	})
	if err == nil && w.from.Put != nil && len(added) > 0 {
		err = w.checkStored(ctx, id, added)
	}
	if err != nil {
		return err
	}
	encoded := encodeRefs(append(tables, added...))
	if len(encoded) > maxManifest {
		return fault.New(fault.InvalidInput, "%s has too many chunks", p.Name)
	}
	for _, file := range files {
		if err := w.setDurably(ctx, fam.nextRefsKey(file, lineage), encoded); err != nil { // also syncs the packs' directory
			return err
		}
	}
	return nil
}

// reusable returns the tables of the chunks of x that need not be stored again. It takes only chunks that a
// live file uses, so a chunk that has become garbage stays garbage.
func (w *packWriter) reusable(ctx context.Context, fam *family, bases []refs, x Index) ([]*table, error) {
	wanted := map[Name]int64{}
	for _, r := range x {
		wanted[r.Name] = r.weight()
	}
	delete(wanted, Name{})
	tables, weights, total := map[string]*table{}, map[string]int64{}, int64(0)
	for _, base := range bases {
		if len(wanted) == 0 {
			break
		}
		offered, err := w.readRefs(ctx, base.key)
		if err != nil && !w.isLoss(err) {
			return nil, err
		}
		for _, t := range offered {
			_, damaged := w.damaged.Load(t.pack)
			if _, whole := t.choose(fam.packs[t.pack], t.used()); !whole || damaged || w.keys.find(t.keyID) == nil {
				continue
			}
			merged := cmp.Or(tables[t.pack], t)
			if len(merged.slots) != len(t.slots) {
				continue
			}
			for i, r := range t.slots {
				weight, ok := wanted[r.Name]
				if t.slots[i].Name = (Name{}); ok {
					merged.slots[i], tables[t.pack] = r, merged
					weights[t.pack] += weight
					total += weight
					delete(wanted, r.Name)
				}
			}
		}
	}
	best := slices.SortedFunc(maps.Values(tables), func(a, b *table) int {
		return cmp.Or(cmp.Compare(weights[b.pack], weights[a.pack]), cmp.Compare(a.pack, b.pack))
	})
	return best[:min(len(best), sparePacks+int(total/reusedPerPack))], nil
}

// isLoss reports whether err means that data is missing or damaged, as opposed to unreachable.
func (s *Store) isLoss(err error) bool {
	return errors.Is(err, s.faults.Missing) || errors.Is(err, s.faults.Corrupt)
}

// intact returns the tables whose chunks can all be read.
func (w *packWriter) intact(ctx context.Context, fam *family, tables []*table) ([]*table, error) {
	r := w.newReader(ctx, w.keys, Sealed{})
	defer r.Close()
	err := eachOf(ctx, len(tables), lanes, func(i int) error {
		err := r.newPack(fam, tables[i]).verify()
		if w.isLoss(err) {
			w.damaged.Store(tables[i].pack, true)
			tables[i], err = nil, nil
		}
		return err
	})
	return slices.DeleteFunc(tables, func(t *table) bool { return t == nil }), err
}

// missingBatches returns, for each new pack, the positions of chunks of p that the tables lack.
func missingBatches(p Packed, tables []*table) (batches [][]int) {
	have := map[Name]bool{{}: true}
	for _, t := range tables {
		for _, r := range t.slots {
			have[r.Name] = true
		}
	}
	var room int64
	for i, r := range p.Index {
		if have[r.Name] {
			continue
		}
		if room <= 0 {
			batches, room = append(batches, nil), packBytes
		}
		last := &batches[len(batches)-1]
		*last, room, have[r.Name] = append(*last, p.At+i), room-r.weight(), true
	}
	return batches
}

// newPack returns the empty table of another pack with that many slots, and the key of its object.
func (w *packWriter) newPack(fam *family, slots int) (t *table, object string) {
	t = &table{pack: fmt.Sprintf("%s_%d", w.file.Name, w.packs.Add(1)), keyID: w.keys[0].ID()}
	if w.derive {
		t.keyID += derivedSuffix
	}
	var all slotSet
	for i := range slots {
		all.add(i)
	}
	return t, fam.packKey(t.pack, all)
}

// writePack stores chunks in the order of their arrival, unless they must be ordered.
func (w *packWriter) writePack(ctx context.Context, fam *family, positions []int) (*table, error) {
	ctx, cancel := context.WithTimeout(ctx, packTimeout)
	defer cancel()
	t, object := w.newPack(fam, len(positions))
	key, err := t.key(w.keys[0])
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	fetches := workers / lanes
	if w.ordered {
		fetches = 1
	}
	return t, w.blobs.SetFrom(ctx, object, func(out io.Writer) error {
		return eachOf(ctx, len(positions), fetches, func(i int) error {
			defer w.limiter.Enter()()
			return w.fetchSealed(key, w.file, positions[i], w.from, func(sealed []byte) error {
				slot := Ref{w.file.Index[positions[i]].Name, uint32(len(sealed) - secrets.Overhead), checksum(sealed)}
				w.added.Add(int64(len(sealed)))
				mu.Lock()
				defer mu.Unlock()
				t.slots = append(t.slots, slot)
				_, err := out.Write(sealed)
				return err
			})
		})
	})
}
