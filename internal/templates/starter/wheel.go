package starter

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"html"
	"io"
	"io/fs"
	"net/url"
	"path"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/templates/starter/debian"
)

// DefaultIndex is PyPI.
const DefaultIndex = "https://pypi.org/simple"

const (
	maxWheel    = 32 << 20
	indexRemedy = "check the network and HTTPS_PROXY, or set PIP_INDEX_URL to another mirror of PyPI"
)

var indexLink = lazyregexp.New(`(?i)\bhref\s*=\s*["']?([^"'\s>]+)`)

// Wheel is a pinned package of PyPI with a Jupyter kernel.
type Wheel struct {
	Project, Version string
	sha256           string
}

func (w Wheel) filename() string { return w.Project + "-" + w.Version + "-py3-none-any.whl" }

// Write downloads the wheel from a package index, and writes its part of the build context as a tar
// archive: its kernel and its licenses, in a directory beside the code interpreter's server.
func (w Wheel) Write(ctx context.Context, to io.Writer, index *url.URL) error {
	packed, err := w.download(ctx, index)
	if failed, ok := errors.AsType[*fault.Error](err); ok {
		failed.Remedy = indexRemedy
	}
	if err != nil {
		return err
	}
	wheel, err := zip.NewReader(bytes.NewReader(packed), int64(len(packed)))
	if err != nil {
		return err
	}
	archive := tar.NewWriter(to)
	for _, f := range wheel.File {
		if f.Mode().IsDir() || !strings.Contains(f.Name, "/kernels/") && !strings.Contains(f.Name, "/licenses/") {
			continue
		}
		content, err := fs.ReadFile(wheel, f.Name)
		if err != nil {
			return err
		}
		if err := addFile(archive, path.Join("files/interpreter", w.Project, path.Base(f.Name)), 0o644, bytes.NewReader(content)); err != nil {
			return err
		}
	}
	return archive.Close()
}

// download finds the wheel on its project's page (PEP 503), and verifies it.
func (w Wheel) download(ctx context.Context, index *url.URL) ([]byte, error) {
	page, at, err := debian.Get(ctx, index.JoinPath(w.Project+"/"), maxWheel)
	if err != nil {
		return nil, err
	}
	for _, match := range indexLink().FindAllSubmatch(page, -1) {
		link, err := at.Parse(html.UnescapeString(string(match[1])))
		if err != nil || path.Base(link.Path) != w.filename() {
			continue
		}
		if link.User == nil && link.Scheme == index.Scheme && link.Host == index.Host {
			link.User = index.User
		}
		packed, _, err := debian.Get(ctx, link, maxWheel)
		if err == nil && fmt.Sprintf("%x", sha256.Sum256(packed)) != w.sha256 {
			return nil, fault.New(fault.MirrorUntrusted, "%s from %s does not match its pinned digest", w.filename(), link.Host)
		}
		return packed, err
	}
	return nil, fault.New(fault.MirrorUnavailable, "the package index at %s has no %s", index.Host, w.filename())
}
