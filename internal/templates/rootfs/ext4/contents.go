package ext4

import (
	"io"
	"sort"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	maxExtentDepth = 5
	unwritten      = 32768 // longer lengths mark an extent that is allocated but reads as zeros
)

// Contents reads a file. Each read walks the extent tree, so memory use does not depend on the number of
// extents. It is safe for concurrent use.
type Contents struct {
	im *Image
	s  Stat
}

// Contents returns the contents of a regular file.
func (im *Image) Contents(s Stat) (*Contents, error) {
	if s.flags&flagExtents == 0 && s.Size > 0 {
		return nil, unsupported("inode %d: contents without extents", s.Inode)
	}
	switch s.Mode & modeType {
	case modeRegular, modeSymlink, modeDir:
		return &Contents{im, s}, nil
	}
	return nil, fault.New(fault.InvalidInput, "inode %d has no contents", s.Inode)
}

// Size returns the file size.
func (c *Contents) Size() int64 { return c.s.Size }

// Reader returns a reader for the whole file, including holes. A small image can hold a 16 TiB sparse file;
// Image.Extents reports the stored ranges.
func (c *Contents) Reader() io.Reader { return io.NewSectionReader(c, 0, c.s.Size) }

// ReadAt implements io.ReaderAt. Holes read as zeros.
func (c *Contents) ReadAt(p []byte, off int64) (int, error) {
	if off < 0 {
		return 0, fault.New(fault.InvalidInput, "read at a negative offset")
	}
	done := 0
	for done < len(p) && off < c.s.Size {
		m, err := c.im.find(c.s, off/blockSize)
		if err != nil {
			return done, err
		}
		skip := off - m.lblk*blockSize
		n := min(int64(len(p)-done), m.n*blockSize-skip, c.s.Size-off)
		part := p[done : done+int(n)]
		if m.phys == 0 {
			clear(part)
		} else if err := readFull(c.im.r, part, m.phys*blockSize+skip); err != nil {
			return done, err
		}
		done += int(n)
		off += n
	}
	if done < len(p) {
		return done, io.EOF
	}
	return done, nil
}

// FirstBlock returns the block at which a file's contents start, or 0 if they start with a hole.
func (im *Image) FirstBlock(s Stat) (int64, error) {
	m, err := im.find(s, 0)
	return m.phys, err
}

// mapping is n contiguous blocks of a file, or a hole if phys is 0.
type mapping struct{ lblk, n, phys int64 }

// find returns the mapping that holds block lblk.
func (im *Image) find(s Stat, lblk int64) (mapping, error) {
	node := s.body[:]
	var block [blockSize]byte
	depth, hole := -1, int64(1)<<32
	for range maxExtentDepth + 1 {
		h, err := parseExtentNode(s, node, depth)
		if err != nil {
			return mapping{}, err
		}
		depth = h.depth
		// i is the first entry after lblk.
		i := sort.Search(h.entries, func(i int) bool { return int64(le.Uint32(node[extentLen*(i+1):])) > lblk })
		if i < h.entries {
			hole = min(hole, int64(le.Uint32(node[extentLen*(i+1):])))
		}
		if depth == 0 {
			return im.leafMapping(s, node, i, lblk, hole)
		}
		if i == 0 {
			return mapping{lblk: lblk, n: hole - lblk}, nil
		}
		_, blk := parseIndex(node[extentLen*i:])
		if err := im.readExtentBlock(s, blk, block[:]); err != nil {
			return mapping{}, err
		}
		node = block[:]
	}
	return mapping{}, damaged("inode %d: its extent tree is too deep", s.Inode)
}

func (im *Image) leafMapping(s Stat, node []byte, i int, lblk, hole int64) (mapping, error) {
	if i > 0 {
		m, zero, err := im.parseExtent(s, node[extentLen*i:])
		if err != nil {
			return mapping{}, err
		}
		if lblk < m.lblk+m.n {
			if zero {
				m.phys = 0
			}
			return m, nil
		}
	}
	return mapping{lblk: lblk, n: hole - lblk}, nil
}

type extentHeader struct{ entries, depth int }

