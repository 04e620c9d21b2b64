package blobcache

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash"
	"hash/crc32"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/ctxio"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
)

const (
	derivedBuffer = 256 << 10
	derivedStep   = 4 << 20 // a draft checks for room once in this many bytes
)

// Derived is a file that its caller has made from a layer, such as the uncompressed archive. It has a name
// in place of a digest, and is evicted like a layer once it is closed.
//
// The file ends with a CRC-32C of its name and content, which is far cheaper to check than a digest. That also
// reveals the effects of a power failure, so the file is never synced.
type Derived struct {
	File *os.File // for ReadAt, after OpenDerived or Commit
	Size int64

	cache *Cache
	hex   string
	crc   hash.Hash32
	out   *bufio.Writer // nil unless it is a draft
	room  int64         // the size up to which a draft may grow without a check
	full  error         // why it has stopped growing
}

func hexOf(name string) string {
	sum := sha256.Sum256([]byte("derived " + name))
	return hex.EncodeToString(sum[:])
}

func (c *Cache) newDerived(name string) *Derived {
	d := &Derived{cache: c, hex: hexOf(name), crc: crc32.New(crc32.MakeTable(crc32.Castagnoli))}
	_, _ = d.crc.Write([]byte(d.hex)) // a hash never fails
	return d
}

// OpenDerived returns the file with that name, or nil unless it is intact. It reads the whole file.
func (c *Cache) OpenDerived(ctx context.Context, name string) *Derived {
	d := c.newDerived(name)
	var err error
	if d.File, err = os.OpenFile(c.blobPath(d.hex), os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0); err != nil {
		return nil
	}
	if lock(ctx, d.File, unix.LOCK_SH) == nil && d.intact(ctx) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.used[d.hex] = time.Now()
		return d
	}
	if ctx.Err() == nil {
		c.log.WarnContext(ctx, "evicted a corrupt unpacked layer", "path", d.File.Name())
		_ = removeIfSame(d.File, d.File.Name()) // otherwise the next Commit replaces it
	}
	_ = d.File.Close() // read-only
	return nil
}

func (d *Derived) intact(ctx context.Context) bool {
	info, err := d.File.Stat()
	if err != nil || info.Size() < crc32.Size {
		return false
	}
	d.Size = info.Size() - crc32.Size
	var stored [crc32.Size]byte
	if _, err := d.File.ReadAt(stored[:], d.Size); err != nil {
		return false
	}
	_, err = io.CopyBuffer(d.crc, ctxio.Reader(ctx, io.NewSectionReader(d.File, 0, d.Size)), make([]byte, derivedBuffer))
	return err == nil && d.crc.Sum32() == binary.BigEndian.Uint32(stored[:])
}

// Fits reports whether the quota allows size bytes of derived files, and the cache's disk has room for them
// and for besides more.
func (c *Cache) Fits(size, besides int64) bool {
	free, err := diskspace.Free(c.dir)
	return err == nil && size <= c.quota && size+besides <= free
}

// CreateDerived returns an empty draft. Close discards it, unless Commit has succeeded.
func (c *Cache) CreateDerived(name string) (*Derived, error) {
	d := c.newDerived(name)
	var err error
	if d.File, err = os.OpenFile(c.partialPath(hexOf(rand.Text())), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600); err != nil {
		return nil, c.diskFault(err)
	}
	d.out = bufio.NewWriterSize(io.MultiWriter(d.File, d.crc), derivedBuffer)
	if _, err := tryLock(d.File, unix.LOCK_SH); err != nil { // if a starting process has swept the file, Commit fails
		return nil, errors.Join(c.diskFault(err), d.Close())
	}
	return d, nil
}

// Write appends to a draft. It leaves errors to Commit, so that the data's source can be read to its end.
func (d *Derived) Write(b []byte) (int, error) {
	if d.Size += int64(len(b)); d.full == nil && d.Size > d.room {
		d.room = min(d.Size+derivedStep, d.cache.quota)
		if d.full = diskspace.Check(d.cache.dir, int64(len(b))+derivedStep+derivedBuffer); d.Size > d.cache.quota {
			d.full = unix.EDQUOT
		}
	}
	if d.full == nil {
		_, _ = d.out.Write(b) // the writer keeps its error
	}
	return len(b), nil
}

// Commit gives a draft its name, and evicts other files if the cache now exceeds its quota.
func (d *Derived) Commit() error {
	err := cmp.Or(d.full, d.out.Flush())
	if err == nil {
		_, err = d.File.Write(d.crc.Sum(nil))
	}
	if err == nil {
		err = os.Rename(d.File.Name(), d.cache.blobPath(d.hex))
	}
	if err != nil {
		return d.cache.diskFault(err)
	}
	d.out = nil
	_ = d.cache.trim() // the next download makes room too
	return nil
}

// Close releases the file.
func (d *Derived) Close() error {
	if d.out != nil {
		return errors.Join(removeIfSame(d.File, d.File.Name()), d.File.Close())
	}
	err := d.File.Close()
	d.cache.mu.Lock()
	over := d.cache.overQuota
	d.cache.mu.Unlock()
	if over {
		err = errors.Join(err, d.cache.trim())
	}
	return err
}
