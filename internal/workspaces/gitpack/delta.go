package gitpack

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
)

// applyDelta turns the delta o into the object that it describes.
func (s *Store) applyDelta(ctx context.Context, o, base *Object) error {
	d := &deltaReader{ctx: ctx, instructions: bufio.NewReader(s.Open(o)), base: s.Open(base)}
	baseSize, errBase := binary.ReadUvarint(d.instructions)
	size, errSize := binary.ReadUvarint(d.instructions)
	if errBase != nil || errSize != nil || baseSize != uint64(base.Size) {
		return errors.New("its header does not match the base")
	}
	o.Type, o.Size = base.Type, int64(min(size, MaxBytes+1))
	return s.write(ctx, o, d)
}

// deltaReader executes the instructions of a delta.
type deltaReader struct {
	ctx          context.Context
	instructions *bufio.Reader
	base         *io.SectionReader
	current      io.LimitedReader // the rest of one instruction's output
}

func (d *deltaReader) Read(p []byte) (int, error) {
	if d.current.N == 0 {
		if err := d.next(); err != nil {
			return 0, err
		}
	}
	n, err := d.current.Read(p)
	if errors.Is(err, io.EOF) {
		if err = nil; d.current.N > 0 {
			err = errors.New("an instruction is truncated, or copies from outside the base")
		}
	}
	return n, err
}

func (d *deltaReader) next() error {
	op, err := d.instructions.ReadByte()
	switch {
	case err != nil:
		return err
	case op == 0:
		return errors.New("it has a reserved instruction")
	case op < 0x80:
		d.current = io.LimitedReader{R: d.instructions, N: int64(op)}
		return d.ctx.Err()
	}
	var operands [8]byte // an offset of four bytes and a size of three; op says which bytes are not zero
	for i := range 7 {
		if op&(1<<i) != 0 {
			if operands[i], err = d.instructions.ReadByte(); err != nil {
				return io.ErrUnexpectedEOF
			}
		}
	}
	offset, size := int64(binary.LittleEndian.Uint32(operands[:4])), int64(binary.LittleEndian.Uint32(operands[4:]))
	if size == 0 {
		size = 0x10000
	}
	d.current = io.LimitedReader{R: io.NewSectionReader(d.base, offset, size), N: size}
	return d.ctx.Err()
}
