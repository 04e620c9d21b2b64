package vmimage

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"os"
)

// RAMName is the ID that a machine's memory must have in QEMU.
const RAMName = "ram"

const (
	pageBytes = 4096
	// maxDeviceBytes bounds the state of the devices and the firmware.
	maxDeviceBytes = 256 << 20
)

var errLayout = errors.New("QEMU has saved the memory in an unknown layout")

// WithoutRAM copies a migration file in QEMU's mapped-ram format, but marks all pages of the machine's memory
// as absent. Loading the copy leaves that memory as it is, so it can be a mapping of the original from
// pagesOffset on.
//
// The file lists its blocks of memory by falling size. Each has a name, a length, a version, a page size, and
// the offsets of a bitmap of present pages and of the pages.
func WithoutRAM(to, from string, ramBytes int64) (pagesOffset int64, err error) {
	be := binary.BigEndian
	header := append([]byte{byte(len(RAMName))}, RAMName...)
	header = be.AppendUint64(be.AppendUint32(be.AppendUint64(header, uint64(ramBytes)), 1), pageBytes)
	err = derive(to, from, func(out, in *os.File, size int64) error {
		head := make([]byte, pageBytes)
		if err := readBlock(in, head, 0); err != nil {
			return err
		}
		_, offsets, _ := bytes.Cut(head, header)
		if len(offsets) < 16 {
			return errLayout
		}
		head, pagesOffset = head[:len(head)-len(offsets)+16], int64(be.Uint64(offsets[8:]))
		rest := size - ramBytes - pagesOffset
		if be.Uint64(offsets) != uint64(len(head)) || pagesOffset <= 0 || pagesOffset > size || pagesOffset%pageBytes != 0 || rest <= 0 || rest > maxDeviceBytes {
			return errLayout
		}
		_, err := out.Write(head)
		for at, block := size-rest, make([]byte, blockBytes); at < size && err == nil; at += blockBytes {
			if err = readBlock(in, block, at); err == nil && !isZero(block) {
				_, err = out.WriteAt(block, at)
			}
		}
		return cmp.Or(err, out.Truncate(size))
	})
	return pagesOffset, err
}
