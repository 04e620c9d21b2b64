package source

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/compression"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

const (
	maxMembers      = 20_000 // members per archive
	maxMemberName   = 512    // bytes in a member name
	maxLinks        = 8      // links followed per lookup
	maxImages       = 1024   // images per archive
	archiveManifest = "manifest.json"
)

// archive is a tar file written by docker save. Members are read in place, and names are resolved only
// within the archive.
type archive struct {
	file    *os.File
	limits  Limits
	members map[string]member
	blobs   map[string]member // layers of the selected image, by digest
}

// member locates a file in the archive.
type member struct {
	offset, size int64
	link         string // target, if the member is a link
	duplicate    bool
	unsupported  string // description, if the member's type is unsupported
}

func openArchive(ctx context.Context, p localRef, r Request, want platform) (*Image, error) {
	f := r.Archive
	if f == nil {
		var err error
		if f, err = os.OpenFile(p.path, os.O_RDONLY|syscall.O_NONBLOCK, 0); err != nil {
			return nil, fault.Wrap(openErrorCode(err), err, "archive")
		}
	}
	a := &archive{file: f, limits: r.Limits, members: map[string]member{}, blobs: map[string]member{}}
	im, err := a.image(ctx, p, want)
	if err != nil {
		return nil, errors.Join(err, a.close())
	}
	return im, nil
}

func (a *archive) image(ctx context.Context, p localRef, want platform) (*Image, error) {
	if p.digest != "" {
		return nil, fault.New(fault.ImageRefInvalid, "images in a docker archive are selected by tag, not by digest")
	}
	if err := a.scan(ctx); err != nil {
		return nil, err
	}
	list, err := a.list()
	if err != nil {
		return nil, err
	}
	s, err := pickSaved(list, p.tag)
	if err != nil {
		return nil, err
	}
	return a.loadImage(ctx, s, want)
}

// scan indexes the members. It reads only their headers.
func (a *archive) scan(ctx context.Context) error {
	info, err := a.file.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fault.New(fault.ImageRefInvalid, "the archive is a %s, not a regular file", info.Mode().Type())
	}
	all := io.NewSectionReader(a.file, 0, info.Size())
	if err := rejectCompressed(all); err != nil {
		return err
	}
	tr := tar.NewReader(all)
	for n := 0; ; n++ {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fault.Wrap(fault.ImageInvalid, err, "the file is corrupt or is not a tar archive")
		}
		if n >= maxMembers {
			return fault.New(fault.ImageInvalid, "the archive has more than %d members", maxMembers)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		offset, err := all.Seek(0, io.SeekCurrent)
		if err != nil {
			return err
		}
		a.addMember(h, offset)
	}
}

// rejectCompressed rejects a compressed archive, which does not allow random access.
func rejectCompressed(r io.ReaderAt) error {
	b := make([]byte, compression.HeadSize)
	if _, err := r.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if c := compression.Detect(b); c != None {
		return &fault.Error{
			Code: fault.ImageInvalid, Message: "the archive is compressed with " + c.String(),
			Remedy: "decompress the file first; its layers may stay compressed",
		}
	}
	return nil
}

func (a *archive) addMember(h *tar.Header, offset int64) {
	key := clean(h.Name)
	if len(key) > maxMemberName || key == "" {
		return // no lookup can match this name
	}
	m := member{offset: offset, size: h.Size}
	switch h.Typeflag {
	case tar.TypeReg:
	case tar.TypeSymlink:
		m.link = clean(path.Join(path.Dir(key), h.Linkname))
	case tar.TypeLink:
		m.link = clean(h.Linkname)
	default:
		m.unsupported = fmt.Sprintf("entry of type %q", h.Typeflag)
	}
	if len(m.link) > maxMemberName {
		m.link, m.unsupported = "", "over-long link" // bounds the memory of the index
	}
	for r := range h.PAXRecords {
		if strings.HasPrefix(r, "GNU.sparse.") {
			m.unsupported = "sparse file"
		}
	}
	_, m.duplicate = a.members[key]
	if h.Typeflag == tar.TypeDir && m.duplicate {
		return
	}
	a.members[key] = m
}

// clean normalizes a member name. The result never escapes the archive's root.
func clean(name string) string { return strings.TrimPrefix(path.Clean("/"+name), "/") }

