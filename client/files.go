package client

import (
	"context"
	"io"
	"io/fs"
	"net/http"
	"strconv"
)

const filesPath = "/cube/sandbox/files"

// FilesAs returns a client whose file and archive methods act for the given
// user of the sandbox. An empty user means the sandbox's default user.
func (c *Client) FilesAs(user string) *Client {
	d := *c
	d.fileUser = user
	return &d
}

func (c *Client) fileQuery(sandboxID, path string) query {
	return query{"sandbox_id": {sandboxID}, "path": {path}}.set("user", c.fileUser)
}

// FileDownload is a download in progress. The caller must close it.
type FileDownload struct {
	Mode *fs.FileMode // permission bits; nil if unknown

	path string
	body io.ReadCloser
	ctx  context.Context
}

// CopyTo copies the content to w. It returns an error if the content is incomplete.
func (d *FileDownload) CopyTo(w io.Writer) error {
	err := copyBody(d.ctx, w, d.body, "reading "+d.path)
	if err != nil && d.ctx.Err() != nil {
		return d.ctx.Err()
	}
	return err
}

// Close ends the download.
func (d *FileDownload) Close() error { return d.body.Close() }

// OpenFile starts the download of a file from a sandbox.
func (c *Client) OpenFile(ctx context.Context, sandboxID, path string) (*FileDownload, error) {
	return c.open(ctx, path, c.fileQuery(sandboxID, path))
}

// ReadFile copies a file from a sandbox to w.
func (c *Client) ReadFile(ctx context.Context, sandboxID, path string, w io.Writer) error {
	return c.read(ctx, path, c.fileQuery(sandboxID, path), w)
}

// ReadArchive copies a directory from a sandbox to w as a tar archive.
func (c *Client) ReadArchive(ctx context.Context, sandboxID, path string, w io.Writer) error {
	return c.read(ctx, path, c.fileQuery(sandboxID, path).set("archive", "true"), w)
}

func (c *Client) open(ctx context.Context, path string, params query) (*FileDownload, error) {
	resp, err := c.callerFor(http.MethodGet, filesPath, nil).Open(ctx, params.on(filesPath)) //nolint:bodyclose // FileDownload.Close closes it
	if err != nil {
		return nil, callError(ctx, err)
	}
	d := &FileDownload{path: path, body: resp.Body, ctx: ctx}
	if mode, err := strconv.ParseUint(resp.Header.Get("X-Paddock-Mode"), 8, 9); err == nil {
		d.Mode = new(fs.FileMode(mode))
	}
	return d, nil
}

func (c *Client) read(ctx context.Context, path string, params query, w io.Writer) error {
	d, err := c.open(ctx, path, params)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.CopyTo(w)
}

// FileOptions are the options of an upload.
type FileOptions struct {
	Name string       // file name to use if the path is an existing directory
	Mode *fs.FileMode // permission bits of a new file
}

// FileResponse is the result of an upload.
type FileResponse struct {
	Envelope     `schema:"FileAnswer"`
	Path         string `json:"path"`          // the path in the sandbox
	WrittenBytes int64  `json:"written_bytes"` // size of the upload
	// ModeSupported reports that a mode was given and the sandbox's guest supports it.
	ModeSupported bool `json:"mode_supported,omitempty"`
}

// WriteFile writes the content of r to a file in a sandbox, creating its parent
// directories if necessary. It returns the number of bytes written.
//
// A failed upload is retried if r is an [io.Seeker], or if at most 4 MiB of it were read.
func (c *Client) WriteFile(ctx context.Context, sandboxID, path string, r io.Reader) (int64, error) {
	resp, err := c.WriteFileWithOptions(ctx, sandboxID, path, r, FileOptions{})
	return resp.WrittenBytes, err
}

// WriteFileWithOptions is like [Client.WriteFile], with options.
func (c *Client) WriteFileWithOptions(ctx context.Context, sandboxID, path string, r io.Reader, o FileOptions) (FileResponse, error) {
	params := c.fileQuery(sandboxID, path).set("name", o.Name)
	if o.Mode != nil {
		params.set("mode", strconv.FormatUint(uint64(o.Mode.Perm()), 8))
	}
	var resp FileResponse
	err := c.callerFor(http.MethodPut, filesPath, nil).Send(ctx, http.MethodPut, params.on(filesPath), r, "application/octet-stream", &resp)
	return resp, callError(ctx, err)
}

// WriteArchive extracts the tar archive r into a directory in a sandbox,
// creating the directory if necessary.
func (c *Client) WriteArchive(ctx context.Context, sandboxID, path string, r io.Reader) error {
	params := c.fileQuery(sandboxID, path).set("archive", "true")
	return callError(ctx, c.callerFor(http.MethodPut, filesPath, nil).Send(ctx, http.MethodPut, params.on(filesPath), r, "application/x-tar", nil))
}
