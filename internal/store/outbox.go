package store

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

// Message is work that must follow a commit. It is delivered at least once.
type Message struct {
	ID       string
	Topic    string
	Key      string // messages of one topic and key are delivered one at a time, oldest first
	Payload  []byte
	Trace    string
	Attempts int
	Error    string // of the last attempt
}

const (
	claimTTL           = 15 * time.Second // a claim expires this long after its last renewal
	claimRenewInterval = 5 * time.Second
	localClaimTTL      = claimTTL - claimRenewInterval
	handleTimeout      = 2 * time.Minute // for one delivery
	maxAttempts        = 200
	maxRetryDelay      = time.Minute
)

// Enqueue stores m with the transaction, to be delivered no sooner than after.
func (tx *Tx) Enqueue(ctx context.Context, m Message, after time.Duration) error {
	m.Payload = NotNull(m.Payload)
	// Order m after all existing messages with its key. tx.Now is not enough: their transaction may have
	// started later than this one, or be this one.
	var last sql.NullInt64
	if _, err := tx.Row(ctx, `SELECT MAX(created_us) FROM outbox WHERE topic = ? AND message_key = ?`, []any{m.Topic, []byte(m.Key)}, &last); err != nil {
		return err
	}
	created := max(tx.Now.UnixMicro(), last.Int64+1)
	_, err := tx.Exec(ctx, `INSERT INTO outbox (id, topic, message_key, payload, trace, attempts, last_error, due_us, claimed_until_us, dead, created_us) VALUES (?, ?, ?, ?, ?, 0, ?, ?, 0, 0, ?)`,
		id.New("msg-"), m.Topic, []byte(m.Key), m.Payload, []byte(m.Trace), []byte{}, tx.Now.Add(after).UnixMicro(), created)
	return err
}

// EnqueueFallback is Enqueue for work that the caller will usually do itself, and then Cancel. The message has no
// order among those of its key, and replaces a fallback with the same topic, key and name.
func (tx *Tx) EnqueueFallback(ctx context.Context, m Message, name string, after time.Duration) error {
	return tx.InsertRow(ctx, ErrLostRace, `REPLACE INTO outbox (id, topic, message_key, payload, trace, attempts, last_error, due_us, claimed_until_us, dead, created_us) VALUES (`+Placeholders(11)+`)`,
		fallbackID(m.Topic, m.Key, name), m.Topic, []byte(m.Key), NotNull(m.Payload), []byte(m.Trace), 0, []byte{}, tx.Now.Add(after).UnixMicro(), 0, 0, tx.Now.UnixMicro())
}

// Cancel deletes the message of EnqueueFallback, if it exists, with the transaction that records the work.
func (tx *Tx) Cancel(ctx context.Context, topic, key, name string) error {
	return tx.DeleteLast(ctx, "outbox", "id", fallbackID(topic, key, name))
}

func fallbackID(topic, key, name string) string {
	sum := sha256.Sum256([]byte(topic + "\x00" + key + "\x00" + name))
	return "msg-" + hex.EncodeToString(sum[:16])
}

// HasPending reports whether a message with the given topic and key awaits delivery.
func (tx *Tx) HasPending(ctx context.Context, topic, key string) (bool, error) {
	var n int64
	_, err := tx.Row(ctx, `SELECT COUNT(*) FROM outbox WHERE topic = ? AND message_key = ? AND dead = 0`, []any{topic, []byte(key)}, &n)
	return n > 0, err
}

// Undelivered returns the messages of a topic whose key starts with prefix, including dead ones.
// Keys must be text.
func (tx *Tx) Undelivered(ctx context.Context, topic, prefix string) ([]Message, error) {
	return Collect(ctx, tx, scanMessage, `SELECT id, topic, message_key, payload, trace, attempts, last_error FROM outbox WHERE topic = ? AND message_key >= ? AND message_key < ?`,
		topic, []byte(prefix), []byte(prefix+"\xff"))
}

// Deliver passes up to batch due messages of topic to handle, and returns how many succeeded. A failed
// message is retried with backoff; after maxAttempts it stays as a dead letter for an operator to inspect.
//
// A message is never handled concurrently: handle's context ends before its claim can expire, and after two
// minutes at the latest.
func (s *Store) Deliver(ctx context.Context, topic string, batch int, handle func(context.Context, Message) error) (delivered int, err error) {
	for range batch {
		sent := time.Now() // local time before the claim, so the deadline errs early
		m, found, err := s.claim(ctx, topic)
		if err != nil || !found {
			return delivered, err
		}
		handleErr := s.handle(ctx, m, sent.Add(localClaimTTL), handle)
		if handleErr == nil {
			delivered++
		}
		if err := s.recordResult(ctx, m, handleErr); err != nil {
			return delivered, err
		}
	}
	return delivered, nil
}

