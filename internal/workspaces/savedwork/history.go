package savedwork

import (
	"bytes"
	"io"
)

// maxLastLine bounds the summary that ends a history.
const maxLastLine = 256 << 10

// LastLine returns the last line of a Revision's history, and its offset. If the run changed
// anything, that line summarizes the changes. Of a line that is too long, it returns the end.
func LastLine(history io.ReadSeeker) (line []byte, offset int64, _ error) {
	size, err := history.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, 0, err
	}
	tail, err := ReadBefore(history, size, min(size, maxLastLine))
	if err != nil {
		return nil, 0, err
	}
	line = tail[bytes.LastIndexByte(bytes.TrimSuffix(tail, []byte("\n")), '\n')+1:]
	return line, size - int64(len(line)), nil
}

// ReadBefore returns the n bytes that precede offset end.
func ReadBefore(r io.ReadSeeker, end, n int64) ([]byte, error) {
	if n == 0 {
		return nil, nil
	}
	if _, err := r.Seek(end-n, io.SeekStart); err != nil {
		return nil, err
	}
	data := make([]byte, n)
	_, err := io.ReadFull(r, data)
	return data, err
}
