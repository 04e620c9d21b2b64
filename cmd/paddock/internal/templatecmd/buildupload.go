package templatecmd

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/buildcontext"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

const parallelArchives = 4

// sendContext uploads those archives of a build context that the server lacks, and returns the
// references of all.
func sendContext(ctx context.Context, a *cli.App, api *client.Client, files *buildcontext.Context) ([]string, error) {
	archives := files.Archives()
	if len(archives) == 0 {
		return nil, nil
	}
	limits, err := api.UploadLimits(ctx)
	if err != nil {
		return nil, err
	}
	if limit := min(limits.MaxBytes, limits.QuotaBytes); files.Bytes > limit {
		return nil, fault.New(fault.UploadTooLarge, "the build context has %d MiB; the limit is %d MiB", (files.Bytes-1)>>20+1, limit>>20)
	}
	var (
		mu          sync.Mutex
		done        int
		sent, total int64
	)
	refs, line := make([]string, len(archives)), cli.NewProgressLine(a.Stderr)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelArchives)
	for i, archive := range archives {
		group.Go(func() error {
			u, known, err := sendArchive(ctx, api, archive)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			refs[i], done, total = u.Ref, done+1, total+u.SizeBytes
			if !known {
				sent += u.SizeBytes
			}
			if cli.IsTerminal(a.Stderr) {
				line.Draw(100*done/len(archives), "context", "sending the build context")
			}
			return nil
		})
	}
	err = group.Wait()
	line.End()
	if err == nil {
		cli.Printf(a.Stderr, "context: %d KiB, of which %d KiB were sent\n", total>>10, sent>>10)
	}
	return refs, err
}

// sendArchive writes an archive once for its digest, and again if the server does not know that.
func sendArchive(ctx context.Context, api *client.Client, archive buildcontext.Archive) (u client.Upload, known bool, err error) {
	sum := sha256.New()
	size, err := archive.Write(ctx, sum)
	if err != nil {
		return u, false, err
	}
	ref := fmt.Sprintf("sha256:%x", sum.Sum(nil))
	if u, err = api.GetUpload(ctx, ref); !errors.Is(err, fault.UploadNotFound) {
		return u, true, err
	}
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		_, err := archive.Write(ctx, w)
		written <- errors.Join(err, w.CloseWithError(err))
	}()
	u, err = api.PutUpload(ctx, ref, r, size)
	_ = r.Close() // it cannot fail, and ends the writer
	if writeErr := <-written; errors.Is(writeErr, fault.InvalidInput) {
		err = writeErr
	} else if errors.Is(err, fault.ChecksumMismatch) {
		err = fault.New(fault.InvalidInput, "a file changed while the build context was sent")
	}
	return u, false, err
}
