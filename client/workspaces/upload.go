package workspaces

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"math"
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/internal/apicall"
	"github.com/paddock-dev/paddock/internal/fault"
)

// UploadScheme begins the URL of an uploaded file. The file's SHA-256 follows it.
const UploadScheme = "paddock-upload://"

// Upload is a file that a tenant has uploaded: an agent package, or a Git bundle
// of a repository. The server removes an upload that nothing refers to.
type Upload struct {
	SHA256 string `json:"sha256"`
	Size   int64  `json:"sizeBytes"`
	URL    string `json:"url"`
}

// Upload stores the first size bytes of content, unless the server has them already.
func (c *Client) Upload(ctx context.Context, content io.ReaderAt, size int64) (Upload, error) {
	digest := sha256.New()
	if _, err := io.CopyN(digest, io.NewSectionReader(content, 0, size), size); err != nil {
		return Upload{}, err
	}
	sum := hex.EncodeToString(digest.Sum(nil))
	path := apiPath("uploads", sum)
	err := c.retry(ctx, func() error {
		resp, err := c.do(ctx, http.MethodHead, path, nil, nil)
		// A response to HEAD has no body, so the PUT also serves to explain any refusal.
		if _, refused := errors.AsType[*apicall.StatusError](err); refused {
			resp, err = c.do(ctx, http.MethodPut, path, io.NewSectionReader(content, 0, size), func(r *http.Request) {
				r.Header.Set("Content-Type", "application/octet-stream")
				if r.ContentLength = size; size == 0 {
					r.Body = http.NoBody
				}
			})
		}
		if err != nil {
			return err
		}
		return resp.Body.Close()
	})
	if err != nil {
		return Upload{}, err
	}
	return Upload{SHA256: sum, Size: size, URL: UploadScheme + sum}, nil
}

// DownloadUpload writes the uploaded file with the given URL to w, and verifies
// its digest. Discard the output if it returns an error.
func (c *Client) DownloadUpload(ctx context.Context, url string, w io.Writer) error {
	sum, ok := strings.CutPrefix(url, UploadScheme)
	if !ok {
		return publicError(fault.New(fault.InvalidInput, "%q is not the URL of an upload", url))
	}
	return c.download(ctx, apiPath("uploads", sum), StoredObject{SHA256: sum, Size: math.MaxInt64}, w)
}
