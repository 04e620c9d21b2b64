package node

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// These keep a summary below the size of a thread record.
const (
	maxSummaryFiles = 200
	maxSummaryPath  = 200
)

// summary is the last line of a history file. It lets a client show what a run changed without a
// clone. It is not a thread record.
type summary struct {
	At           string        `json:"at"`
	Seq          uint64        `json:"seq"`
	Type         string        `json:"type"`
	FilesChanged int           `json:"filesChanged"`
	Insertions   int           `json:"insertions"`
	Deletions    int           `json:"deletions"`
	Files        []changedFile `json:"files"`
	Warning      string        `json:"warning,omitempty"`    // names files that the Revision lacks
	PatchBytes   int           `json:"patchBytes,omitempty"` // size of the previous line, if that is a patchRecord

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

// summarize returns nil if there is nothing to say. A delivery does not fail for lack of a summary.
func (d *delivery) summarize(ctx context.Context, s snapshot) *summary {
	var numstat string
	var patches []string
	if s.base != "" && s.commit != s.base {
		// A resumed run may build on an older commit than its base.
		for _, revisions := range [][]string{{s.base + "..." + s.commit}, {s.base, s.commit}} {
			var err error
			if numstat, err = d.scratchGit().output(ctx, diffArgs(revisions, "--numstat", "-z")...); err == nil {
				patches = d.readPatches(ctx, revisions)
				break
			}
		}
	}
	if numstat == "" && s.warning == "" {
		return nil
	}
	sum := &summary{At: time.Now().UTC().Format(time.RFC3339), Seq: d.session.progress().events, Type: "changes", Files: []changedFile{}, Warning: s.warning, patches: patches}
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
	return sum
}
