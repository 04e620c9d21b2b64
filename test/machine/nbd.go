package machine

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"sync/atomic"
)

// Constants of the Network Block Device protocol, with its old style of negotiation.
const (
	nbdGreeting = "NBDMAGIC\x00\x00\x42\x02\x81\x86\x12\x53"
	nbdCanFlush = 1<<0 | 1<<2
	nbdReply    = 0x67446698
	nbdRead     = 0
	nbdWrite    = 1
	nbdFlush    = 3
	cacheBlock  = 4096
)

// cachingDisk is a disk with a volatile cache: a write reaches its image only with a flush.
type cachingDisk struct {
	image *os.File
	cache map[int64][]byte // by offset
	// Once doomed is set, the next flush calls cut instead. The cache is then at its fullest.
	doomed atomic.Bool
	cut    func()
}

// serve answers one client, until that disconnects.
func (d *cachingDisk) serve(l net.Listener) error {
	info, err := d.image.Stat()
	if err != nil {
		return err
	}
	conn, err := l.Accept()
	if err != nil {
		return err
	}
	defer conn.Close()
	be, in := binary.BigEndian, bufio.NewReader(conn)
	reply := append(be.AppendUint32(be.AppendUint64([]byte(nbdGreeting), uint64(info.Size())), nbdCanFlush), make([]byte, 124)...)
	for {
		var r struct {
			Magic          uint32
			Flags, Command uint16
			Cookie         uint64
			Offset         int64
			Length         uint32
		}
		if _, err := conn.Write(reply); errors.Join(err, binary.Read(in, be, &r)) != nil {
			return nil // The power is gone.
		}
		data := make([]byte, r.Length)
		reply = be.AppendUint64(be.AppendUint32(be.AppendUint32(nil, nbdReply), 0), r.Cookie)
		switch r.Command {
		case nbdRead:
			err = d.transfer(data, r.Offset, false)
			reply = append(reply, data...)
		case nbdWrite:
			if _, err := io.ReadFull(in, data); err != nil {
				return nil
			}
			err = d.transfer(data, r.Offset, true)
		case nbdFlush:
			if d.doomed.Load() {
				d.cut()
				_, _ = io.Copy(io.Discard, in) // An error of the disk must not reach the machine.
				return nil
			}
			err = d.flush(func() bool { return true })
		default:
			err = fmt.Errorf("unexpected command %d", r.Command)
		}
		if err != nil {
			return err
		}
	}
}

func (d *cachingDisk) transfer(data []byte, offset int64, write bool) error {
	for len(data) > 0 {
		start := offset / cacheBlock * cacheBlock
		block, cached := d.cache[start]
		if !cached {
			block = make([]byte, cacheBlock)
			if _, err := d.image.ReadAt(block, start); err != nil {
				return err
			}
		}
		part := block[offset-start:]
		n := min(len(part), len(data))
		if write {
			copy(part, data)
			d.cache[start] = block
		} else {
			copy(data, part)
		}
		data, offset = data[n:], offset+int64(n)
	}
	return nil
}

// flush empties the cache, and writes the blocks that keep selects.
func (d *cachingDisk) flush(keep func() bool) error {
	for _, offset := range slices.Sorted(maps.Keys(d.cache)) {
		if keep() {
			if _, err := d.image.WriteAt(d.cache[offset], offset); err != nil {
				return err
			}
		}
	}
	clear(d.cache)
	return nil
}