// parseExtentNode validates a node's header. parentDepth is -1 for the root.
func parseExtentNode(s Stat, b []byte, parentDepth int) (extentHeader, error) {
	h := extentHeader{int(le.Uint16(b[2:])), int(le.Uint16(b[6:]))}
	limit := int(le.Uint16(b[4:]))
	switch {
	case le.Uint16(b) != extentMagic:
		return h, damaged("inode %d: missing extent header", s.Inode)
	case h.entries > limit || extentLen*(limit+1) > len(b):
		return h, damaged("inode %d: extent node has an invalid entry count %d", s.Inode, h.entries)
	case parentDepth < 0 && h.depth > maxExtentDepth || parentDepth >= 0 && (h.depth != parentDepth-1 || h.entries == 0):
		return h, damaged("inode %d: its extent tree has the wrong depth", s.Inode)
	}
	return h, nil
}

func parseIndex(b []byte) (lblk, blk int64) {
	return int64(le.Uint32(b)), int64(le.Uint32(b[4:])) | int64(le.Uint16(b[8:]))<<32
}

func (im *Image) parseExtent(s Stat, b []byte) (m mapping, zero bool, err error) {
	m = mapping{lblk: int64(le.Uint32(b)), n: int64(le.Uint16(b[4:])), phys: int64(le.Uint32(b[8:])) | int64(le.Uint16(b[6:]))<<32}
	if m.n > unwritten {
		m.n, zero = m.n-unwritten, true
	}
	if m.n == 0 || !im.inBounds(m.phys, m.n) {
		return m, zero, damaged("inode %d: invalid extent of %d blocks at %d", s.Inode, m.n, m.phys)
	}
	return m, zero, nil
}

func (im *Image) readExtentBlock(s Stat, blk int64, b []byte) error {
	if err := im.readBlock(blk, b); err != nil {
		return err
	}
	if !im.csum {
		return nil
	}
	limit := int(le.Uint16(b[4:]))
	if extentLen*(limit+1)+4 > blockSize {
		return damaged("inode %d: extent node has an invalid entry count %d", s.Inode, limit)
	}
	if sum, at := extentSum(inodeSeed(im.seed, s.Inode, s.gen), b, limit); sum != le.Uint32(b[at:]) {
		return damaged("inode %d: an extent node has a wrong checksum", s.Inode)
	}
	return nil
}

// Extents calls fn for each stored byte range of a file, in order.
func (im *Image) Extents(s Stat, fn func(Segment) error) error {
	return im.eachExtent(s, func(int64) error { return nil }, func(m mapping, zero bool) error {
		if zero {
			return nil
		}
		return fn(Segment{m.lblk * blockSize, m.n * blockSize})
	})
}

// eachExtent calls node before reading each block of the extent tree, and fn for each extent. It enforces
// ascending order, so even a crafted tree cannot yield more extents than a file has blocks.
func (im *Image) eachExtent(s Stat, node func(blk int64) error, fn func(m mapping, zero bool) error) error {
	if s.flags&flagExtents == 0 {
		return nil
	}
	next := int64(0)
	budget := im.info.Blocks // a tree cannot have more nodes than the image has blocks
	var visit func(b []byte, parentDepth int) error
	visit = func(b []byte, parentDepth int) error {
		h, err := parseExtentNode(s, b, parentDepth)
		if err != nil {
			return err
		}
		for i := 1; i <= h.entries; i++ {
			e := b[extentLen*i:]
			if h.depth == 0 {
				m, zero, err := im.parseExtent(s, e)
				if err != nil {
					return err
				}
				if m.lblk < next {
					return damaged("inode %d: its extents overlap or are out of order", s.Inode)
				}
				next = m.lblk + m.n
				if err := fn(m, zero); err != nil {
					return err
				}
				continue
			}
			lblk, blk := parseIndex(e)
			if lblk < next || budget == 0 {
				return damaged("inode %d: its extents overlap or are out of order", s.Inode)
			}
			budget--
			if err := node(blk); err != nil {
				return err
			}
			child := make([]byte, blockSize)
			if err := im.readExtentBlock(s, blk, child); err != nil {
				return err
			}
			if int64(le.Uint32(child[extentLen:])) != lblk {
				return damaged("inode %d: an extent node does not start at the block in its index", s.Inode)
			}
			if err := visit(child, h.depth); err != nil {
				return err
			}
		}
		return nil
	}
	return visit(s.body[:], -1)
}
