package cubeapi

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strconv"

	"github.com/paddock-dev/paddock/internal/fault"
)

// HeaderFileMode has the permission bits of a downloaded file, in octal.
const HeaderFileMode = "X-Paddock-Mode"

func (c *Client) filesPath(id, path string) string {
	query := url.Values{"sandbox_id": {id}, "path": {path}}
	if c.fileUser != "" {
		query.Set("user", c.fileUser)
	}
	return PathSandboxFiles + "?" + query.Encode()
}

// FileDownload is a file or an archive that is being received. Close it.
type FileDownload struct {
	Mode *fs.FileMode // permission bits; nil when unknown

	path      string
	body      io.ReadCloser
	cancelled func() error
}

// CopyTo copies the content to w.
func (d *FileDownload) CopyTo(w io.Writer) error {
	_, err := io.Copy(w, d.body)
	switch {
	case err == nil:
		return nil
	case d.cancelled() != nil:
		return d.cancelled()
	}
	return fault.Wrap(fault.PeerUnavailable, err, "reading %s", d.path)
}

// Close ends the download.
func (d *FileDownload) Close() error { return d.body.Close() }

// OpenFile starts the download of a file of a sandbox.
func (c *Client) OpenFile(ctx context.Context, id, path string) (*FileDownload, error) {
	return c.open(ctx, id, path, "")
}

func (c *Client) open(ctx context.Context, id, path, query string) (*FileDownload, error) {
	answer, err := c.request(ctx, http.MethodGet, c.filesPath(id, path)+query, nil, "") //nolint:bodyclose // FileDownload.Close does
	if err != nil {
		return nil, err
	}
	d := &FileDownload{path: path, body: answer.Body, cancelled: ctx.Err}
	if mode, err := strconv.ParseUint(answer.Header.Get(HeaderFileMode), 8, 9); err == nil {
		d.Mode = new(fs.FileMode(mode))
	}
	return d, nil
}

func (c *Client) read(ctx context.Context, id, path, query string, w io.Writer) error {
	d, err := c.open(ctx, id, path, query)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.CopyTo(w)
}

// ReadFile copies a file of a sandbox to w.
func (c *Client) ReadFile(ctx context.Context, id, path string, w io.Writer) error {
	return c.read(ctx, id, path, "", w)
}

// ReadArchive copies the directory at path to w, as a tar archive.
func (c *Client) ReadArchive(ctx context.Context, id, path string, w io.Writer) error {
	return c.read(ctx, id, path, "&archive=true", w)
}

// FileOptions are the optional parts of an upload.
type FileOptions struct {
	Name string       // of the file, when the path is an existing directory
	Mode *fs.FileMode // permission bits of a new file
}

// WriteFile stores what r yields as a file of a sandbox.
func (c *Client) WriteFile(ctx context.Context, id, path string, r io.Reader) (int64, error) {
	a, err := c.WriteFileWith(ctx, id, path, r, FileOptions{})
	return a.WrittenBytes, err
}

// WriteFileWith is WriteFile with options.
func (c *Client) WriteFileWith(ctx context.Context, id, path string, r io.Reader, o FileOptions) (FileAnswer, error) {
	address := c.filesPath(id, path)
	if o.Name != "" {
		address += "&name=" + url.QueryEscape(o.Name)
	}
	if o.Mode != nil {
		address += "&mode=" + strconv.FormatUint(uint64(o.Mode.Perm()), 8)
	}
	var a FileAnswer
	answer, err := c.request(ctx, http.MethodPut, address, r, "application/octet-stream")
	if err != nil {
		return a, err
	}
	defer answer.Body.Close()
	err = c.decode(answer.Body, &a)
	return a, err
}

// WriteArchive puts the tree of a tar archive into the directory at path, which
// is made if it is not there.
func (c *Client) WriteArchive(ctx context.Context, id, path string, r io.Reader) error {
	answer, err := c.request(ctx, http.MethodPut, c.filesPath(id, path)+"&archive=true", r, "application/x-tar")
	if err != nil {
		return err
	}
	return errors.Join(c.decode(answer.Body, nil), answer.Body.Close())
}
