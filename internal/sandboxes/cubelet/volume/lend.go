package volume

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/durable"
)

// LoanSuffix turns the ID of a volume into the name of its loan file. A borrower can overwrite the
// image's mark, so this file holds it from Lend until the host has written it to the image again.
const LoanSuffix = ".loan"

const (
	markMagic  = "paddock-guest-v1"
	markBytes  = 512
	blockBytes = 4096
)

var le = binary.LittleEndian

// mark records that a guest's kernel could write to an image. It is appended to the image, so every
// copy has it. It is in a partial block, where no file of the volume can imitate it.
type mark struct {
	size    int64 // of the image without it
	version int64 // see ImageVersion
}

func (m mark) offset() int64 { return (m.size + blockBytes - 1) / blockBytes * blockBytes }

func (m mark) encode() []byte {
	b := make([]byte, markBytes)
	copy(b, markMagic)
	le.PutUint64(b[16:], uint64(m.size))
	le.PutUint64(b[24:], uint64(m.version))
	return b
}

// decodeMark returns nil if b is not a mark.
func decodeMark(b []byte) *mark {
	if len(b) != markBytes || string(b[:16]) != markMagic {
		return nil
	}
	return &mark{size: int64(le.Uint64(b[16:])), version: int64(le.Uint64(b[24:]))}
}

func (m mark) writeTo(image *os.File) error {
	if _, err := image.WriteAt(m.encode(), m.offset()); err != nil {
		return err
	}
	return image.Truncate(m.offset() + markBytes)
}

// readMark returns the mark of an image, or nil, and the image's size without it.
func readMark(image *os.File) (_ *mark, size int64, _ error) {
	info, err := image.Stat()
	if err != nil {
		return nil, 0, err
	}
	if size = info.Size(); size%blockBytes == markBytes {
		b := make([]byte, markBytes)
		if _, err := image.ReadAt(b, size-markBytes); err != nil {
			return nil, 0, err
		}
		if m := decodeMark(b); m != nil {
			return m, m.size, nil
		}
	}
	return nil, size, nil
}

func (s Store) loanPath(id string) string { return filepath.Join(s.Dir, id+LoanSuffix) }

// loan returns the mark in a volume's loan file, or nil if there is no such file.
func (s Store) loan(id string) (*mark, error) {
	b, err := os.ReadFile(s.loanPath(id))
	if err != nil {
		return nil, ignore.NotExist(err)
	}
	if m := decodeMark(b); m != nil {
		return m, nil
	}
	return nil, fmt.Errorf("%s is damaged", s.loanPath(id))
}

// endLoan moves the mark from the loan file, if there is one, to the image. The borrower must have exited.
func (s Store) endLoan(id string) error {
	m, err := s.loan(id)
	if m == nil {
		return err
	}
	image, err := os.OpenFile(s.path(id), os.O_WRONLY, 0)
	if err == nil {
		err = errors.Join(m.writeTo(image), image.Sync(), image.Close())
	}
	if ignore.NotExist(err) != nil {
		return err
	}
	return errors.Join(ignore.NotExist(os.Remove(s.loanPath(id))), atomicfile.SyncDir(s.Dir))
}

// Lend opens a volume's image as the disk of a virtual machine, which mounts DataDir itself. The image
// is fully allocated, and locked until every copy of the descriptor is closed. Its size is a multiple of
// 512 bytes, but not of 4096.
//
// Lend marks the volume as guest-written and advances its version. It does not change the file system,
// which a paused guest may have cached.
func (s Store) Lend(ctx context.Context, id string) (*os.File, error) {
	image, err := s.acquire(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := s.beginLoan(id, image); err != nil {
		return nil, s.attachError(id, errors.Join(err, image.Close()))
	}
	return image, nil
}

func (s Store) beginLoan(id string, image *os.File) error {
	_, size, err := readMark(image)
	if err != nil {
		return err
	}
	version, err := readVersion(image)
	if err != nil {
		return err
	}
	m := mark{size: size, version: version + 1}
	if err := m.writeTo(image); err != nil {
		return err
	}
	return durable.Replace(s.loanPath(id), m.encode())
}
