package node

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/savedwork"
)

// These keep a summary below the size of a thread record.
const (
	maxSummaryFiles = 200
	maxSummaryRefs  = 20
	maxSummaryPath  = 200
)

// summary is the last line of a history file. It lets a client show what a run changed without a
// clone. It is not a thread record.
type summary struct {
	At            string        `json:"at"`
	Seq           uint64        `json:"seq"`
	Type          string        `json:"type"`
	FilesChanged  int           `json:"filesChanged"`
	Insertions    int           `json:"insertions"`
	Deletions     int           `json:"deletions"`
	Files         []changedFile `json:"files"`
	OtherRefs     []string      `json:"otherRefs,omitempty"` // the first names of the work outside the branch
	OtherRefCount int           `json:"otherRefCount,omitempty"`
	Unfinished    string        `json:"unfinished,omitempty"`
	Warning       string        `json:"warning,omitempty"` // names files that the Revision lacks
	Incomplete    bool          `json:"incomplete,omitempty"`
	PatchBytes    int           `json:"patchBytes,omitempty"` // size of the previous line, if that is a patchRecord

	patches []string
}

type changedFile struct {
	Path       string `json:"path"`
	Insertions int    `json:"insertions"`
	Deletions  int    `json:"deletions"`
	Binary     bool   `json:"binary"`
}

func diffArgs(revisions []string, format ...string) []string {
	return slices.Concat([]string{"diff", "--no-renames", "--no-ext-diff", "--no-textconv"}, format, revisions, []string{"--"})
}

// summarize returns the summary, or nil if there is nothing to report. A missing summary does not fail the
// delivery.
func (d *delivery) summarize(ctx context.Context, s snapshot) *summary {
	sum := &summary{
		At: time.Now().UTC().Format(time.RFC3339), Seq: d.session.progress().events, Type: "changes", Files: []changedFile{},
		Unfinished: s.unfinished, Warning: s.warning, Incomplete: s.incomplete,
	}
	// A resumed run may build on an older commit than its base.
	if s.base != "" && s.commit != s.base && !sum.addDiff(ctx, d.scratchGit(s.store), s.base+"..."+s.commit) {
		sum.addDiff(ctx, d.scratchGit(s.store), s.base, s.commit)
	}
	if m := s.attachment.manifest(); m != nil {
		if id := m.Repositories[0].Refs[savedwork.SubmoduleChanges]; id != "" {
			sum.addDiff(ctx, d.scratchGit(s.store), id+"^", id)
		}
		for _, r := range m.Repositories {
			for _, name := range r.Names() {
				if sum.OtherRefCount++; len(sum.OtherRefs) < maxSummaryRefs {
					sum.OtherRefs = append(sum.OtherRefs, fault.Clip(r.Prefix()+name, maxSummaryPath))
				}
			}
		}
	}
	if sum.FilesChanged == 0 && sum.OtherRefCount == 0 && sum.Warning == "" {
		return nil
	}
	return sum
}

// addDiff adds the files that differ between revisions, and reports whether git could compare them.
func (sum *summary) addDiff(ctx context.Context, g git, revisions ...string) bool {
	numstat, err := g.output(ctx, diffArgs(revisions, "--numstat", "-z")...)
	if err != nil || numstat == "" {
		return err == nil
	}
	patches := slices.Concat(sum.patches, readPatches(ctx, g, revisions, maxPatches-len(strings.Join(sum.patches, ""))))
	for line := range strings.SplitSeq(numstat, "\x00") {
		fields := strings.SplitN(line, "\t", 3)
		if len(fields) != 3 {
			continue
		}
		file := changedFile{Path: fault.Clip(fields[2], maxSummaryPath), Binary: fields[0] == "-"}
		file.Insertions, _ = strconv.Atoi(fields[0]) // a binary file has no counts
		file.Deletions, _ = strconv.Atoi(fields[1])
		sum.FilesChanged++
		sum.Insertions += file.Insertions
		sum.Deletions += file.Deletions
		if len(sum.Files) < maxSummaryFiles {
			sum.Files = append(sum.Files, file)
		}
	}
	sum.patches = make([]string, len(sum.Files))
	copy(sum.patches, patches)
	return true
}
