package templatecenter

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// fromSnapshot writes the snapshot that ref names to the work directory as a single-layer image, with the
// configuration of commit or else of the sandbox's original image. done removes it. If ref is not a snapshot reference, local
// is empty.
func (c *Center) fromSnapshot(ctx context.Context, ref string, commit *client.CommitImage) (local string, done func() error, err error) {
	done = func() error { return nil }
	rest, ok := strings.CutPrefix(ref, client.SnapshotRefPrefix)
	if !ok {
		return "", done, nil
	}
	given, _, _ := strings.Cut(rest, "@") // a redo appends the digest of an image that no longer exists
	dir, err := os.MkdirTemp(c.cfg.TemplateCenter.WorkDir, "commit-")
	if err != nil {
		return "", done, fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir")
	}
	done = func() error { return os.RemoveAll(dir) }
	if err := c.snapshotImage(ctx, sandbox.SnapshotID(given), dir, commit); err != nil {
		return "", done, err
	}
	return "oci:" + dir, done, nil
}

// snapshotImage writes an OCI layout.
func (c *Center) snapshotImage(ctx context.Context, id sandbox.SnapshotID, dir string, commit *client.CommitImage) error {
	var a template.Artifact
	err := c.db.View(ctx, func(tx *store.Tx) error {
		n, err := sandboxdb.GetSnapshot(ctx, tx, id)
		if err == nil {
			a, err = templatedb.GetArtifact(ctx, tx, n.ArtifactID)
		}
		return err
	})
	if err != nil {
		return err
	}
	l, err := newBlobs(dir)
	if err != nil {
		return err
	}
	root, err := c.master.Root(ctx, string(id))
	if err != nil {
		return err
	}
	defer root.Close()
	var layer v1.Descriptor
	err = c.inOrderOf(ctx, a, root, func(r io.Reader) (err error) {
		layer, err = l.add(&checkedReader{in: r, check: func() error { return c.checkScratchSpace(ctx, client.SnapshotRefPrefix+string(id), checkEvery) }}, types.OCIUncompressedLayer)
		return err
	})
	if err != nil {
		return err
	}
	if commit == nil {
		return l.writeLayout(dir, v1.Config{Entrypoint: a.Entrypoint, Cmd: a.Cmd, Env: a.Env, WorkingDir: a.WorkingDir, User: a.User}, []v1.Descriptor{layer})
	}
	removals, err := l.add(whiteouts(commit.Exclude), types.OCIUncompressedLayer)
	if err != nil {
		return err
	}
	return l.writeLayout(dir, json.RawMessage(commit.Config), []v1.Descriptor{layer, removals})
}

// whiteouts returns a layer that removes some paths.
func whiteouts(paths []string) io.Reader {
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	for _, name := range paths {
		dir, base := path.Split(path.Clean("/" + name))
		_ = w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: dir[1:] + ".wh." + base}) // It fails only for a name that no file has.
	}
	_ = w.Close() // a buffer never fails
	return &layer
}

// newBlobs creates the directory for the blobs of an OCI layout in dir.
func newBlobs(dir string) (blobs, error) {
	b := filepath.Join(dir, "blobs", "sha256")
	if err := os.MkdirAll(b, 0o700); err != nil {
		return "", fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir")
	}
	return blobs(b), nil
}

// writeLayout completes the OCI layout in dir, whose uncompressed layers are in b. settings is the object "config".
func (b blobs) writeLayout(dir string, settings any, layers []v1.Descriptor) error {
	file := struct {
		v1.ConfigFile
		Config any `json:"config"`
	}{v1.ConfigFile{Architecture: runtime.GOARCH, OS: "linux", RootFS: v1.RootFS{Type: "layers"}}, settings}
	for _, layer := range layers {
		file.RootFS.DiffIDs = append(file.RootFS.DiffIDs, layer.Digest)
	}
	config, err := b.addJSON(file, types.OCIConfigJSON)
	if err != nil {
		return err
	}
	manifest, err := b.addJSON(v1.Manifest{SchemaVersion: 2, MediaType: types.OCIManifestSchema1, Config: config, Layers: layers}, types.OCIManifestSchema1)
	if err != nil {
		return err
	}
	index, err := json.Marshal(v1.IndexManifest{SchemaVersion: 2, MediaType: types.OCIImageIndex, Manifests: []v1.Descriptor{manifest}})
	if err != nil {
		return err
	}
	err = errors.Join(os.WriteFile(filepath.Join(dir, "index.json"), index, 0o600), os.WriteFile(filepath.Join(dir, "oci-layout"), []byte(`{"imageLayoutVersion":"1.0.0"}`), 0o600))
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir")
	}
	return nil
}

// The size of a root file system is not known in advance, so free space is checked as it arrives.
const (
	checkEvery  = 8 << 20
	workReserve = 256 << 20 // the database may be on the same disk
)

// checkedReader calls check before every checkEvery bytes, and returns its error.
type checkedReader struct {
	in    io.Reader
	check func() error
	left  int
}

func (r *checkedReader) Read(p []byte) (int, error) {
	if r.left == 0 {
		if err := r.check(); err != nil {
			return 0, err
		}
		r.left = checkEvery
	}
	n, err := r.in.Read(p[:min(len(p), r.left)])
	r.left -= n
	return n, err
}

// blobs is the blob directory of an OCI layout.
type blobs string

func (b blobs) addJSON(v any, kind types.MediaType) (v1.Descriptor, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return v1.Descriptor{}, err
	}
	return b.add(bytes.NewReader(text), kind)
}

func (b blobs) add(r io.Reader, kind types.MediaType) (d v1.Descriptor, err error) {
	f, err := os.CreateTemp(string(b), "new-")
	if err != nil {
		return d, fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir")
	}
	sum := sha256.New()
	d.Size, err = io.Copy(io.MultiWriter(f, sum), r)
	if err = errors.Join(err, f.Close()); err != nil {
		if fault.Of(err) == fault.DiskFull || fault.Of(err) == fault.DataDirUnusable {
			return d, err
		}
		var at *os.PathError
		if errors.As(err, &at) { // otherwise the stream was interrupted
			return d, fault.Wrap(fault.DiskFull, err, "snapshot root file system")
		}
		return d, fault.Wrap(fault.PeerUnavailable, err, "snapshot root file system")
	}
	d.MediaType, d.Digest = kind, v1.Hash{Algorithm: "sha256", Hex: hex.EncodeToString(sum.Sum(nil))}
	if err := os.Rename(f.Name(), filepath.Join(string(b), d.Digest.Hex)); err != nil {
		return d, fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir")
	}
	return d, nil
}
