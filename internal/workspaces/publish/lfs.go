package publish

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/gitpack"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/savedwork"
)

const (
	lfsType        = "application/vnd.git-lfs+json"
	lfsBatch       = 100
	maxLFSResponse = 1 << 20
)

// lfsAction is a request that the LFS server asks for. Its link and headers are credentials.
type lfsAction struct {
	Href   string
	Header map[string]string
}

// lfsObject is one object in a response of the Git LFS batch API.
type lfsObject struct {
	OID     string
	Error   *struct{ Message string }
	Actions struct{ Upload, Verify *lfsAction }
}

// pointers returns the LFS pointers among the branch's new files.
func (b *bundle) pointers() (all []gitsource.Pointer, _ error) {
	for _, o := range b.entries {
		if o.Type != gitpack.Blob || o.Size > gitsource.MaxPointer {
			continue
		}
		content, err := io.ReadAll(b.store.Open(o))
		if err != nil {
			return nil, err
		}
		if p, ok := gitsource.ParsePointer(content); ok {
			all = append(all, p)
		}
	}
	return all, nil
}

// lfsContent returns the saved content of a pointer, after checking it.
func (b *bundle) lfsContent(p gitsource.Pointer) (io.Reader, error) {
	if m := b.pack.Manifest; m != nil && slices.Contains(m.Repositories[0].LFS, p.OID) {
		digest := sha256.New()
		size, err := io.Copy(digest, b.pack.File(savedwork.LFSFile(p.OID)))
		if err != nil || size == p.Size && hex.EncodeToString(digest.Sum(nil)) == p.OID {
			return b.pack.File(savedwork.LFSFile(p.OID)), err
		}
	}
	return nil, &fault.Error{
		Code: fault.RevisionNotPublishable, Message: "neither the Revision nor the server has the content of LFS object " + p.OID,
		Remedy: "upload it with git-lfs and repeat `paddock run publish RUN`, or have `paddock run --resume RUN` take the pointer out of its commits",
	}
}

// uploadLFS gives the server the content of the branch's new LFS files, and of no others.
func (r *remote) uploadLFS(ctx context.Context, b *bundle) error {
	pointers, err := b.pointers()
	if err != nil || len(pointers) == 0 {
		return err
	}
	if config, err := b.store.Lookup(b.tip, ".lfsconfig"); err != nil || config.ID != "" {
		return fault.New(fault.RevisionNotPublishable, "the branch has new LFS files and an .lfsconfig, which may name another LFS server")
	}
	server := *r.url
	server.Path, server.RawPath = strings.TrimSuffix(strings.TrimRight(server.Path, "/"), ".git")+".git/info/lfs/objects/batch", ""
	for batch := range slices.Chunk(pointers, lfsBatch) {
		var response struct{ Objects [lfsBatch]lfsObject }
		request := map[string]any{"operation": "upload", "transfers": []string{"basic"}, "objects": batch}
		if err := r.postLFS(ctx, &lfsAction{Href: server.String()}, request, &response); err != nil {
			return err
		}
		for _, p := range batch {
			i := slices.IndexFunc(response.Objects[:], func(o lfsObject) bool { return o.OID == p.OID })
			if i < 0 {
				return fault.New(fault.PushRejected, "the LFS server's response lacks object %s", p.OID)
			}
			if err := r.uploadLFSObject(ctx, b, p, response.Objects[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *remote) uploadLFSObject(ctx context.Context, b *bundle, p gitsource.Pointer, o lfsObject) error {
	switch {
	case o.Error != nil:
		return fault.New(fault.PushRejected, "the LFS server rejected object %s: %s", p.OID, r.quote(o.Error.Message))
	case o.Actions.Upload == nil: // the server has it
		return nil
	}
	content, err := b.lfsContent(p)
	if err != nil {
		return err
	}
	err = r.callLFS(ctx, http.MethodPut, o.Actions.Upload, "application/octet-stream", io.LimitReader(content, p.Size), p.Size, nil)
	if err != nil || o.Actions.Verify == nil {
		return err
	}
	return r.postLFS(ctx, o.Actions.Verify, p, nil)
}

func (r *remote) postLFS(ctx context.Context, action *lfsAction, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return r.callLFS(ctx, http.MethodPost, action, lfsType, bytes.NewReader(body), int64(len(body)), out)
}

func (r *remote) callLFS(ctx context.Context, method string, action *lfsAction, contentType string, body io.Reader, size int64, out any) error {
	u, err := url.Parse(action.Href)
	if err != nil {
		return fault.New(fault.PushRejected, "the LFS server sent a malformed link")
	}
	req, err := r.request(ctx, method, u, body)
	if err != nil {
		return err
	}
	req.ContentLength = size
	req.Header.Set("Content-Type", contentType)
	req.Header.Set("Accept", lfsType)
	for name, value := range action.Header {
		req.Header.Set(name, value)
	}
	what := "upload LFS files to " + u.Host
	resp, err := r.send(req, what)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusMultipleChoices || out != nil && json.NewDecoder(io.LimitReader(resp.Body, maxLFSResponse)).Decode(out) != nil {
		return fault.New(fault.RevisionNotPublishable, "%s: the response (HTTP %d) is not from a Git LFS server", what, resp.StatusCode)
	}
	return nil
}