// find returns the named file, following links within the archive.
func (a *archive) find(name string) (member, error) {
	key := clean(name)
	for range maxLinks {
		m, ok := a.members[key]
		switch {
		case !ok:
			return member{}, fault.New(fault.ImageInvalid, "the archive lacks %.200q", name)
		case m.duplicate:
			return member{}, fault.New(fault.ManifestAmbiguous, "the archive has %.200q twice", key)
		case m.unsupported != "":
			return member{}, fault.New(fault.ImageInvalid, "the archive's %.200q is an %s", key, m.unsupported)
		case m.link == "":
			return m, nil
		}
		key = m.link
	}
	return member{}, fault.New(fault.ImageInvalid, "resolving the archive's %.200q follows more than %d links", name, maxLinks)
}

func (a *archive) read(name string, limit int64) ([]byte, error) {
	m, err := a.find(name)
	if err != nil {
		return nil, err
	}
	if m.size > limit {
		return nil, fault.New(fault.ManifestTooLarge, "the archive's %.200q has %d bytes, the limit is %d", name, m.size, limit)
	}
	b := make([]byte, m.size)
	if _, err := a.file.ReadAt(b, m.offset); err != nil {
		return nil, fault.Wrap(fault.ImageInvalid, err, "the archive's %.200q", name)
	}
	return b, nil
}

// savedImage is an entry of the archive's manifest.json.
type savedImage struct {
	config string
	tags   []string
	layers []string
}

func (a *archive) list() ([]savedImage, error) {
	if _, ok := a.members[archiveManifest]; !ok {
		remedy := "create it with docker save, using Docker 1.10 or later"
		if _, ok := a.members["oci-layout"]; ok {
			remedy = "it is an OCI layout: unpack it and pass its directory as oci:DIR"
		}
		return nil, &fault.Error{Code: fault.ImageInvalid, Message: "the archive has no " + archiveManifest, Remedy: remedy}
	}
	b, err := a.read(archiveManifest, a.limits.Manifest)
	if err != nil {
		return nil, err
	}
	return readSaved(b, a.limits)
}

func readSaved(b []byte, l Limits) ([]savedImage, error) {
	var raw []json.RawMessage
	if err := json.Unmarshal(b, &raw); err != nil {
		return nil, fault.Wrap(fault.ImageInvalid, err, "the archive's %s is not a JSON list", archiveManifest)
	}
	if len(raw) > maxImages {
		return nil, fault.New(fault.ManifestTooLarge, "the archive's %s lists %d images, the limit is %d", archiveManifest, len(raw), maxImages)
	}
	var list []savedImage
	for _, r := range raw {
		m, err := parseObject(archiveManifest, r, "Config", "RepoTags", "Layers")
		if err != nil {
			return nil, err
		}
		var s savedImage
		if s.config, err = decodeField[string](archiveManifest, m, "Config"); err != nil {
			return nil, err
		}
		if s.tags, err = decodeField[[]string](archiveManifest, m, "RepoTags"); err != nil {
			return nil, err
		}
		if s.layers, err = decodeField[[]string](archiveManifest, m, "Layers"); err != nil {
			return nil, err
		}
		if len(s.layers) > l.Layers {
			return nil, fault.New(fault.ImageInvalid, "the image has %d layers, the limit is %d", len(s.layers), l.Layers)
		}
		list = append(list, s)
	}
	return list, nil
}

// pickSaved selects an image by tag. Without a tag, the archive must contain exactly one.
func pickSaved(list []savedImage, tag string) (savedImage, error) {
	var found []savedImage
	var tags []string
	for _, s := range list {
		if tag == "" || s.hasTag(tag) {
			found = append(found, s)
		}
		tags = append(tags, s.tags...)
	}
	switch {
	case len(list) == 0:
		return savedImage{}, fault.New(fault.ImageInvalid, "the archive contains no image")
	case len(found) == 0:
		return savedImage{}, fault.New(fault.ImageNotFound, "the archive has no image %.200q; it has %s", tag, formatList(tags))
	case len(found) > 1 && tag == "":
		return savedImage{}, fault.New(fault.ImageRefInvalid, "the archive contains %d images: add one of :%s", len(found), formatList(tags))
	case len(found) > 1:
		return savedImage{}, fault.New(fault.ManifestAmbiguous, "the archive has %d images named %.200q", len(found), tag)
	}
	return found[0], nil
}

// hasTag compares tags as references, so alpine:3 matches docker.io/library/alpine:3.
func (s savedImage) hasTag(tag string) bool {
	want, err := name.NewTag(tag)
	for _, t := range s.tags {
		if t == tag {
			return true
		}
		if have, parseErr := name.NewTag(t); err == nil && parseErr == nil && have.Name() == want.Name() {
			return true
		}
	}
	return false
}

