package publish

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/localfs"
	"github.com/paddock-dev/paddock/internal/workspaces/gitpack"
	"github.com/paddock-dev/paddock/internal/workspaces/savedwork"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const maxBundleHeader = 1 << 20

// bundle is the branch of a Revision. A sandbox wrote it, so all that it claims is checked.
type bundle struct {
	tip      string
	pack     *savedwork.Pack
	packSize int64             // of pack.Branch()
	entries  []*gitpack.Object // of pack.Branch(), all of which tip reaches
	boundary []string          // the commits of the server that the branch builds on
	store    *gitpack.Store    // has the entries, and the trees of boundary

	files []*os.File
}

func (b *bundle) close() {
	for _, f := range b.files {
		f.Close()
	}
}

func (b *bundle) tempFile() (*os.File, error) {
	f, err := localfs.TempFile("paddock-publish-")
	if err == nil {
		b.files = append(b.files, f)
	}
	return f, err
}

// contains reports whether a commit is known to be in the branch's history.
func (b *bundle) contains(commit string) bool {
	return slices.Contains(b.boundary, commit) || slices.ContainsFunc(b.entries, func(o *gitpack.Object) bool { return o.ID == commit })
}

// load reads a Revision's bundle, and fetches what is needed to inspect it.
func (b *bundle) load(ctx context.Context, objects blob.Store, v *workspace.Revision, f *fetcher) (err error) {
	defer func() { err = unpublishable(err) }()
	b.tip = v.FinalCommit
	data, err := b.download(ctx, objects, v.Bundle)
	if err != nil {
		return err
	}
	start, err := headerSize(data)
	if err != nil {
		return err
	}
	if b.pack, err = savedwork.Open(io.NewSectionReader(data, start, data.Size()-start)); err != nil {
		return err
	}
	scratch, err := b.tempFile()
	if err != nil {
		return err
	}
	b.store = gitpack.NewStore(scratch, map[int]string{40: "sha1", 64: "sha256"}[len(b.tip)])
	branch := &io.LimitedReader{R: b.pack.Branch(), N: data.Size()}
	if b.entries, err = b.store.Add(ctx, branch); err != nil {
		return err
	}
	b.packSize = data.Size() - branch.N
	for range 2 { // the server's filter may drop a file that is requested together with its tree
		if err := f.fetch(ctx, b.store, gitpack.Blob, b.store.MissingBases()...); err != nil {
			return err
		}
	}
	if b.boundary, err = b.store.Reach(ctx, b.tip, b.entries); err != nil {
		return err
	} else if len(b.boundary) == 0 {
		return errors.New("its branch shares no history with the repository")
	}
	return f.fetch(ctx, b.store, gitpack.Commit, b.boundary...)
}

// unpublishable gives a code to an error of reading a Revision.
func unpublishable(err error) error {
	if local, ok := errors.AsType[*fs.PathError](err); ok && !errors.As(err, new(*fault.Error)) {
		return &fault.Error{
			Code: fault.ObjectStoreUnavailable, Message: "write a temporary file: " + local.Err.Error(),
			Remedy: "ask the operator to free space in the cloud role's TMPDIR, then repeat `paddock run publish RUN`",
		}
	}
	switch {
	case err == nil, errors.As(err, new(*fault.Code)):
		return err
	case errors.As(err, new(refusal)):
		return fault.New(fault.RevisionNotPublishable, "the server no longer has a commit or file that the run builds on")
	}
	return fault.New(fault.RevisionNotPublishable, "read the Revision: %.400s", err.Error())
}

// download copies an object to a temporary file, and checks its digest.
func (b *bundle) download(ctx context.Context, objects blob.Store, o workspace.StoredObject) (*io.SectionReader, error) {
	content, _, err := objects.Open(ctx, o.Key)
	if err != nil {
		return nil, fmt.Errorf("open the Revision's bundle: %w", err)
	}
	defer content.Close()
	file, err := b.tempFile()
	if err != nil {
		return nil, err
	}
	digest := sha256.New()
	size, err := io.Copy(io.MultiWriter(file, digest), io.LimitReader(content, int64(o.Size)))
	switch {
	case errors.As(err, new(*fs.PathError)):
		return nil, err
	case err != nil:
		return nil, fault.Wrap(fault.ObjectStoreUnavailable, err, "read the Revision's bundle")
	case hex.EncodeToString(digest.Sum(nil)) != o.SHA256:
		return nil, &fault.Error{Code: fault.ChecksumMismatch, Message: "the Revision's bundle is damaged", Remedy: "ask the operator to restore " + o.Key}
	}
	return io.NewSectionReader(file, 0, size), nil
}

// headerSize returns where a bundle's pack starts. The refs and prerequisites in the header are not used.
func headerSize(data *io.SectionReader) (size int64, _ error) {
	for lines := bufio.NewReader(io.NewSectionReader(data, 0, maxBundleHeader)); ; {
		line, err := lines.ReadString('\n')
		if err != nil || size == 0 && !strings.HasSuffix(line, " git bundle\n") {
			return 0, errors.New("it is not a Git bundle")
		}
		if size += int64(len(line)); line == "\n" {
			return size, nil
		}
	}
}
