package cloud

import (
	"context"
	"encoding/json"
	"time"

	"github.com/paddock-dev/paddock/internal/workspaces/savedwork"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// countTimeout bounds how long the counts may delay a delivery.
const countTimeout = 10 * time.Second

// countChanges returns the totals in a history's summary, so that a list of runs needs no object store.
// It returns nil if it cannot read them: a delivery does not fail for lack of counts.
func (s *Store) countChanges(ctx context.Context, history workspace.StoredObject) *workspace.ChangeCounts {
	if s.Files.Store == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	content, _, err := s.Files.Store.Open(ctx, history.Key)
	if err != nil {
		return nil
	}
	defer content.Close()
	line, _, err := savedwork.LastLine(content)
	var summary struct {
		Type string
		workspace.ChangeCounts
	}
	if err != nil || json.Unmarshal(line, &summary) != nil || summary.Type != "changes" ||
		min(summary.FilesChanged, summary.Insertions, summary.Deletions) < 0 {
		return nil
	}
	return &summary.ChangeCounts
}
