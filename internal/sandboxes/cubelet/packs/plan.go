package packs

import (
	"cmp"
	"maps"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
)

// usage counts the pages that stay in each pack, and those of the new one.
func (d *draft) usage() (live map[*pack]int64, written int64) {
	live = map[*pack]int64{}
	for _, p := range d.pieces {
		if p.write {
			written += p.count
		} else {
			live[p.pack] += p.count
		}
	}
	return live, written
}

// keepOnly moves the pages of all other packs into the new one.
func (d *draft) keepOnly(kept []*pack) {
	for i, p := range d.pieces {
		d.pieces[i].write = p.write || !slices.Contains(kept, p.pack)
	}
}

// retirePacks bounds the number of packs and their dead pages.
func (d *draft) retirePacks() {
	live, written := d.usage()
	// A pack that is under a quarter live frees much more than its rewrite costs.
	kept := slices.DeleteFunc(slices.Collect(maps.Keys(live)), func(p *pack) bool { return p.suspect() || 4*live[p] < p.pages })
	slices.SortFunc(kept, func(a, b *pack) int { return cmp.Or(cmp.Compare(live[a], live[b]), cmp.Compare(a.id, b.id)) })
	excess := func(p *pack) int64 { return p.pages - headerPages(p.pages) - 2*live[p] } // of dead over live pages
	total := -written
	for _, p := range kept {
		total += excess(p)
	}
	if total > 0 {
		kept = slices.DeleteFunc(kept, func(p *pack) bool { return excess(p) > 0 })
	}
	if len(kept) >= maxPacks {
		// Merging all packs of a similar size at once rewrites each page only a few times.
		for merged := int64(0); len(kept) >= maxPacks-2 || len(kept) > 0 && 2*live[kept[0]] <= merged; kept = kept[1:] {
			merged += live[kept[0]]
		}
	}
	d.keepOnly(kept)
}

// defragment keeps memory shareable. A restore maps only extents of some length, a unit, and copies the others. Where
// those take more than a sixteenth of a window, each unit with a seam between extents is rewritten.
func (d *draft) defragment() {
	const windowUnits, minUnit, maxMappings = 32, 16, 8192 // the last two as in the patch that shares memory
	var total int64
	var extents []piece // as they will be
	for _, p := range d.pieces {
		total += p.count
		if p.write {
			p.pack, p.at = nil, p.page
		}
		if n := len(extents) - 1; n >= 0 && extents[n].continuesWith(p.extent) {
			extents[n].count += p.count
		} else {
			extents = append(extents, p)
		}
	}
	unit := max(minUnit, int64(1)<<bits.Len64(uint64(total/maxMappings)))
	window := unit * windowUnits
	seam := func(i int) bool { return i > 0 && i < len(extents) && extents[i-1].end() == extents[i].page }
	short, rewrite := map[int64]int64{}, map[int64]bool{}
	for i, e := range extents {
		if e.count < unit && (seam(i) || seam(i+1)) {
			short[e.page/window] += e.count
		}
	}
	for i, e := range extents {
		if seam(i) && e.page%unit != 0 && short[e.page/window] > window/16 {
			rewrite[e.page/unit] = true
		}
	}
	var pieces []piece
	for _, whole := range d.pieces {
		for u := whole.page / unit; u*unit < whole.end(); u++ {
			p := whole.slice(u*unit, (u+1)*unit)
			p.write = p.write || rewrite[u]
			pieces = appendPiece(pieces, p)
		}
	}
	d.pieces = pieces
}

// linkPacks puts the packs that stay into the directory. One that was deleted meanwhile, or has too many
// links, is still open, so its pages are copied.
func (d *draft) linkPacks() {
	live, _ := d.usage()
	for p := range live {
		if path := filepath.Join(d.Dir, packName(p.id)); os.Link(p.path, path) == nil {
			p.path, d.result.packs = path, append(d.result.packs, p)
		}
	}
	d.keepOnly(d.result.packs)
}
