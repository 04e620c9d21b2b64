package client

import (
	"context"
	"net/http"
)

// DirectoryEntry describes a file in a sandbox. For a symbolic link, all fields but Name describe
// its target, if that exists.
type DirectoryEntry struct {
	Name       string `json:"name"`                  // the file's name, without its directory
	Type       string `json:"type"`                  // "file", "directory" or "other"
	SizeBytes  int64  `json:"size_bytes"`            // the file's size
	Mode       string `json:"mode"`                  // permission bits in octal
	Owner      string `json:"owner,omitempty"`       // the user who owns it
	ModifiedAt string `json:"modified_at,omitempty"` // when it was last modified
	LinkTarget string `json:"link_target,omitempty"` // where a symbolic link points
}

// DirectoryResponse is one page of a directory, ordered by name.
type DirectoryResponse struct {
	Envelope `schema:"DirectoryResponse"`
	Data     []DirectoryEntry `json:"data"`           // the entries
	Next     string           `json:"next,omitempty"` // the cursor of the next page; empty on the last
}

// ListDirectory returns one page of a directory in a sandbox. An empty cursor means the first.
func (c *Client) ListDirectory(ctx context.Context, sandboxID, path, cursor string) (DirectoryResponse, error) {
	params := c.fileQuery(sandboxID, path).set("cursor", cursor)
	return callFor[DirectoryResponse](ctx, c, http.MethodGet, params.on("/cube/sandbox/directory"), nil)
}
