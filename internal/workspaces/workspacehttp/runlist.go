package workspacehttp

import (
	"cmp"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const maxSearchBytes, maxSearchWords = 256, 32

// ChangeCounts is the size of a Revision's diff, as its sandbox reported it.
type ChangeCounts struct {
	FilesChanged int `json:"filesChanged"` // number of files added, changed or deleted
	Insertions   int `json:"insertions"`   // lines added
	Deletions    int `json:"deletions"`    // lines removed
}

func showEnd(r *workspace.Run) string {
	if r.EndedAt().IsZero() {
		return ""
	}
	return showTime(r.EndedAt())
}

func listTenantRuns(r *request) cloud.ListTenantRuns {
	query := r.URL.Query()
	show := r.oneOf("show", cmp.Or(query.Get("show"), "all"), "active", "finished", "failed", "all")
	list := cloud.ListTenantRuns{Page: r.idPage(), Failed: show == "failed", Words: strings.Fields(query.Get("q"))}
	if show != "all" {
		list.Settled = new(show != "active")
	}
	text := strings.Join(list.Words, " ")
	if len(text) > maxSearchBytes || len(list.Words) > maxSearchWords || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		r.reject(badField(fault.InvalidInput, "q", fmt.Sprintf("must be at most %d words and %d bytes of text, without control characters", maxSearchWords, maxSearchBytes)))
	}
	return list
}
