package node

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/node/journal"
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
	Warning      string        `json:"warning,omitempty"` // names files that the Revision lacks
}

type changedFile struct {
	Path       string `json:"path"`
	Insertions int    `json:"insertions"`
	Deletions  int    `json:"deletions"`
	Binary     bool   `json:"binary"`
}

// summarize returns the summary's line, or "" if there is nothing to say. A delivery does not fail
// for lack of a summary.
func (d *delivery) summarize(ctx context.Context, s snapshot) string {
	var numstat string
	if s.base != "" && s.commit != s.base {
		diff := []string{"diff", "--numstat", "-z", "--no-renames", "--no-ext-diff", "--no-textconv"}
		var err error
		// A resumed run may build on an older commit than its base.
		if numstat, err = d.scratchGit().output(ctx, append(diff, s.base+"..."+s.commit, "--")...); err != nil {
			numstat, _ = d.scratchGit().output(ctx, append(diff, s.base, s.commit, "--")...)
		}
	}
	if numstat == "" && s.warning == "" {
		return ""
	}
	sum := summary{At: time.Now().UTC().Format(time.RFC3339), Seq: d.session.progress().events, Type: "changes", Files: []changedFile{}, Warning: s.warning}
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
	return string(journal.Encode(0, sum).Value) + "\n"
}
