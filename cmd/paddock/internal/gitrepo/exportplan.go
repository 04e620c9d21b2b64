package gitrepo

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
)

// Server is the part of [workspaces.Client] that stores uploads.
type Server interface {
	ListRepositoryUploads(ctx context.Context, key string) ([]workspaces.Upload, error)
	HasUpload(ctx context.Context, sha256 string) (bool, error)
	DownloadUpload(ctx context.Context, url string, w io.Writer) error
	PutUpload(ctx context.Context, sha256 string, content io.ReaderAt, size int64) (workspaces.Upload, error)
}

// Export uploads what the server lacks of a [Source]. Call Prepare, and then Send.
type Export struct {
	// Packed and Sent count bytes, and may be read during those calls.
	Packed, Sent atomic.Int64

	server  Server
	scratch *os.File
	warnf   func(format string, args ...any)

	visible  bool // see Source
	earlier  []*gitsource.Manifest
	manifest gitsource.Manifest // empty for a bundle
	parts    []exportPart       // to send
	lfs      map[string]bool    // OIDs that the server has or will get
}

// exportPart is a section of the scratch file, or the content of an LFS file.
type exportPart struct {
	digest     string
	size       int64
	content    io.ReaderAt
	file, name string
}

// NewExport returns an Export that writes to the empty file scratch, and reports what it must leave out to warnf.
func NewExport(server Server, scratch *os.File, warnf func(format string, args ...any)) *Export {
	return &Export{server: server, scratch: scratch, warnf: warnf, lfs: map[string]bool{}}
}

// Prepare packs the source and its submodules, and returns the number of bytes to send.
func (e *Export) Prepare(ctx context.Context, s Source) (size int64, _ error) {
	r, branch := s.repo.withEnv("GIT_NO_REPLACE_OBJECTS=1").withEnv("GIT_GRAFT_FILE=/nonexistent"), s.Branch
	if top, _ := r.output(ctx, "rev-parse", "--show-toplevel"); top != "" { // it fails without a work tree
		r.dir = top
	}
	e.visible = s.visible
	if s.isTag {
		branch = ""
	}
	keys, err := r.keys(ctx, s.Commit)
	if err != nil {
		return 0, err
	}
	if err := e.findEarlier(ctx, keys); err != nil {
		return 0, err
	}
	e.manifest.Keys = keys
	err = e.addRepository(ctx, r, "", branch, s.Commit, 0)
	for _, part := range e.parts {
		size += part.size
	}
	return size, err
}

// findEarlier reads the manifests of recent uploads.
func (e *Export) findEarlier(ctx context.Context, keys []string) error {
	seen := map[string]bool{}
	for _, key := range keys {
		uploads, err := e.server.ListRepositoryUploads(ctx, key)
		if err != nil {
			return err
		}
		for _, u := range uploads {
			if seen[u.SHA256] {
				continue
			}
			seen[u.SHA256] = true
			content, err := e.download(ctx, u.SHA256)
			if errors.Is(err, fault.NotFound) {
				continue
			} else if err != nil {
				return err
			}
			if m, err := gitsource.ReadManifest(content); err == nil { // a later release may have written it
				m.LFS = nil
				e.earlier = append(e.earlier, m)
			}
		}
	}
	return nil
}

