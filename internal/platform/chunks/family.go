package chunks

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/sketch"
)

const (
	// PacksDir holds all keys of packed files but their manifests.
	PacksDir = "packs"

	familiesDir = PacksDir + "/data"
	writersDir  = PacksDir + "/writers"
	queueDir    = PacksDir + "/queue"

	familyDigits  = 32
	lineageDigits = 8
	anyFamily     = "any"

	maxBases = 3 // besides the file's own lineage
)

func digits(text string, n int) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:n/2])
}

// family is one listing of the objects of files that may share packs.
type family struct {
	id    string
	packs map[string][]version
	refs  map[string]refs      // by the name of the file
	dead  map[string]time.Time // likewise
}

// refs is the object with a file's tables.
type refs struct {
	key, file, lineage string
	serial             int // orders the writes of a family
}

func (f *family) dir() string                { return familiesDir + "/" + f.id }
func (f *family) deadKey(file string) string { return f.dir() + "/" + file + ".dead" }

func (f *family) packKey(pack string, slots slotSet) string {
	return fmt.Sprintf("%s/%s.%s.pack", f.dir(), pack, slots)
}

func (f *family) nextRefsKey(file, lineage string) string {
	serial := 0
	for _, r := range f.refs {
		serial = max(serial, r.serial)
	}
	return fmt.Sprintf("%s/%s.%s.%d.refs", f.dir(), file, lineage, serial+1)
}

func (s *Store) listFamily(ctx context.Context, id string) (*family, error) {
	f := &family{id, map[string][]version{}, map[string]refs{}, map[string]time.Time{}}
	return f, s.blobs.List(ctx, f.dir(), func(key string, i blob.Info) error {
		switch p := strings.Split(path.Base(key), "."); {
		case len(p) == 2 && p[1] == "dead":
			f.dead[p[0]] = i.Modified
		case len(p) == 3 && p[2] == "pack":
			v := version{key: key, size: i.Size}
			if b, err := hex.DecodeString(p[1]); err == nil && copy(v.slots[:], b) == len(b) {
				f.packs[p[0]] = append(f.packs[p[0]], v)
			}
		case len(p) == 4 && p[3] == "refs":
			serial, _ := strconv.Atoi(p[2]) // it only guides the choice of bases
			f.refs[p[0]] = refs{key, p[0], p[1], serial}
		}
		return nil
	})
}

// bases returns the files that a write builds on, newest first: the last of its own lineage and of a few others.
func (f *family) bases(lineage string) (list []refs) {
	seen := map[string]bool{}
	for _, r := range f.alive() {
		if !seen[r.lineage] && (len(list) < maxBases || r.lineage == lineage) {
			list, seen[r.lineage] = append(list, r), true
		}
	}
	return list
}

// similar is bases for a plain file: the few that together have most of it, and then the newest.
func (f *family) similar(to sketch.Sketch) (list []refs) {
	alive := f.alive()
	sketches := make([]sketch.Sketch, len(alive))
	for i, r := range alive {
		sketches[i] = sketch.Sketch(r.lineage)
	}
	for _, i := range to.Cover(sketches, maxBases) {
		list = append(list, alive[i])
	}
	for _, r := range alive[:min(len(alive), maxBases)] {
		if !slices.Contains(list, r) {
			list = append(list, r)
		}
	}
	return list
}

// alive returns the files that a write may build on, newest first.
func (f *family) alive() []refs {
	all := slices.SortedFunc(maps.Values(f.refs), func(a, b refs) int { return cmp.Or(b.serial-a.serial, strings.Compare(b.file, a.file)) })
	return slices.DeleteFunc(all, func(r refs) bool {
		_, dead := f.dead[r.file]
		return dead
	})
}
