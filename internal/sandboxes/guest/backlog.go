package guest

import "slices"

// chunkCost is roughly the memory that a chunk takes besides its data.
const chunkCost = 64

// backlog is the output of a command that its client may still need. Offsets count from the
// command's start. Bytes are never overwritten, so a result of at stays valid.
type backlog struct {
	chunks     []chunk
	begin, end int64
}

type chunk struct {
	offset int64
	stderr bool
	data   []byte
}

func (b *backlog) add(stderr bool, data []byte) {
	if n := len(b.chunks) - 1; n >= 0 && b.chunks[n].stderr == stderr && len(b.chunks[n].data)+len(data) <= chunkSize {
		b.chunks[n].data = append(b.chunks[n].data, data...)
	} else {
		b.chunks = append(b.chunks, chunk{b.end, stderr, slices.Clip(data)})
	}
	b.end += int64(len(data))
}

// index returns the position of the chunk that holds offset, or len(b.chunks).
func (b *backlog) index(offset int64) int {
	i, _ := slices.BinarySearchFunc(b.chunks, offset, func(c chunk, offset int64) int {
		if c.offset+int64(len(c.data)) <= offset {
			return -1
		}
		return 1
	})
	return i
}

// at returns the rest of the chunk that holds offset, which must be at least begin and below end.
func (b *backlog) at(offset int64) (stderr bool, data []byte) {
	c := b.chunks[b.index(offset)]
	return c.stderr, c.data[offset-c.offset:]
}

// cost returns the memory that the output from offset on takes.
func (b *backlog) cost(offset int64) int64 {
	return b.end - offset + chunkCost*int64(len(b.chunks)-b.index(offset))
}

// dropBefore frees the chunks that end at or before offset.
func (b *backlog) dropBefore(offset int64) {
	i := b.index(offset)
	clear(b.chunks[:i])
	if b.chunks, b.begin = b.chunks[i:], b.end; len(b.chunks) > 0 {
		b.begin = b.chunks[0].offset
	}
}

// dropAll frees all output. Offsets go on counting.
func (b *backlog) dropAll() { b.chunks, b.begin = nil, b.end }
