package workspaces

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
)

// maxChangesSize bounds the last record of a history.
const maxChangesSize = 256 << 10

// Changes summarizes what a run changed. The sandbox reported it, so it is
// untrusted; the Revision's bundle is authoritative.
type Changes struct {
	FilesChanged int           `json:"filesChanged"`
	Insertions   int           `json:"insertions"`
	Deletions    int           `json:"deletions"`
	Files        []ChangedFile `json:"files"`                // the first ones, if there are many
	Warning      string        `json:"warning,omitempty"`    // describes work that could not be saved
	Incomplete   bool          `json:"incomplete,omitempty"` // the checkout had files that the Revision lacks
	// OtherRefs names the first 20 pieces of work outside the branch, such as heads/topic or stash/0.
	OtherRefs     []string `json:"otherRefs,omitempty"`
	OtherRefCount int      `json:"otherRefCount,omitempty"`
	Unfinished    string   `json:"unfinished,omitempty"` // a Git operation that the agent left in progress, such as rebase
}

// ChangeCounts is the size of a Revision's diff, as the sandbox reported it.
type ChangeCounts struct {
	FilesChanged int `json:"filesChanged"`
	Insertions   int `json:"insertions"`
	Deletions    int `json:"deletions"`
}

// ChangedFile is a file that a run added, changed or deleted.
type ChangedFile struct {
	Path       string `json:"path"`
	Insertions int    `json:"insertions"`
	Deletions  int    `json:"deletions"`
	Binary     bool   `json:"binary"`
}

// GetChanges returns the summary at the end of a run's history, without downloading the
// rest. The result is zero if the run has no Revision or its history has no summary.
func (c *Client) GetChanges(ctx context.Context, run Run) (Changes, error) {
	revision := run.Delivery.Revision
	if revision == nil || revision.History.Size == 0 {
		return Changes{}, nil
	}
	start := max(0, revision.History.Size-maxChangesSize)
	var tail []byte
	err := c.retry(ctx, func() error {
		resp, err := c.do(ctx, http.MethodGet, apiPath("runs", run.ID, "revision", "history"), nil, func(r *http.Request) {
			r.Header.Set("Range", "bytes="+strconv.FormatInt(start, 10)+"-")
		})
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusPartialContent { // a proxy may ignore the range
			_, err = io.CopyN(io.Discard, resp.Body, start)
		}
		if err == nil {
			tail, err = io.ReadAll(io.LimitReader(resp.Body, maxChangesSize))
		}
		if err != nil {
			return c.readError(err)
		}
		return nil
	})
	tail = bytes.TrimSuffix(tail, []byte("\n"))
	var last struct {
		Type string `json:"type"`
		Changes
	}
	if err != nil || json.Unmarshal(tail[bytes.LastIndexByte(tail, '\n')+1:], &last) != nil || last.Type != "changes" {
		return Changes{}, err
	}
	return last.Changes, nil
}
