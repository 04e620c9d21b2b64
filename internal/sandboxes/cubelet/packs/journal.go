package packs

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// A journal describes the upper directory of a running sandbox's root, whose contents are in another file. The
// sandbox's kernel writes it, so it is untrusted. It has two logs, and begins the other one when a log has grown long.
//
// A log is a series of frames. A frame has the length of its records and the CRC-32C of all of the log's records up to its
// end, as two little-endian numbers of four bytes, and then the records. A record is its kind, its length and one of these:
//
//   - an inode's number, and an entry of the list without a name. The length and the offset follow for each run of its
//     pages that is only in the packs from which the sandbox started, and then a zero;
//   - the numbers of a directory and of its child, and the child's name. A child with the number zero has been removed;
//   - the number of a commit, and that of the root. The records before a commit count only once it is complete.
const (
	inodeRecord = iota
	nameRecord
	commitRecord
)

const (
	frameHeader = 8
	// recordCost is about the memory that a record takes beyond its bytes.
	recordCost = 64
)

// ErrNoCommit means that a journal has no complete commit.
var ErrNoCommit = errors.New("the journal has no commit")

// Journal is the state of a journal at its latest commit.
type Journal struct {
	Log int // the index of the log that has this commit

	root     int64
	inodes   map[int64][]byte
	children map[int64]map[string]int64
	limit    int64
}

// commit locates the end of a commit in a log.
type commit struct{ number, root, records int64 }

// ReadJournal reads logs that may end anywhere. It uses about limit bytes of memory at most. Errors that the logs'
// contents cause are fault.MemoryImageDamaged.
func ReadJournal(ctx context.Context, logs []io.ReaderAt, limit int64) (*Journal, error) {
	j := &Journal{inodes: map[int64][]byte{}, children: map[int64]map[string]int64{}, limit: limit}
	var latest commit
	for n, log := range logs {
		err := eachRecord(ctx, log, limit, func(index, kind int64, d *record) {
			if kind != commitRecord {
				return
			}
			if c := (commit{number: d.number(), root: d.number(), records: index}); d.err == nil && c.number > latest.number {
				latest, j.Log = c, n
			}
		})
		if err != nil {
			return nil, err
		}
	}
	if latest.number == 0 {
		return nil, ErrNoCommit
	}
	j.root = latest.root
	return j, eachRecord(ctx, logs[j.Log], limit, func(index, kind int64, d *record) {
		if index < latest.records {
			j.apply(kind, d)
		}
	})
}

func (j *Journal) apply(kind int64, d *record) {
	switch kind {
	case inodeRecord:
		number := d.number()
		j.inodes[number] = bytes.Clone(d.rest())
	case nameRecord:
		parent, child, name := d.number(), d.number(), d.text()
		if j.children[parent] == nil {
			j.children[parent] = map[string]int64{}
		}
		j.children[parent][name] = child
		if child == 0 {
			delete(j.children[parent], name)
		}
	default:
		d.require(kind == commitRecord)
	}
}

// eachRecord visits the records of a log, up to the first frame that a crash has left incomplete.
func eachRecord(ctx context.Context, log io.ReaderAt, limit int64, visit func(index, kind int64, d *record)) error {
	in := bufio.NewReaderSize(io.NewSectionReader(log, 0, math.MaxInt64), 64<<10)
	var frame bytes.Buffer
	var sum uint32
	var index int64
	records, one := newRecord(), newRecord()
	for remaining := limit; ctx.Err() == nil; {
		var header [frameHeader]byte
		_, err := io.ReadFull(in, header[:])
		length := int64(binary.LittleEndian.Uint32(header[:]))
		frame.Reset()
		if err == nil {
			_, err = io.CopyN(&frame, in, min(length, limit))
		}
		if err != nil {
			return ignore.Error(ignore.Error(err, io.EOF), io.ErrUnexpectedEOF)
		}
		sum = crc32.Update(sum, castagnoli(), frame.Bytes())
		if length == 0 || sum != binary.LittleEndian.Uint32(header[4:]) {
			return nil
		}
		for rest := frame.Bytes(); len(rest) > 0; index++ {
			records.reset(rest)
			kind, size := records.number(), records.upTo(int64(len(rest)))
			rest = records.rest()
			remaining -= size + recordCost
			records.require(size <= int64(len(rest)) && remaining >= 0)
			if records.err != nil {
				return errJournal(records.err)
			}
			one.reset(rest[:size])
			visit(index, kind, one)
			if one.err != nil {
				return errJournal(one.err)
			}
			rest = rest[size:]
		}
	}
	return ctx.Err()
}

func errJournal(err error) error { return savedstate.DamagedFile("the journal", err) }

// record is a decoder of bytes in memory.
type record struct {
	decoder
	data   []byte
	reader bytes.Reader
}

func newRecord() *record { return &record{decoder: decoder{in: bufio.NewReaderSize(nil, 64)}} }

func (r *record) reset(data []byte) {
	r.data, r.err = data, nil
	r.reader.Reset(data)
	r.in.Reset(&r.reader)
}

// rest returns the bytes that have not been decoded.
func (r *record) rest() []byte { return r.data[len(r.data)-r.reader.Len()-r.in.Buffered():] }