// addRepository adds r, which is at the given path of the checkout, and its submodules.
func (e *Export) addRepository(ctx context.Context, r Repo, at, branch, commit string, depth int) error {
	d, err := r.describe(ctx, branch, commit)
	if err != nil {
		return err
	}
	d.Path = at
	if err := e.pack(ctx, r, &d); err != nil {
		return err
	}
	e.manifest.Repositories = append(e.manifest.Repositories, d)
	tree, err := gitsource.ScanTree(r.bound(ctx), commit)
	if err != nil {
		return err
	}
	if err := e.addLFS(ctx, r, d, tree); err != nil {
		return err
	}
	for _, s := range tree.Submodules {
		where := path.Join(at, s.Path)
		var err error
		switch module, found := r.submoduleWith(ctx, s); {
		case s.Name == "":
			e.warnf("submodule %s is not included: .gitmodules has no valid entry for it", where)
		case !found && s.Skipped:
		case !found:
			e.warnf("submodule %s is not included: this clone lacks its commit %.12s; run `git submodule update --init --recursive`", where, s.Commit)
		case depth == gitsource.MaxNesting || len(e.manifest.Repositories) > gitsource.MaxSubmodules:
			err = e.leaveOut("submodule %s is not included: the limit is %d submodules, %d deep", where, gitsource.MaxSubmodules, gitsource.MaxNesting)
		default:
			parts, repositories, lfs := e.parts, e.manifest.Repositories, maps.Clone(e.lfs)
			if err = e.addRepository(ctx, module, where, "", s.Commit, depth+1); failed(err) || errors.Is(err, fault.InvalidInput) {
				e.parts, e.manifest.Repositories, e.lfs = parts, repositories, lfs
				err = e.leaveOut("submodule %s is not included: %s", where, strings.TrimSuffix(err.Error(), ": "+fault.InvalidInput.Name))
			} else if err != nil {
				return fmt.Errorf("submodule %s: %w", s.Path, err)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// leaveOut reports files that this clone has and the agent will not get. That is an error unless the user has chosen a commit.
func (e *Export) leaveOut(format string, args ...any) error {
	if e.visible {
		return &fault.Error{Code: fault.InvalidInput, Message: fmt.Sprintf(format, args...), Remedy: remedyUnseen}
	}
	e.warnf(format, args...)
	return nil
}

// submoduleWith finds a repository that has the submodule's commit, even if it is not checked out.
func (r Repo) submoduleWith(ctx context.Context, s gitsource.Submodule) (Repo, bool) {
	module := Repo{dir: filepath.Join(r.dir, s.Path), env: r.env}.withEnv("GIT_DIR=.git").withEnv("GIT_WORK_TREE=.")
	if module.commit(ctx, s.Commit) != "" {
		return module, true
	}
	shared, err := r.sharedDir(ctx)
	module.dir = filepath.Join(shared, "modules", s.Name)
	module = module.withEnv("GIT_DIR=.")
	return module, err == nil && module.commit(ctx, s.Commit) != ""
}

// write appends a section to the scratch file.
func (e *Export) write(produce func(io.Writer) error) (*io.SectionReader, error) {
	start, err := e.scratch.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	w := bufio.NewWriterSize(e.scratch, 256<<10)
	produced := produce(w)
	if err := w.Flush(); err != nil {
		return nil, &fault.Error{Code: fault.DiskFull, Message: "write a temporary file", Cause: err, Remedy: "free disk space, or set TMPDIR"}
	}
	end, err := e.scratch.Seek(0, io.SeekEnd)
	return io.NewSectionReader(e.scratch, start, end-start), cmp.Or(produced, err)
}

func (e *Export) download(ctx context.Context, digest string) (*io.SectionReader, error) {
	return e.write(func(w io.Writer) error { return e.server.DownloadUpload(ctx, workspaces.UploadScheme+digest, w) })
}

// add writes a part to send.
func (e *Export) add(produce func(io.Writer) error) (digest string, size int64, _ error) {
	hash := sha256.New()
	content, err := e.write(func(w io.Writer) error { return produce(io.MultiWriter(w, hash, byteCounter{&e.Packed})) })
	if err != nil {
		return "", 0, err
	}
	digest = hex.EncodeToString(hash.Sum(nil))
	e.parts = append(e.parts, exportPart{digest: digest, size: content.Size(), content: content})
	return digest, content.Size(), nil
}

// Send uploads the prepared parts, and returns the URL that a run can start from.
func (e *Export) Send(ctx context.Context) (url string, err error) {
	for _, part := range e.parts {
		if url, err = e.send(ctx, part); part.file != "" && errors.Is(err, fault.ObjectTooLarge) {
			if err := e.leaveOut("LFS file %s stays a pointer: it exceeds the server's objects.max_upload_mib", part.name); err != nil {
				return "", err
			}
			delete(e.lfs, part.digest)
		} else if err != nil {
			return "", err
		}
	}
	if len(e.manifest.Keys) == 0 {
		return url, nil
	}
	for oid := range e.lfs {
		e.manifest.LFS = append(e.manifest.LFS, oid)
	}
	slices.Sort(e.manifest.LFS)
	data := e.manifest.Encode()
	if len(data) > gitsource.MaxManifest {
		return "", &fault.Error{Code: fault.ObjectTooLarge, Message: "the repository has too many tags or LFS files to upload", Remedy: "pass the repository's URL with --repo"}
	}
	upload, err := e.server.PutUpload(ctx, fmt.Sprintf("%x", sha256.Sum256(data)), bytes.NewReader(data), int64(len(data)))
	return upload.URL, err
}

func (e *Export) send(ctx context.Context, part exportPart) (url string, _ error) {
	if part.file != "" {
		f, err := os.Open(part.file)
		if err != nil {
			return "", err
		}
		defer f.Close()
		part.content = f
	}
	before := e.Sent.Load()
	defer e.Sent.Store(before + part.size)
	upload, err := e.server.PutUpload(ctx, part.digest, watchedReader{part.content, &e.Sent, before}, part.size)
	return upload.URL, err
}

type byteCounter struct{ total *atomic.Int64 }

func (c byteCounter) Write(p []byte) (int, error) {
	c.total.Add(int64(len(p)))
	return len(p), nil
}

// watchedReader reports how far it was read, counted from start.
type watchedReader struct {
	content  io.ReaderAt
	position *atomic.Int64
	start    int64
}

func (r watchedReader) ReadAt(p []byte, offset int64) (int, error) {
	r.position.Store(r.start + offset)
	return r.content.ReadAt(p, offset)
}
