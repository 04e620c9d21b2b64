package workspacedb

import (
	"cmp"
	"context"
	"strings"
	"unicode"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// RunFilter selects runs. Its zero value selects all.
type RunFilter struct {
	Settled *bool    // if not nil, the value of Run.Settled
	Failed  bool     // only runs with StatusFailed
	Words   []string // see Run.Matches
}

func (f RunFilter) keeps(r *workspace.Run) bool {
	return (!f.Failed || r.Status() == workspace.StatusFailed) && r.Matches(f.Words)
}

// A filter that no column serves decodes at most maxRunsExamined runs for one page, runBatch at a time.
const maxRunsExamined, runBatch = 1000, 100

// TenantRuns lists a tenant's runs that are not deleted, newest first. A short page is not
// necessarily the last.
func (u *Unit) TenantRuns(ctx context.Context, t workspace.TenantID, f RunFilter, p Page) (page List[*workspace.Run], _ error) {
	where, args := `tenant_id = ? AND deleted = 0`, []any{t}
	if f.Settled != nil {
		where, args = where+` AND (state IN (?, ?)) = ?`, append(args, workspace.RunReleasing, workspace.RunDone, *f.Settled)
	}
	for _, word := range f.Words { // the database skips the runs that have the word in none of their fields
		if strings.ContainsFunc(word, func(r rune) bool { return r > unicode.MaxASCII && unicode.SimpleFold(r) != r }) {
			continue // SQLite ignores the case of ASCII letters only
		}
		quoted, err := store.EncodeBody(word)
		if err != nil {
			return page, err
		}
		condition, more := u.tx.Search(string(quoted[1 : len(quoted)-1])).In("body").Where()
		where, args = where+` AND `+condition, append(args, more...)
	}
	const afterEveryID = "g"
	read := func(after string, limit int) (List[*workspace.Run], error) {
		return Runs.ordered(ctx, u, limit, "id", where+` AND id < ? ORDER BY id DESC`, append(args, bounded(cmp.Or(after, afterEveryID)))...)
	}
	if !f.Failed && len(f.Words) == 0 {
		return read(p.After, p.Limit)
	}
	for range maxRunsExamined / runBatch {
		batch, err := read(cmp.Or(page.Next, p.After), runBatch)
		if err != nil {
			return page, err
		}
		for _, r := range batch.Items {
			switch {
			case !f.keeps(r):
			case len(page.Items) == p.Limit:
				page.Next = string(page.Items[p.Limit-1].ID)
				return page, nil
			default:
				page.Items = append(page.Items, r)
			}
		}
		if page.Next = batch.Next; page.Next == "" {
			break
		}
	}
	return page, nil
}
