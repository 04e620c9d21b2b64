package chunks

import (
	"context"
	"encoding/json"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
)

// draft announces a write of packed files. The first file uses all of the families, and each other file the
// one at its own index. A draft without families covers all.
type draft struct {
	Files    []string `json:"files"`
	Families []string `json:"families"`
	Direct   bool     `json:"direct,omitempty"` // another machine stores its packs

	began time.Time // by the store's clock
}

func writerKey(name string) string { return writersDir + "/" + name + draftSuffix }

func (s *Store) readDraft(ctx context.Context, key string) (d draft, _ error) {
	b, err := s.readEncoded(ctx, key)
	if json.Unmarshal(b, &d) != nil || len(d.Files) != len(d.Families) {
		d = draft{} // a hold, or damaged
	}
	return d, err
}

// Hold keeps the chunks of the packed files that exist now or later, until release or for some hours.
func (s *Store) Hold(ctx context.Context) (release func(), _ error) {
	key := writerKey(id.New("hold-"))
	return func() { s.removePending(ctx, key) }, s.blobs.Set(ctx, key, nil)
}

// enqueue records the intent to free what a file uses in a family. The entry is empty, so that it fits on a
// full disk, and has a new key, so that a running collector cannot remove it unseen.
func (s *Store) enqueue(ctx context.Context, file string, families ...string) error {
	for _, family := range families {
		if err := s.setDurably(ctx, queueDir+"/"+family+"."+file+"."+id.New(""), nil); err != nil {
			return err
		}
	}
	return nil
}

func trimKey(family string) string { return queueDir + "/" + family + ".trim" }

// IsTrimKey reports whether key records that a family's packs have garbage. A copy of the packs needs it too.
func IsTrimKey(key string) bool { return path.Dir(key) == queueDir && path.Ext(key) == ".trim" }

// abandon makes a write fail, and has its remains collected unless they have a manifest.
func (s *Store) abandon(ctx context.Context, key string, d draft) error {
	for i, file := range d.Files {
		families := d.Families
		if i > 0 {
			families = families[i : i+1]
		}
		if err := s.enqueue(ctx, file, families...); err != nil {
			return err
		}
	}
	if d.Direct {
		if err := s.enqueue(ctx, lateFile, d.Families...); err != nil {
			return err
		}
	}
	return s.blobs.Remove(ctx, key)
}

// RemoveSealed is like Remove, for a store that may have packs. CollectSealed frees the chunks.
// loose says that new files still have loose chunks, so every collection scans the store.
func (s *Store) RemoveSealed(ctx context.Context, name string, loose bool) error {
	d, err := s.readDraft(ctx, writerKey(name))
	if err == nil {
		err = s.abandon(ctx, writerKey(name), d)
	}
	if err = ignore.Error(err, s.faults.Missing); err != nil {
		return err
	}
	manifest, _ := s.readEncoded(ctx, name+ManifestSuffix) // without it, a scan finds the families
	families := familiesOf(manifest)
	if len(families) == 0 && !loose {
		families = []string{anyFamily}
	}
	if err := s.enqueue(ctx, name, families...); err != nil {
		return err
	}
	return s.Remove(ctx, name)
}

// entry is the record of a file's removal.
type entry struct {
	key, file string
	queued    time.Time
}

// job is the queued work in one family.
type job struct {
	entries  []entry
	deferred time.Time // since when garbage waits for a trim, or zero
}

func (j job) due() bool { return !j.deferred.IsZero() && time.Since(j.deferred) >= EraseAfter }

func (s *Store) listQueue(ctx context.Context) (map[string]job, error) {
	jobs := map[string]job{}
	return jobs, s.blobs.List(ctx, queueDir, func(key string, i blob.Info) error {
		p := strings.Split(path.Base(key), ".")
		j := jobs[p[0]]
		if len(p) == 3 && p[1] == lateFile && time.Since(i.Modified) < lateAfter {
			return nil
		} else if len(p) == 3 {
			j.entries = append(j.entries, entry{key, p[1], i.Modified})
		} else if key == trimKey(p[0]) {
			j.deferred = i.Modified
		}
		jobs[p[0]] = j
		return nil
	})
}

// removed returns the entries whose manifests are gone. The others are from a removal that is in progress or
// was interrupted, or from a write that succeeded but left its draft. They expire.
func (s *Store) removed(ctx context.Context, entries []entry) ([]entry, error) {
	entries = slices.Clone(entries)
	err := each(ctx, len(entries), func(i int) error {
		e := entries[i]
		exists, err := s.blobs.Has(ctx, e.file+ManifestSuffix)
		if !exists {
			return err
		}
		if entries[i] = (entry{}); time.Since(e.queued) > abandonedAfter {
			return s.blobs.Remove(ctx, e.key)
		}
		return nil
	})
	return slices.DeleteFunc(entries, func(e entry) bool { return e.key == "" }), err
}

func (s *Store) dequeue(ctx context.Context, entries []entry) error {
	return each(ctx, len(entries), func(i int) error { return s.blobs.Remove(ctx, entries[i].key) })
}

// writers returns the drafts that cover a family, by the names of their files.
func (c *packCollection) writers(ctx context.Context, family string) (map[string]draft, error) {
	drafts := map[string]draft{}
	return drafts, c.blobs.List(ctx, writersDir, func(key string, i blob.Info) error {
		known, _ := c.drafts.Load(key)
		d, ok := known.(draft)
		if !ok && i.Size > 0 { // a hold is empty
			var err error
			if d, err = c.readDraft(ctx, key); err != nil {
				return ignore.Error(err, c.faults.Missing) // the write has ended
			}
			c.drafts.Store(key, d)
		}
		if d.began = i.Modified; len(d.Families) == 0 || slices.Contains(d.Families, family) {
			drafts[strings.TrimSuffix(path.Base(key), draftSuffix)] = d
		}
		return nil
	})
}

// expireDrafts abandons the writes of processes that have crashed.
func (s *Store) expireDrafts(ctx context.Context) error {
	return s.blobs.List(ctx, writersDir, func(key string, i blob.Info) error {
		if time.Since(i.Modified) <= abandonedAfter {
			return nil
		}
		d, err := s.readDraft(ctx, key)
		if err != nil {
			return ignore.Error(err, s.faults.Missing)
		}
		return s.abandon(ctx, key, d)
	})
}
