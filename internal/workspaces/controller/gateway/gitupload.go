package gateway

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// serveUploadedRepository serves the upload with the given digest, and only the parts that it names.
func (g *Gateway) serveUploadedRepository(r *request, digest string) error {
	route := r.Method + " " + r.rest
	number, isPack := strings.CutPrefix(route, "GET "+nodelink.GitPack)
	if !isPack && !slices.Contains([]string{"GET " + nodelink.GitBundle, "GET " + nodelink.GitManifest, "POST " + nodelink.GitLFS}, route) {
		return r.noRoute()
	}
	open := func(digest string) (io.ReadCloser, error) {
		resp, err := g.openUpload(r, digest)
		if err != nil {
			return nil, err
		}
		return resp.Body, nil
	}
	resp, err := g.openUpload(r, digest)
	if err != nil {
		return err
	}
	body := resp.Body
	defer body.Close()
	var consumed bytes.Buffer
	m, err := gitsource.ReadManifest(io.TeeReader(body, &consumed))
	switch {
	case errors.Is(err, gitsource.ErrNoManifest) && r.rest == nodelink.GitBundle:
		resp.Body = io.NopCloser(io.MultiReader(&consumed, body))
		return relay(r.w, resp, binaryType)
	case errors.Is(err, gitsource.ErrNoManifest):
		return r.noRoute()
	case err != nil:
		return connectError(err, fault.ObjectStoreUnavailable, "read uploaded file "+digest)
	}

	switch top := m.Repositories[0]; r.rest {
	case nodelink.GitManifest:
		_, _ = r.w.Write(m.Encode()) // fails only if the client is gone
		return nil
	case nodelink.GitBundle: // for a guest that knows no manifests
		if len(top.Shallow) > 0 {
			return fault.New(fault.GuestOutdated, "the sandbox's guest is too old for a shallow clone; `git fetch --unshallow` avoids that")
		}
		return g.servePack(r, top.BundleHeader(), top, open)
	case nodelink.GitLFS:
		wanted, err := r.readLFSRequest()
		if err != nil {
			return err
		}
		return writeLFS(r, wanted, func(oid string) (io.ReadCloser, error) {
			if !slices.Contains(m.LFS, oid) {
				return nil, fault.New(fault.NotFound, "the content was not uploaded")
			}
			return open(oid)
		})
	}
	i, err := strconv.Atoi(number)
	if err != nil || i < 0 || i >= len(m.Repositories) {
		return r.noRoute()
	}
	return g.servePack(r, nil, m.Repositories[i], open)
}

func (g *Gateway) servePack(r *request, header []byte, repo gitsource.Repository, open func(string) (io.ReadCloser, error)) error {
	start := time.Now()
	r.w.Header().Set("Content-Type", binaryType)
	w := bufio.NewWriterSize(r.w, 256<<10)
	_, _ = w.Write(header) // Flush reports a failure
	err := repo.WritePack(w, open)
	if err == nil {
		err = w.Flush()
	}
	if err != nil {
		g.recordClone(r, start, connectError(err, fault.ObjectStoreUnavailable, "read the uploaded repository"))
		return errAborted
	}
	g.recordClone(r, start, nil)
	return nil
}
