package workspaces

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Delivery is the progress of saving a run's work.
type Delivery struct {
	State     string    `json:"state"` // pending, saved, unchanged, failed or skipped
	Attempts  int       `json:"attempts"`
	ErrorCode string    `json:"errorCode,omitempty"` // of the latest attempt
	Revision  *Revision `json:"revision,omitempty"`  // in the state failed, the latest autosave, if there is one
	// AutosavedAt is the time as of which the work of a run in progress is saved.
	AutosavedAt   string `json:"autosavedAt,omitempty"`
	AutosaveError string `json:"autosaveError,omitempty"` // why its last autosave failed
}

// Revision is the saved work of a run.
type Revision struct {
	ID            string `json:"id"`
	BaseCommitID  string `json:"baseCommitId"`
	FinalCommitID string `json:"finalCommitId"`
	Ref           string `json:"ref"` // the bundle's only ref
	// Bundle is a Git bundle of the commits after the base. It is nil if there are none.
	// Its pack also holds the work outside the branch, which `paddock run fetch` unpacks.
	Bundle *StoredObject `json:"bundle,omitempty"`
	// History has all records of the session, one JSON object per line.
	History StoredObject `json:"history"`
	// Changes has the totals of [Client.GetChanges]. It is nil for an autosave, and if the sandbox reported none.
	Changes *ChangeCounts `json:"changes,omitempty"`
	// AutosavedAt is set if the run could not deliver, for example because its host
	// was lost. The Revision has the work as of that time, and may lack later work.
	AutosavedAt string `json:"autosavedAt,omitempty"`
}

// StoredObject describes a file of a Revision.
type StoredObject struct {
	Key    string `json:"key"`
	Size   int64  `json:"sizeBytes"`
	SHA256 string `json:"sha256"`
}

// DownloadBundle writes the Git bundle of a run's Revision to w, and verifies its
// size and digest. Discard the output if it returns an error. The bundle was made
// in the sandbox; treat it as untrusted.
func (c *Client) DownloadBundle(ctx context.Context, run Run, w io.Writer) error {
	r := run.Delivery.Revision
	if r == nil || r.Bundle == nil {
		return publicError(fault.New(fault.NotFound, "bundle of run %s", run.ID))
	}
	return c.download(ctx, apiPath("runs", run.ID, "revision", "bundle"), *r.Bundle, w)
}

// DownloadHistory is like [Client.DownloadBundle] for the Revision's history.
func (c *Client) DownloadHistory(ctx context.Context, run Run, w io.Writer) error {
	r := run.Delivery.Revision
	if r == nil {
		return publicError(fault.New(fault.NotFound, "history of run %s", run.ID))
	}
	return c.download(ctx, apiPath("runs", run.ID, "revision", "history"), r.History, w)
}

// download copies the object at path to w. A retry skips the bytes that w already has.
func (c *Client) download(ctx context.Context, path string, want StoredObject, w io.Writer) error {
	digest, out := sha256.New(), &trackedWriter{w: w}
	return c.retry(ctx, func() error {
		resp, err := c.do(ctx, http.MethodGet, path, nil, nil)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if _, err = io.CopyN(io.Discard, resp.Body, out.written); err == nil {
			_, err = io.Copy(io.MultiWriter(out, digest), io.LimitReader(resp.Body, want.Size-out.written))
		}
		switch got := hex.EncodeToString(digest.Sum(nil)); {
		case out.err != nil:
			return out.err
		case err != nil:
			return c.readError(err)
		case got != want.SHA256:
			return permanentError{c.readError(fmt.Errorf("the download has the SHA-256 %s instead of %s", got, want.SHA256))}
		}
		return nil
	})
}

// trackedWriter counts the bytes written and remembers a failure.
type trackedWriter struct {
	w       io.Writer
	written int64
	err     error
}

func (t *trackedWriter) Write(p []byte) (int, error) {
	n, err := t.w.Write(p)
	t.written += int64(n)
	t.err = errors.Join(t.err, err)
	return n, err
}
