package volume

import (
	"fmt"
	"hash/crc32"
	"os"
	"slices"
)

// Offsets of the superblock in an image, and of fields in the superblock.
const (
	superOffset    = 1024
	incompatOffset = 0x60
	versionOffset  = 0x178 // s_kbytes_written
	checksumOffset = 0x3FC
)

const needsRecovery = 0x4 // an incompatible feature

type superblock [1024]byte

func readSuperblock(image *os.File) (*superblock, error) {
	var b superblock
	_, err := image.ReadAt(b[:], superOffset)
	return &b, err
}

func (b *superblock) word(at int) uint32 { return le.Uint32(b[at:]) }

func (b *superblock) checksum() uint32 {
	return ^crc32.Checksum(b[:checksumOffset], crc32.MakeTable(crc32.Castagnoli))
}

func (b *superblock) setVersion(version int64) {
	le.PutUint64(b[versionOffset:], uint64(version))
	le.PutUint32(b[checksumOffset:], b.checksum())
}

// foreign names a setting that neither format nor a mount gives a volume of size bytes, or returns "".
// e2fsck accepts such settings, but they make the kernel run more code or open other devices.
func (b *superblock) foreign(size int64) string {
	const (
		hasJournal, metadataChecksums = 0x4, 0x400

		compat   = hasJournal | 0x8 | 0x20 | 0x200                   // ext_attr, dir_index, sparse_super2
		incompat = needsRecovery | 0x2 | 0x40 | 0x80 | 0x200         // filetype, extent, 64bit, flex_bg
		readOnly = metadataChecksums | 0x1 | 0x2 | 0x8 | 0x20 | 0x40 // sparse_super, large_file, huge_file, dir_nlink, extra_isize

		journalInode, xattrsAndACLs, panicOnError = 8, 0xC, 3
	)
	set := func(from, to int) bool { return slices.Max(b[from:to]) != 0 }
	added := [3]uint32{b.word(0x5C) &^ compat, b.word(incompatOffset) &^ incompat, b.word(0x64) &^ readOnly}
	switch {
	case le.Uint16(b[0x38:]) != 0xEF53:
		return "no ext4 superblock"
	case b.word(0x64)&metadataChecksums == 0 || b.word(checksumOffset) != b.checksum():
		return "no valid superblock checksum"
	case added != [3]uint32{}:
		return fmt.Sprintf("added features (compat %#x, incompat %#x, ro_compat %#x)", added[0], added[1], added[2])
	case b.word(0x5C)&hasJournal == 0 || b.word(0xE0) != journalInode || set(0xD0, 0xE0) || set(0xE4, 0xE8):
		return "an external journal, or none"
	case b.word(0x100) != xattrsAndACLs || set(0x200, 0x240) || le.Uint16(b[0x3C:]) == panicOnError:
		return "stored mount options"
	case set(0x240, 0x248) || set(0x26C, 0x270) || set(0x280, 0x284):
		return "quota or orphan files"
	case b.word(0x48) != 0 || b.word(0x4C) != 1 || b.word(0x54) != 11: // creator, revision, first inode
		return "another revision of the format"
	case b.word(0x18) != 2 || le.Uint16(b[0x58:]) != 256 || le.Uint16(b[0xFE:]) != 64:
		return "another size of blocks, inodes or group descriptors"
	case b.word(0x150) != 0 || int64(b.word(0x04)) > size/blockBytes:
		return "more blocks than the volume"
	}
	return ""
}
