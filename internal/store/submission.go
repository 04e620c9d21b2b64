package store

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// SubmissionRetention is how long a response is stored for replay.
const SubmissionRetention = 7 * 24 * time.Hour

// Submission identifies an idempotent write. Fingerprint covers every field of the request.
type Submission struct {
	ID          string
	Holder      string
	Fingerprint []byte
}

// Once runs do and stores its response in the same transaction, or replays the response already stored for
// s. Reusing an ID with a different fingerprint is fault.SubmissionConflict. If do fails, no response is
// stored.
func (tx *Tx) Once(ctx context.Context, s Submission, do func() ([]byte, error)) ([]byte, error) {
	s.Fingerprint = NotNull(s.Fingerprint)
	if tx.group == nil { // in a group, the unique key detects a repeat, which then runs alone
		stored, found, err := tx.submission(ctx, s)
		if err != nil || found {
			return stored, err
		}
	}
	response, err := do()
	if err != nil {
		// do may have failed because a concurrent duplicate committed first, so a rejection is valid only
		// if this lookup succeeds. An error without a code is not a rejection, and is more informative than
		// the lookup's.
		switch _, duplicate, lookupErr := tx.submission(ctx, s); {
		case duplicate:
			err = ErrLostRace
		case lookupErr != nil && fault.Of(err) != fault.Internal:
			err = lookupErr
		}
		return nil, err
	}
	response = NotNull(response)
	// If a duplicate has committed meanwhile, the retry replays its response.
	return response, tx.InsertRow(ctx, ErrLostRace, insertResponse, tx.responseArgs(StoredResponse{s, response})...)
}

// StoredResponse is the response that is replayed for a submission.
type StoredResponse struct {
	Submission
	Body []byte
}

const insertResponse = `INSERT INTO submission (holder, id, fingerprint, answer, created_us) VALUES (?, ?, ?, ?, ?)`

func (tx *Tx) responseArgs(a StoredResponse) []any {
	return []any{[]byte(a.Holder), []byte(a.ID), a.Fingerprint, a.Body, tx.Now.UnixMicro()}
}

// SaveResponses stores responses. It returns ErrLostRace if any submission already has one.
func (tx *Tx) SaveResponses(ctx context.Context, responses ...StoredResponse) error {
	for batch := range Batches(responses, func(a StoredResponse) int { return len(a.Body) }) {
		args := make([]any, 0, 5*len(batch))
		for _, a := range batch {
			args = append(args, tx.responseArgs(a)...)
		}
		query := insertResponse + strings.Repeat(`, (?, ?, ?, ?, ?)`, len(batch)-1)
		if err := tx.Insert(ctx, ErrLostRace, query, args...); err != nil {
			return err
		}
	}
	return nil
}

func (tx *Tx) submission(ctx context.Context, s Submission) ([]byte, bool, error) {
	var fingerprint, response []byte
	found, err := tx.Row(ctx, `SELECT fingerprint, answer FROM submission WHERE holder = ? AND id = ?`, []any{[]byte(s.Holder), []byte(s.ID)}, &fingerprint, &response)
	switch {
	case err != nil || !found:
	case string(fingerprint) == tombstone:
		err = fault.New(fault.RequestRevoked, "request id %q was revoked", s.ID)
	case !bytes.Equal(fingerprint, s.Fingerprint):
		err = fmt.Errorf("submission %s: %w", s.ID, fault.SubmissionConflict)
	}
	return response, found, err
}

// tombstone is the fingerprint of a revoked submission. Real ones are hashes.
const tombstone = "revoked"

// Revoke replaces the stored response of a submission, if there is one, with a tombstone that never
// expires. Once then fails with fault.RequestRevoked, and a transaction that is past that check
// cannot store its response. first is false if the submission was revoked before.
func (tx *Tx) Revoke(ctx context.Context, holder, id string) (first bool, err error) {
	if revoked, err := tx.Revoked(ctx, holder, id); err != nil || revoked {
		return false, err
	}
	args := []any{[]byte(tombstone), []byte{}, int64(math.MaxInt64), []byte(holder), []byte(id)}
	n, err := tx.Exec(ctx, `UPDATE submission SET fingerprint = ?, answer = ?, created_us = ? WHERE holder = ? AND id = ?`, args...)
	if err == nil && n == 0 {
		err = tx.Insert(ctx, ErrLostRace, `INSERT INTO submission (fingerprint, answer, created_us, holder, id) VALUES (?, ?, ?, ?, ?)`, args...)
	}
	return err == nil, err
}

// Revoked reports whether a submission has a tombstone.
func (tx *Tx) Revoked(ctx context.Context, holder, id string) (bool, error) {
	var one int
	return tx.Row(ctx, `SELECT 1 FROM submission WHERE holder = ? AND id = ? AND fingerprint = ?`, []any{[]byte(holder), []byte(id), []byte(tombstone)}, &one)
}

// DeleteResponse deletes a submission's stored response if it equals response, so that the ID can be
// reused. It does nothing if there is none, or if a concurrent retry has already stored a different one.
func (tx *Tx) DeleteResponse(ctx context.Context, holder, id string, response []byte) error {
	_, err := tx.Exec(ctx, `DELETE FROM submission WHERE holder = ? AND id = ? AND answer = ?`, []byte(holder), []byte(id), response)
	return err
}

// PruneSubmissions deletes up to limit responses that are older than SubmissionRetention.
func (tx *Tx) PruneSubmissions(ctx context.Context, limit int) (int64, error) {
	before := tx.Now.Add(-SubmissionRetention).UnixMicro()
	old, err := Collect(ctx, tx, func(r Scanner) (s [2][]byte, err error) {
		return s, r.Scan(&s[0], &s[1])
	}, `SELECT holder, id FROM submission WHERE created_us < ? ORDER BY created_us LIMIT ?`, before, limit)
	if err != nil {
		return 0, err
	}
	var n int64
	for _, s := range old {
		// The row may have become a tombstone since it was listed.
		k, err := tx.Exec(ctx, `DELETE FROM submission WHERE holder = ? AND id = ? AND created_us < ?`, s[0], s[1], before)
		if err != nil {
			return n, err
		}
		n += k
	}
	return n, nil
}
