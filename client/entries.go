package client

import (
	"context"
	"net/http"
)

// FileInfoResponse describes one file in a sandbox.
type FileInfoResponse struct {
	Envelope `schema:"FileInfoResponse"`
	Entry    DirectoryEntry `json:"entry"` // the file that the path leads to
}

// StatFile describes a file or directory in a sandbox, and follows symbolic links. The error code is
// "file_not_found" if the path is missing, is a dangling link, or leads through a file.
func (c *Client) StatFile(ctx context.Context, sandboxID, path string) (DirectoryEntry, error) {
	resp, err := callFor[FileInfoResponse](ctx, c, http.MethodGet, c.fileQuery(sandboxID, path).on(filesPath+"/info"), nil)
	return resp.Entry, err
}

// RemoveFile removes a file, a symbolic link or an empty directory from a sandbox. The error code is
// "file_not_found" if the path is missing, and "state_conflict" for a directory that is not empty.
func (c *Client) RemoveFile(ctx context.Context, sandboxID, path string) error {
	return c.call(ctx, http.MethodDelete, c.fileQuery(sandboxID, path).on(filesPath), nil, nil)
}

// RemoveTree is like [Client.RemoveFile], but also removes a directory with everything in it. It does
// not follow symbolic links.
func (c *Client) RemoveTree(ctx context.Context, sandboxID, path string) error {
	return c.call(ctx, http.MethodDelete, c.fileQuery(sandboxID, path).flag("recursive", true).on(filesPath), nil, nil)
}

// MakeDirectory creates a directory in a sandbox, with any missing parents. It succeeds if the
// directory exists.
func (c *Client) MakeDirectory(ctx context.Context, sandboxID, path string) error {
	return c.call(ctx, http.MethodPut, c.fileQuery(sandboxID, path).on("/cube/sandbox/directory"), nil, nil)
}

// PathsResponse has the default directories of a user in a sandbox.
type PathsResponse struct {
	Envelope   `schema:"PathsResponse"`
	Home       string `json:"home"`        // the directory that ~ stands for
	WorkingDir string `json:"working_dir"` // where a command without a cwd starts
}

// SandboxPaths returns the default directories of the sandbox's user, or of the one given to [Client.FilesAs].
func (c *Client) SandboxPaths(ctx context.Context, sandboxID string) (PathsResponse, error) {
	params := query{"sandbox_id": {sandboxID}}.set("user", c.fileUser)
	return callFor[PathsResponse](ctx, c, http.MethodGet, params.on("/cube/sandbox/paths"), nil)
}
