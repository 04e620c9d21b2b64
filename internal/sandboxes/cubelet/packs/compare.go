package packs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"sync/atomic"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

const (
	// maxRuns bounds the memory for an untrusted export. It takes 16 GiB of pages to exceed it.
	maxRuns = 4 << 20
	// Beyond maxPieces, ranges with many small changes are rewritten whole, which bounds the memory of a save.
	maxPieces = 128 << 10
	// taskPages is how much one worker reads in sequence.
	taskPages = 16 * batchPages
)

// piece is a part of the area that is being saved, and says where its contents are now.
type piece struct {
	extent
	live     io.ReaderAt // a file of the frozen sandbox, in place of the pack
	write    bool        // it goes into the new pack
	verified bool
}

func (p piece) slice(from, to int64) piece {
	p.extent = p.extent.slice(from, to)
	return p
}

// read fills buffer with a piece of at most a batch.
func (p piece) read(buffer *batch) (data []byte, damaged pageSet, _ error) {
	if data = buffer[:p.count*PageSize]; p.live == nil {
		return data, p.pack.read(data, p.at), nil
	}
	if _, err := p.live.ReadAt(data, p.at*PageSize); err != nil {
		return nil, 0, fmt.Errorf("reading the sandbox's pages: %w", err)
	}
	return data, 0, nil
}

func appendPiece(list []piece, p piece) []piece {
	if len(list) > 0 {
		last := &list[len(list)-1]
		if last.continuesWith(p.extent) && last.live == p.live && last.write == p.write && last.verified == p.verified && last.count < taskPages {
			last.count += p.count
			return list
		}
	}
	return append(list, p)
}

// locate validates the runs of an export, and turns them into pieces.
func (d *draft) locate(runs iter.Seq2[runtime.Run, error], limit int64) (pieces []piece, _ error) {
	const maxBytes = maxPages * PageSize / 2
	var end, total int64
	for r, err := range runs {
		switch total += r.Length; {
		case err != nil:
			return nil, err
		case r.Offset < end || r.Length <= 0 || r.At < 0 || max(r.Offset, r.Length, r.At) > maxBytes || (r.Offset|r.Length|r.At)%PageSize != 0:
			return nil, fmt.Errorf("a run of pages: %w", errFormat)
		case total > limit || len(pieces) > maxRuns:
			return nil, errTooLarge(limit)
		}
		end = r.Offset + r.Length
		whole := piece{extent: extent{page: r.Offset / PageSize, count: r.Length / PageSize, at: r.At / PageSize}, live: r.From, write: true}
		for e := range d.origin.between(whole.page, whole.end()) {
			switch {
			case r.From != nil:
				pieces = appendPiece(pieces, whole.slice(e.page, e.end()))
			case e.pack != nil:
				pieces = appendPiece(pieces, piece{extent: e})
			default:
				return nil, savedstate.Damaged(indexFile, errors.New("the state that the sandbox started from lacks a page"))
			}
		}
	}
	return pieces, nil
}

// compare replaces the pages that the base has too by references to them. It compares the bytes, so any
// base is correct, and a damaged page is never reused.
func (d *draft) compare(ctx context.Context, pieces []piece) error {
	results := make([][]piece, len(pieces))
	var total atomic.Int64
	err := parallel(ctx, len(pieces), func(n int, buffer *batch) error {
		other := batches.Get().(*batch)
		defer batches.Put(other)
		for old := range d.base.between(pieces[n].page, pieces[n].end()) {
			now := pieces[n].slice(old.page, old.end())
			if old.pack == nil || old == now.extent {
				results[n] = appendPiece(results[n], now)
				continue
			}
			data, damaged, err := now.read(buffer)
			if err != nil {
				return err
			}
			damaged |= old.pack.read(other[:len(data)], old.at)
			for i := range old.count {
				p := now
				if !damaged.has(i) && bytes.Equal(pageOf(data, i), pageOf(other[:], i)) {
					p = piece{extent: old, verified: true}
				}
				results[n] = appendPiece(results[n], p.slice(old.page+i, old.page+i+1))
			}
		}
		if total.Add(int64(len(results[n]))) > maxPieces && len(results[n]) > taskPages/16 {
			results[n] = pieces[n : n+1]
		}
		return nil
	})
	d.pieces = slices.Concat(results...)
	return err
}
