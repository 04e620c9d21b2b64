package localimage

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"os"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/compression"
	"github.com/paddock-dev/paddock/internal/platform/localfs"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/source"
)

// spoolIfNeeded copies an archive that can only be read in order to a temporary file, because
// docker save writes the manifest last. It returns nil for a file that can be read in place.
func spoolIfNeeded(ctx context.Context, a *cli.App, path string) (*os.File, error) {
	if path == standardIO {
		if cli.IsTerminal(a.Stdin) {
			return nil, fault.New(fault.InvalidInput, "standard input is a terminal: pipe an image into the command, as in `docker save IMAGE | paddock ...`")
		}
		return cli.Interruptibly(ctx, func() (*os.File, error) { return spool(a.Stdin, "standard input") })
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode()&os.ModeNamedPipe == 0 && !info.Mode().IsRegular() {
		return nil, nil //nolint:nilerr // source.Resolve reports what is wrong with it
	}
	return cli.Interruptibly(ctx, func() (*os.File, error) {
		f, err := os.Open(path)
		if err != nil {
			return nil, fault.Wrap(fault.ImageDenied, err, "archive")
		}
		defer f.Close()
		head := make([]byte, compression.HeadSize)
		_, _ = f.ReadAt(head, 0) // a short file is no gzip file
		if info.Mode().IsRegular() && compression.Detect(head) != compression.Gzip {
			return nil, nil
		}
		return spool(f, path)
	})
}

// spool returns a file without a name that holds the tar archive in r, decompressed.
func spool(r io.Reader, what string) (_ *os.File, err error) {
	in := bufio.NewReader(r)
	if compression.Peek(in) == compression.Gzip {
		plain, err := gzip.NewReader(in)
		if err != nil {
			return nil, notAnArchive(what, "is not valid gzip data")
		}
		in = bufio.NewReader(plain)
	}
	const magicAt = 257
	switch head, _ := in.Peek(magicAt + len("ustar")); {
	case len(head) == 0:
		return nil, notAnArchive(what, "is empty")
	case !bytes.HasSuffix(head, []byte("ustar")):
		return nil, notAnArchive(what, "is not a tar archive, plain or gzip")
	}
	f, err := localfs.TempFile("paddock-image-")
	if err != nil {
		return nil, noSpool(err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Close())
		}
	}()
	limit := source.Limits{}.WithDefaults().Compressed
	body := &cli.WatchedReader{From: io.LimitReader(in, limit+1)}
	switch n, err := io.Copy(f, body); {
	case body.Failure() != nil:
		return nil, notAnArchive(what, "is truncated or damaged: "+body.Failure().Error())
	case err != nil:
		return nil, noSpool(err)
	case n > limit:
		return nil, fault.New(fault.UploadTooLarge, "%s has more than %d bytes", what, limit)
	}
	return f, nil
}

func notAnArchive(what, why string) error {
	return &fault.Error{Code: fault.ImageInvalid, Message: what + " " + why, Remedy: "pass the complete output of `docker save IMAGE`"}
}

func noSpool(err error) error {
	return &fault.Error{Code: fault.DiskFull, Message: "keep the archive in a temporary file", Cause: err, Remedy: "set TMPDIR to a writable directory with enough space for the image"}
}
