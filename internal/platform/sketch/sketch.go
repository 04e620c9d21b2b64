// Package sketch estimates how much of a file other files contain, from a small sample of its chunks.
//
// The chunks' hashes are divided among bins, and a sketch has a mark for the lowest hash of each bin (MinHash).
// If a file has a share of another's chunks and few of its own, about that share of their marks is equal.
// Sketches are stored, so the choice of marks must not change.
package sketch

import (
	"encoding/binary"
	"iter"
	"strings"
)

const (
	markLength = 3
	noMark     = "---" // of an empty bin
	alphabet   = "abcdefghijklmnopqrstuvwxyz234567"
)

// Sketch is text that can be part of a file name. An empty one matches nothing, and neither do two with
// different numbers of bins.
type Sketch string

// Of returns the sketch of the chunks with these hashes. It ignores zero hashes, which stand for holes.
func Of[Hash ~[32]byte](hashes iter.Seq[Hash], bins int) Sketch {
	lowest, text := make([]uint64, bins), []byte(strings.Repeat(noMark, bins))
	for hash := range hashes {
		h := [32]byte(hash)
		bin, rank := int(binary.BigEndian.Uint16(h[:]))%bins, binary.BigEndian.Uint64(h[2:])
		if rank == 0 || lowest[bin] != 0 && lowest[bin] <= rank {
			continue
		}
		lowest[bin] = rank
		for i := range markLength {
			text[bin*markLength+i] = alphabet[int(h[10+i])%len(alphabet)]
		}
	}
	return Sketch(text)
}

// mark is the sample of one bin.
type mark struct {
	at   int // in the text
	text Sketch
}

func (s Sketch) marks() (list []mark) {
	for at := 0; at+markLength <= len(s); at += markLength {
		if text := s[at : at+markLength]; text != noMark {
			list = append(list, mark{at, text})
		}
	}
	return list
}

// Cover returns the indexes of at most limit candidates that together have the most of s. Each adds more than
// those after it would, and the earlier candidate wins a tie.
func (s Sketch) Cover(candidates []Sketch, limit int) (chosen []int) {
	for wanted := s.marks(); len(chosen) < limit; {
		best, rest := -1, wanted
		for i, c := range candidates {
			if len(c) != len(s) {
				continue
			}
			if lacks := c.lacking(wanted); len(lacks) < len(rest) {
				best, rest = i, lacks
			}
		}
		if best < 0 {
			break
		}
		chosen, wanted = append(chosen, best), rest
	}
	return chosen
}

func (s Sketch) lacking(marks []mark) (lacks []mark) {
	for _, m := range marks {
		if s[m.at:m.at+markLength] != m.text {
			lacks = append(lacks, m)
		}
	}
	return lacks
}

// Union is the marks of many sketches with the same number of bins.
type Union map[mark]bool

// Add adds the marks of s.
func (u Union) Add(s Sketch) {
	for _, m := range s.marks() {
		u[m] = true
	}
}

// Share estimates the part of the file of s that the union's files have, from 0 to 1.
func (u Union) Share(s Sketch) float64 {
	marks, found := s.marks(), 0
	for _, m := range marks {
		if u[m] {
			found++
		}
	}
	return float64(found) / float64(max(1, len(marks)))
}
