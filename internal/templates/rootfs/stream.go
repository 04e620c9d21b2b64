package rootfs

import (
	"cmp"
	"context"
	"io"
)

// Consumer takes an image that is not needed as a file.
type Consumer struct {
	// Scan must read the whole image. It gets the very bytes that are hashed.
	Scan func(image io.Reader, size int64) error
	// Keep follows Scan. It can read parts of the image again, until it returns.
	Keep func(res Result, image io.ReaderAt) error
}

// Stream is like WriteTo, but passes the image to a Consumer. It syncs nothing, and does not write the contents
// of verified, uncompressed layers at all.
func (im *Image) Stream(ctx context.Context, to Consumer) error {
	_, err := im.produce(ctx, "", &to)
	return err
}

// scanAndSum reads the finished image once, for both its sums and the consumer.
func (b *build) scanAndSum(ctx context.Context, r *Receipt) error {
	in, out := io.Pipe()
	scanned := make(chan error, 1)
	go func() {
		err := b.consumer.Scan(in, r.SizeBytes)
		_ = in.CloseWithError(err) // never fails
		scanned <- err
	}()
	s, err := copyAndSum(ctx, nil, out, b.writer, r.SizeBytes, b.chunkSum)
	_ = out.CloseWithError(err) // never fails
	r.SHA256, r.Chunks = s.SHA256, s.Chunks
	return diskFault(cmp.Or(err, <-scanned), b.dir)
}
