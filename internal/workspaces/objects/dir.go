package objects

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// GrantPath is the path under which a Dir serves its grants. The signature is in the query,
// which the access log omits.
const GrantPath = "/objects/"

// DirOptions configure a Dir.
type DirOptions struct {
	Path       string
	URL        string // of the listener that serves GrantPath
	SigningKey string
	MaxBytes   int64 // of an object that is written with a grant
}

// Dir is the object store in a directory. Its grants are signed URLs, which it serves as an http.Handler.
type Dir struct {
	*blob.Dir
	o DirOptions
}

// OpenDir opens the store, creating the directory if necessary.
func OpenDir(o DirOptions) (*Dir, error) {
	o.URL = strings.TrimRight(o.URL, "/")
	dir, err := blob.OpenDir(o.Path, namespace)
	if err != nil {
		return nil, err
	}
	return &Dir{dir, o}, dir.EnsureIdentity()
}

// GrantUpload signs a PUT that creates key and cannot overwrite it. Unless sha256hex is empty, the
// store accepts only content with that digest.
func (d *Dir) GrantUpload(_ context.Context, key, sha256hex string, ttl time.Duration) (workspace.Grant, error) {
	sum, err := parseChecksum(key, sha256hex)
	if err != nil {
		return workspace.Grant{}, err
	}
	return d.grant(http.MethodPut, key, hex.EncodeToString(sum), ttl)
}

// GrantDownload signs a GET of key, which need not exist.
func (d *Dir) GrantDownload(_ context.Context, key string, ttl time.Duration) (workspace.Grant, error) {
	return d.grant(http.MethodGet, key, "", ttl)
}

func (d *Dir) grant(method, key, sha256hex string, ttl time.Duration) (workspace.Grant, error) {
	if err := checkKey(key); err != nil {
		return workspace.Grant{}, err
	}
	expires := time.Now().Add(ttl).Truncate(time.Second)
	q := url.Values{"expires": {strconv.FormatInt(expires.Unix(), 10)}}
	if sha256hex != "" {
		q.Set("sha256", sha256hex)
	}
	q.Set("signature", d.signature(method, key, q))
	link := url.URL{Path: GrantPath + key, RawQuery: q.Encode()}
	return workspace.Grant{Key: key, URL: d.o.URL + link.String(), Method: method, Expires: expires}, nil
}

func (d *Dir) signature(method, key string, q url.Values) string {
	mac := hmac.New(sha256.New, []byte(d.o.SigningKey))
	mac.Write(fmt.Appendf(nil, "%q %q %q %q", method, key, q.Get("expires"), q.Get("sha256")))
	return hex.EncodeToString(mac.Sum(nil))
}

// ServeHTTP serves the request of a grant. As with S3, a PUT of an existing object gets 412.
func (d *Dir) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	switch err := d.serve(w, r); {
	case errors.Is(err, fault.AlreadyExists):
		serve.WriteJSON(w, http.StatusPreconditionFailed, map[string]fault.Detail{"error": fault.DetailOf(err)})
	case err != nil:
		serve.WriteError(w, r, err)
	}
}

func (d *Dir) serve(w http.ResponseWriter, r *http.Request) error {
	key, q := strings.TrimPrefix(r.URL.Path, GrantPath), r.URL.Query()
	if !hmac.Equal([]byte(q.Get("signature")), []byte(d.signature(r.Method, key, q))) {
		return fault.New(fault.GrantRejected, "the signature does not match the request")
	}
	if expires, err := strconv.ParseInt(q.Get("expires"), 10, 64); err != nil || time.Now().Unix() >= expires {
		return fault.New(fault.GrantRejected, "the grant has expired")
	}
	if r.Method == http.MethodPut {
		return d.servePut(key, q.Get("sha256"), r)
	}
	content, _, err := d.Open(r.Context(), key)
	if err != nil {
		return err
	}
	defer content.Close()
	serve.Download(w, r, "application/octet-stream", content)
	return nil
}

func (d *Dir) servePut(key, sha256hex string, r *http.Request) error {
	if r.ContentLength > d.o.MaxBytes {
		return fault.New(fault.ObjectTooLarge, "object %s has %d bytes, and objects.max_revision_mib allows %d", key, r.ContentLength, d.o.MaxBytes)
	}
	return d.Create(key, r.Body, r.ContentLength, d.o.MaxBytes, sha256hex)
}
