package workspacehttp

import (
	"encoding/json"
	"io"
	"net/http"

	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/savedwork"
)

// Bounds of a history's last two lines, which come from a sandbox.
const (
	maxPatchLine = 8 << 20
	maxDiffFiles = 200
	maxOtherRefs = 20
)

// Diff is what a run changed, as its sandbox reported it. The Revision's bundle is authoritative.
type Diff struct {
	FilesChanged int        `json:"filesChanged"`      // number of files added, changed or deleted
	Insertions   int        `json:"insertions"`        // lines added
	Deletions    int        `json:"deletions"`         // lines removed
	Files        []FileDiff `json:"files"`             // the first 200 files
	Warning      string     `json:"warning,omitempty"` // describes work that could not be saved
	// OtherRefs names the first 20 pieces of work outside the branch, such as heads/topic or stash/0.
	OtherRefs     []string `json:"otherRefs,omitempty"`
	OtherRefCount int      `json:"otherRefCount,omitempty"` // number of all pieces of work outside the branch
	Unfinished    string   `json:"unfinished,omitempty"`    // a Git operation that the agent left in progress, such as rebase
}

// FileDiff is a file that a run added, changed or deleted.
type FileDiff struct {
	Path       string `json:"path"`            // the file's path in the repository
	Insertions int    `json:"insertions"`      // lines added
	Deletions  int    `json:"deletions"`       // lines removed
	Binary     bool   `json:"binary"`          // it is not text
	Patch      string `json:"patch,omitempty"` // a unified diff; absent if it is too large or was not recorded
}

func getDiff(w http.ResponseWriter, r *request, h handler) error {
	_, history, err := h.store.OpenRevision(r.Context(), r.caller, r.run(), cloud.RevisionHistory)
	if err != nil {
		return err
	}
	defer history.Close()
	diff, err := readDiff(history)
	if err == nil {
		serve.WriteJSON(w, http.StatusOK, diff)
	}
	return err
}

// readDiff reads the summary that ends a history, and the patches before it. A history without a
// well-formed summary has an empty diff.
func readDiff(history io.ReadSeeker) (Diff, error) {
	empty := Diff{Files: []FileDiff{}}
	last, end, err := savedwork.LastLine(history)
	if err != nil {
		return empty, err
	}
	summary := struct {
		Diff
		Type       string `json:"type"`
		PatchBytes int64  `json:"patchBytes"`
	}{Diff: empty}
	if wellFormed := json.Unmarshal(last, &summary) == nil; !wellFormed || summary.Type != "changes" || summary.Files == nil {
		return empty, nil
	}
	diff := summary.Diff
	diff.Files = diff.Files[:min(len(diff.Files), maxDiffFiles)]
	diff.OtherRefs = diff.OtherRefs[:min(len(diff.OtherRefs), maxOtherRefs)]
	if summary.PatchBytes <= 0 || summary.PatchBytes > min(end, maxPatchLine) {
		return diff, nil
	}
	line, err := savedwork.ReadBefore(history, end, summary.PatchBytes)
	var record struct {
		Patches [maxDiffFiles]string `json:"patches"` // an array, so that the decoder skips any more
	}
	_ = json.Unmarshal(line, &record) // the summary is useful without patches
	for i := range diff.Files {
		diff.Files[i].Patch = record.Patches[i]
	}
	return diff, err
}
