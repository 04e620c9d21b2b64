package sandboxdb

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// The table sandbox_label has an entry for each label of a sandbox that has not terminated: the label's digest, the
// time of creation and the ID, so that a label's entries are in the order of a list. Queries still check the
// sandbox's row, so an outdated entry is harmless. The index is trusted together with the counters.

// movingDigest stands for the mark of a drain, which is indexed like a label.
var movingDigest = digest("moving")

// idEndDigest stands for the last digits of an ID, or of the end of one. They are indexed like a label too.
func idEndDigest(id string) string { return digest("id " + id[max(0, len(id)-sandbox.MinIDEnd):]) }

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

// encodeLabel returns a label as the column metadata has it. Quotes inside strings are escaped, so nothing else in
// that column can match.
func encodeLabel(key, value string) []byte {
	pair, _ := json.Marshal(map[string]string{key: value}) // Strings always encode.
	return pair[1 : len(pair)-1]
}

// requireLabels adds the condition that a sandbox has all of these labels, and returns their digests.
func requireLabels(w *store.Where, labels map[string]string) (digests []string) {
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		pair := encodeLabel(k, labels[k])
		w.And("INSTR(metadata, ?) > 0", pair)
		digests = append(digests, digest(string(pair)))
	}
	return digests
}

func entryAt(digest string, at Cursor) string {
	return fmt.Sprintf("%s%016x%s", digest, max(0, micros(at.At)), at.ID)
}

// afterEntries follows all entries with a digest.
func afterEntries(digest string) string { return digest + "g" }

func entriesOf(s sandbox.Sandbox) (entries []string) {
	if s.State == sandbox.Terminated || s.ID == "" {
		return nil
	}
	digests := append(requireLabels(new(store.Where), s.Metadata), idEndDigest(string(s.ID)))
	if s.Stored.Moving {
		digests = append(digests, movingDigest)
	}
	for _, d := range digests {
		entries = append(entries, entryAt(d, Cursor{s.CreatedAt, s.ID}))
	}
	return entries
}

const putEntry = `REPLACE INTO sandbox_label (entry, sandbox_id) VALUES (?, ?)`

// reindex replaces the entries of one row of a sandbox with those of another. Either may be the zero Sandbox.
func reindex(ctx context.Context, tx *store.Tx, was, now sandbox.Sandbox) error {
	old, current := entriesOf(was), entriesOf(now)
	for _, entry := range old {
		var err error
		if now.State == sandbox.Terminated {
			err = tx.DeleteLast(ctx, "sandbox_label", "entry", entry)
		} else if !slices.Contains(current, entry) { // It is deleted at once, because a later call of the group may add it again.
			err = tx.DeleteKeys(ctx, "sandbox_label", "entry", []string{entry})
		}
		if err != nil {
			return err
		}
	}
	for _, entry := range current {
		if !slices.Contains(old, entry) {
			if err := tx.InsertRow(ctx, store.ErrLostRace, putEntry, entry, string(now.ID)); err != nil {
				return err
			}
		}
	}
	return nil
}

// byLabel returns the tables of a query that reads sandboxes in the order of the column entry.
func byLabel(tx *store.Tx) string {
	return `sandbox_label` + tx.OrderedJoin() + `sandbox` + tx.ByKey("sandbox") + ` ON id = sandbox_id`
}

// IndexLabels adds the missing entries of up to limit sandboxes with IDs after the given one. It returns the last ID,
// or "" at the end.
func IndexLabels(ctx context.Context, tx *store.Tx, after sandbox.ID, limit int) (last sandbox.ID, _ error) {
	var ids []sandbox.ID
	page, err := store.Collect(ctx, tx, func(r store.Scanner) (id sandbox.ID, err error) {
		var state sandbox.State
		err = r.Scan(&id, &state)
		if state != sandbox.Terminated {
			ids = append(ids, id)
		}
		return id, err
	}, `SELECT id, state FROM sandbox`+tx.ByKey("sandbox")+` WHERE id > ? ORDER BY id LIMIT ?`, string(after), limit)
	if err != nil || len(page) == 0 {
		return "", err
	}
	rows, err := readSandboxes(ctx, tx, ids, tx.ForUpdate())
	if err != nil {
		return "", err
	}
	var entries []any
	for _, s := range rows {
		for _, entry := range entriesOf(s) {
			entries = append(entries, entry, string(s.ID))
		}
	}
	for args := range slices.Chunk(entries, 2*128) {
		if _, err := tx.Exec(ctx, putEntry+strings.Repeat(", (?, ?)", len(args)/2-1), args...); err != nil {
			return "", err
		}
	}
	return page[len(page)-1], nil
}

// PruneLabels examines up to limit entries after the given one, and deletes those of sandboxes that have ended, which
// version 0.4.0 leaves. It returns the last entry, or "" at the end.
func PruneLabels(ctx context.Context, tx *store.Tx, after string, limit int) (last string, _ error) {
	var ended []string
	_, err := store.Collect(ctx, tx, func(r store.Scanner) (state sandbox.State, err error) {
		err = r.Scan(&last, &state)
		if state == sandbox.Terminated {
			ended = append(ended, last)
		}
		return state, err
	}, `SELECT entry, COALESCE(state, 'terminated') FROM sandbox_label
		LEFT JOIN sandbox ON id = sandbox_id WHERE entry > ? ORDER BY entry LIMIT ?`, after, limit)
	if err != nil {
		return "", err
	}
	return last, tx.DeleteKeys(ctx, "sandbox_label", "entry", ended)
}