var digestNamePattern = lazyregexp.New(`^(?:blobs/sha256/|sha256:)?([0-9a-f]{64})(?:\.json)?$`)

func (a *archive) loadImage(ctx context.Context, s savedImage, want platform) (*Image, error) {
	raw, err := a.read(s.config, a.limits.Config)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(raw)
	digest := hex.EncodeToString(sum[:])
	if n := digestNamePattern.FindStringSubmatch(clean(s.config)); n != nil && n[1] != digest {
		return nil, fault.New(fault.ImageInvalid, "the archive's config %.200q has sha256:%s", s.config, digest)
	}
	c, err := readConfig(raw, a.limits)
	if err != nil {
		return nil, err
	}
	if err := c.checkPlatform(want); err != nil {
		return nil, err
	}
	if len(s.layers) != len(c.diffIDs) {
		return nil, fault.New(fault.LayerDigest, "its manifest has %d layers, its config %d", len(s.layers), len(c.diffIDs))
	}
	var list []descriptor
	for i, name := range s.layers {
		d, err := a.layer(ctx, name, c.diffIDs[i])
		if err != nil {
			return nil, wrapLayerError(i, name, err)
		}
		list = append(list, d)
	}
	im := &Image{ConfigDigest: "sha256:" + digest, Platform: c.platform.String(), Config: c.Config, RawConfig: raw, origin: a}
	im.Digest = archiveDigest(im.ConfigDigest, c.diffIDs)
	return im, im.setLayers(list, c.diffIDs, a.limits)
}

// archiveDigest derives a digest for an image that has no manifest.
func archiveDigest(config string, diffIDs []string) string {
	return DigestOf([]byte(strings.Join(append([]string{"docker-archive", config}, diffIDs...), "\n")))
}

// layer builds a layer's descriptor. The archive has no media types, so the compression is detected from
// the magic bytes.
func (a *archive) layer(ctx context.Context, name, diffID string) (descriptor, error) {
	m, err := a.find(name)
	if err != nil {
		return descriptor{}, err
	}
	section := io.NewSectionReader(a.file, m.offset, m.size)
	magic := make([]byte, compression.HeadSize)
	if n, err := section.ReadAt(magic, 0); err != nil && !errors.Is(err, io.EOF) {
		return descriptor{}, err
	} else {
		magic = magic[:n]
	}
	c := compression.Detect(magic)
	if c != None && c != Gzip && c != Zstd {
		return descriptor{}, fault.New(fault.LayerMediaType, "unsupported compression %s", c)
	}
	d := descriptor{size: m.size, digest: diffID, mediaType: "application/vnd.oci.image.layer.v1.tar"}
	if c != None {
		d.mediaType += "+" + c.String()
		if d.digest, err = memberDigest(ctx, clean(name), section); err != nil {
			return d, err
		}
	}
	a.blobs[d.digest] = m
	return d, nil
}

// memberDigest returns the digest of a compressed member. If the name contains a digest, it returns that
// and leaves verification to the layer's reader. Otherwise it hashes r.
func memberDigest(ctx context.Context, name string, r io.Reader) (string, error) {
	if sum, ok := strings.CutPrefix(name, blobsDir+"/"); ok && digestPattern.MatchString("sha256:"+sum) {
		return "sha256:" + sum, nil
	}
	h := sha256.New()
	if _, err := io.CopyBuffer(h, onlyReader{&progressReader{Reader: r, ctx: ctx, report: func(int64, bool) {}, wrapErr: func(err error) error { return err }}}, make([]byte, readAhead)); err != nil {
		return "", err
	}
	return "sha256:" + hex.EncodeToString(h.Sum(nil)), nil
}

func (a *archive) manifest(context.Context, string) (document, error) {
	return document{}, fs.ErrNotExist // a docker archive has no OCI manifests
}

func (a *archive) blob(_ context.Context, digest string, size int64) (io.ReadCloser, error) {
	m, ok := a.blobs[digest]
	if !ok || m.size != size {
		return nil, fault.New(fault.LayerDigest, "the archive has %d bytes, but the manifest says %d", m.size, size)
	}
	return io.NopCloser(io.NewSectionReader(a.file, m.offset, m.size)), nil
}

func (a *archive) close() error { return a.file.Close() }