// handle runs one delivery and cancels it at until, unless the claim is renewed. The cancellation is on
// time even if a renewal is blocked on the database.
func (s *Store) handle(ctx context.Context, m Message, until time.Time, handle func(context.Context, Message) error) error {
	bounded, cancel := context.WithTimeout(ctx, handleTimeout)
	expiry := time.AfterFunc(time.Until(until), cancel)
	renewDone := make(chan struct{})
	go func() {
		defer close(renewDone)
		defer cancel()
		s.renewClaim(bounded, m, expiry)
	}()
	defer func() {
		cancel()
		expiry.Stop()
		<-renewDone
	}()
	return handle(bounded, m)
}

// renewClaim periodically extends the claim and resets expiry, until ctx ends or the claim is lost.
func (s *Store) renewClaim(ctx context.Context, m Message, expiry *time.Timer) {
	for backoff.Sleep(ctx, claimRenewInterval) == nil {
		sent, n := time.Now(), int64(0)
		bounded, cancel := context.WithTimeout(ctx, claimRenewInterval)
		err := s.Update(bounded, func(tx *Tx) (err error) {
			n, err = tx.Exec(bounded, `UPDATE outbox SET claimed_until_us = ? WHERE id = ? AND attempts = ?`, tx.Now.Add(claimTTL).UnixMicro(), m.ID, m.Attempts)
			return err
		})
		cancel()
		switch {
		case err == nil && n == 0:
			return
		case err == nil && !expiry.Stop():
			return // already expired
		case err == nil:
			expiry.Reset(time.Until(sent.Add(localClaimTTL)))
		}
	}
}

func (s *Store) claim(ctx context.Context, topic string) (m Message, found bool, err error) {
	err = s.Update(ctx, func(tx *Tx) (err error) {
		now := tx.Now.UnixMicro()
		m, found, err = First(ctx, tx, scanMessage,
			`SELECT id, topic, message_key, payload, trace, attempts, last_error FROM outbox o
			WHERE topic = ? AND dead = 0 AND due_us <= ? AND claimed_until_us <= ?
			AND NOT EXISTS (SELECT 1 FROM outbox e WHERE e.topic = o.topic AND e.message_key = o.message_key AND e.dead = 0 AND (e.created_us < o.created_us OR (e.created_us = o.created_us AND e.id < o.id)))
			ORDER BY due_us, id LIMIT 1`, topic, now, now)
		if err != nil || !found {
			return err
		}
		n, err := tx.Exec(ctx, `UPDATE outbox SET claimed_until_us = ?, attempts = attempts + 1 WHERE id = ? AND attempts = ? AND claimed_until_us <= ?`,
			tx.Now.Add(claimTTL).UnixMicro(), m.ID, m.Attempts, now)
		if err == nil && n == 0 {
			err = ErrLostRace
		}
		m.Attempts++
		return err
	})
	return m, found && err == nil, err
}

func scanMessage(r Scanner) (m Message, err error) {
	var last []byte
	err = r.Scan(&m.ID, &m.Topic, &m.Key, &m.Payload, &m.Trace, &m.Attempts, &last)
	m.Error = string(last)
	return m, err
}

func (s *Store) recordResult(ctx context.Context, m Message, handleErr error) error {
	// Record the result even during shutdown, so that completed work is not repeated.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), queryTimeout)
	defer cancel()
	if handleErr == nil {
		return s.UpdateShared(ctx, func(tx *Tx) error { return tx.DeleteLast(ctx, "outbox", "id", m.ID) })
	}
	return s.Update(ctx, func(tx *Tx) error {
		dead := 0
		if m.Attempts >= maxAttempts {
			dead = 1
			s.log.ErrorContext(ctx, "gave up on an outbox message", slog.String("topic", m.Topic), slog.String("key", m.Key), slog.String("error", handleErr.Error()))
		}
		delay := backoff.Delay(100*time.Millisecond, maxRetryDelay, m.Attempts)
		_, err := tx.Exec(ctx, `UPDATE outbox SET claimed_until_us = 0, last_error = ?, due_us = ?, dead = ? WHERE id = ? AND attempts = ?`,
			[]byte(handleErr.Error()), tx.Now.Add(delay).UnixMicro(), dead, m.ID, m.Attempts)
		return err
	})
}

// PruneDeadLetters removes at most limit dead letters: messages whose retries have ended,
// and that were last tried before the given time.
func (tx *Tx) PruneDeadLetters(ctx context.Context, before time.Time, limit int) (int64, error) {
	ids, err := Collect(ctx, tx, ScanValue[string], `SELECT id FROM outbox WHERE dead = 1 AND due_us < ? ORDER BY due_us LIMIT ?`, before.UnixMicro(), limit)
	if err != nil {
		return 0, err
	}
	for i, id := range ids {
		if _, err := tx.Exec(ctx, `DELETE FROM outbox WHERE id = ? AND dead = 1`, id); err != nil {
			return int64(i), err
		}
	}
	return int64(len(ids)), nil
}

// OutboxLen returns the numbers of pending messages and dead letters.
func (tx *Tx) OutboxLen(ctx context.Context) (waiting, dead int64, err error) {
	_, err = tx.Row(ctx, `SELECT COALESCE(SUM(1 - dead), 0), COALESCE(SUM(dead), 0) FROM outbox`, nil, &waiting, &dead)
	return waiting, dead, err
}
