package access

import (
	"context"
	"fmt"
	"hash/fnv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// maxCursorAge keeps a cursor from being older than the rows that have changed since.
const maxCursorAge = time.Minute

// feedCursor is a position in the database's changes. Unlike a number in one master's feed, it lets any
// master continue, so a proxy's polls may go through a round-robin load balancer. It follows the feed's ID
// in the name that proxies send back.
type feedCursor struct {
	at      int64  // the database's time of a poll, in microseconds
	revoked int64  // sandboxdb.Revocations then
	recent  uint64 // the digest of the changes within feedOverlap before then
}

const cursorFormat = "%d.%d.%d"

// newCursor returns the cursor of a poll that read at least the changes within feedOverlap before at.
func newCursor(at time.Time, revoked int64, changes []sandboxdb.Change) feedCursor {
	digest := fnv.New64a()
	for _, c := range changes {
		if !c.At.After(at) && !c.At.Before(at.Add(-feedOverlap)) {
			fmt.Fprintf(digest, "%s %d\n", c.ID, c.Version)
		}
	}
	return feedCursor{at.UnixMicro(), revoked, digest.Sum64()}
}

func (c feedCursor) name(feedID string) string {
	return feedID + "." + fmt.Sprintf(cursorFormat, c.at, c.revoked, c.recent)
}

// parseFeedName is the inverse of name. The cursor is zero if the name has none.
func parseFeedName(name string) (feedID string, c feedCursor) {
	feedID, rest, _ := strings.Cut(name, ".")
	if _, err := fmt.Sscanf(rest, cursorFormat, &c.at, &c.revoked, &c.recent); err != nil {
		return feedID, feedCursor{}
	}
	return feedID, c
}

// changedSince returns the sandboxes that have changed since c. complete is false if some may be missing.
func (svc *Service) changedSince(ctx context.Context, c feedCursor) (ids []string, complete bool, _ error) {
	at := time.UnixMicro(c.at)
	var changes []sandboxdb.Change
	err := svc.DB.View(ctx, func(tx *store.Tx) error {
		revoked, err := sandboxdb.Revocations(ctx, tx)
		if complete = revoked == c.revoked && !at.After(tx.Now) && tx.Now.Sub(at) < maxCursorAge; err != nil || !complete {
			return err
		}
		changes, err = sandboxdb.ChangedSince(ctx, tx, at.Add(-feedOverlap), feedPageSize)
		return err
	})
	if err != nil || !complete || len(changes) == feedPageSize {
		return nil, false, err
	}
	// Another digest may mean that a change with an earlier timestamp committed after the poll.
	late := newCursor(at, c.revoked, changes) != c
	for _, change := range changes {
		if late || change.At.After(at) {
			ids = append(ids, string(change.ID))
		}
	}
	return ids, true, nil
}
