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

// SubmissionKept is how long an answer is kept for replays.
const SubmissionKept = 7 * 24 * time.Hour

// Submission is one identified attempt at a write. Fingerprint covers every
// field of its content.
type Submission struct {
	ID          string
	Holder      string
	Fingerprint []byte
}

// Once runs do and keeps its answer with what it wrote, or returns the answer
// that was kept for the same submission. Another content under the same id is
// fault.SubmissionConflict. A do that fails leaves nothing.
func (tx *Tx) Once(ctx context.Context, s Submission, do func() ([]byte, error)) ([]byte, error) {
	s.Fingerprint = NotNull(s.Fingerprint)
	if tx.group == nil { // in a group, the unique key detects a repeat, which then runs alone
		kept, found, err := tx.submission(ctx, s)
		if err != nil || found {
			return kept, err
		}
	}
	answer, err := do()
	if err != nil {
		// do may have waited for its twin, and been refused for what that one wrote.
		// So a refusal stands only if this look succeeds. An error without a code is no
		// refusal, and says more than the look's.
		switch _, twin, unknown := tx.submission(ctx, s); {
		case twin:
			err = ErrLostRace
		case unknown != nil && fault.Of(err) != fault.Internal:
			err = unknown
		}
		return nil, err
	}
	answer = NotNull(answer)
	// The same submission may have been committed by another call meanwhile:
	// run again, this one finds its answer.
	return answer, tx.InsertRow(ctx, ErrLostRace, insertAnswer, tx.answerArgs(Answer{s, answer})...)
}

// Answer is what a replay of a submission gets.
type Answer struct {
	Submission
	Body []byte
}

const insertAnswer = `INSERT INTO submission (holder, id, fingerprint, answer, created_us) VALUES (?, ?, ?, ?, ?)`

func (tx *Tx) answerArgs(a Answer) []any {
	return []any{[]byte(a.Holder), []byte(a.ID), a.Fingerprint, a.Body, tx.Now.UnixMicro()}
}

// Keep stores answers, or fails with ErrLostRace if any submission has one.
func (tx *Tx) Keep(ctx context.Context, answers ...Answer) error {
	for some := range Batches(answers, func(a Answer) int { return len(a.Body) }) {
		args := make([]any, 0, 5*len(some))
		for _, a := range some {
			args = append(args, tx.answerArgs(a)...)
		}
		query := insertAnswer + strings.Repeat(`, (?, ?, ?, ?, ?)`, len(some)-1)
		if err := tx.Insert(ctx, ErrLostRace, query, args...); err != nil {
			return err
		}
	}
	return nil
}

func (tx *Tx) submission(ctx context.Context, s Submission) ([]byte, bool, error) {
	var fingerprint, answer []byte
	found, err := tx.Row(ctx, `SELECT fingerprint, answer FROM submission WHERE holder = ? AND id = ?`, []any{[]byte(s.Holder), []byte(s.ID)}, &fingerprint, &answer)
	switch {
	case err != nil || !found:
	case string(fingerprint) == tombstone:
		err = fault.New(fault.RequestRevoked, "request id %q was revoked", s.ID)
	case !bytes.Equal(fingerprint, s.Fingerprint):
		err = fmt.Errorf("submission %s: %w", s.ID, fault.SubmissionConflict)
	}
	return answer, found, err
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

// Forget drops one answer of a submission: the next under its id is the first
// again. Another answer, of somebody who was faster to begin anew, stays; that
// and absence are success.
func (tx *Tx) Forget(ctx context.Context, holder, id string, answer []byte) error {
	_, err := tx.Exec(ctx, `DELETE FROM submission WHERE holder = ? AND id = ? AND answer = ?`, []byte(holder), []byte(id), answer)
	return err
}

// ForgetSubmissions drops answers older than SubmissionKept, at most limit.
func (tx *Tx) ForgetSubmissions(ctx context.Context, limit int) (int64, error) {
	before := tx.Now.Add(-SubmissionKept).UnixMicro()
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
