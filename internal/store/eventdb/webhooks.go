package eventdb

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// Webhook is a receiver of events. Its backlog is the part of the log after Sent, so it takes no storage.
type Webhook struct {
	ID, Owner, Name, URL string
	Types                []string
	AllTenants, Enabled  bool
	Sealed               []byte // the signing secret; empty after a reset of the encryption key
	CreatedAt            time.Time
	Maker                Maker

	Sent     int64     // every matching event up to this one has had an attempt
	Failures int       // 0 after a success; otherwise 1 plus the rounds since then that slowed the webhook
	DueAt    time.Time // of the next round
	Dropped  int64
}

// Maker is who chose a webhook's receiver. It is zero for a webhook of release 0.4.0, and has only a name
// for the configured key.
type Maker struct {
	KeyID  string
	Tenant tenant.ID // of the key, which may have acted for another
	User   tenant.UserID
	Name   string
}

// Filter selects the webhook's events.
func (h Webhook) Filter() Filter {
	if h.AllTenants {
		return Filter{Types: h.Types}
	}
	return Filter{Owner: &h.Owner, Types: h.Types}
}

const webhookColumns = `name, url, types, all_tenants, enabled, sealed, sent_seq, failures, due_us, dropped, created_us, maker_key, maker_tenant, maker_user, maker_name, tenant_id, id`

func (h Webhook) values() []any {
	return []any{
		[]byte(h.Name), []byte(h.URL), strings.Join(h.Types, " "), h.AllTenants, h.Enabled, store.NotNull(h.Sealed), h.Sent, h.Failures, h.DueAt.UnixMicro(), h.Dropped, h.CreatedAt.UnixMicro(),
		h.Maker.KeyID, string(h.Maker.Tenant), []byte(h.Maker.User), []byte(h.Maker.Name), h.Owner, h.ID,
	}
}

func scanWebhook(r store.Scanner) (h Webhook, err error) {
	var types string
	var due, created int64
	err = r.Scan(&h.Name, &h.URL, &types, &h.AllTenants, &h.Enabled, &h.Sealed, &h.Sent, &h.Failures, &due, &h.Dropped, &created,
		&h.Maker.KeyID, &h.Maker.Tenant, &h.Maker.User, &h.Maker.Name, &h.Owner, &h.ID)
	h.Types, h.DueAt, h.CreatedAt = strings.Fields(types), time.UnixMicro(due), time.UnixMicro(created)
	return h, err
}

// AddWebhook stores a new webhook.
func AddWebhook(ctx context.Context, tx *store.Tx, h Webhook) error {
	return tx.Insert(ctx, fault.AlreadyExists, `INSERT INTO webhook (`+webhookColumns+`) VALUES (`+store.Placeholders(len(h.values()))+`)`, h.values()...)
}

// SaveWebhook writes a webhook that tx has locked.
func SaveWebhook(ctx context.Context, tx *store.Tx, h Webhook) error {
	_, err := tx.Exec(ctx, `UPDATE webhook SET `+strings.ReplaceAll(strings.TrimSuffix(webhookColumns, ", id"), ",", " = ?,")+` = ? WHERE id = ?`, h.values()...)
	return err
}

// LockWebhook returns a webhook of any tenant. Outside a View, it locks the row, which also guards its retries.
func LockWebhook(ctx context.Context, tx *store.Tx, id string) (h Webhook, found bool, err error) {
	return store.First(ctx, tx, scanWebhook, `SELECT `+webhookColumns+` FROM webhook WHERE id = ?`+tx.ForUpdate(), id)
}

// ListWebhooks returns a tenant's webhooks, oldest first. owner is nil for those of all tenants.
func ListWebhooks(ctx context.Context, tx *store.Tx, owner *string) ([]Webhook, error) {
	var w store.Where
	if owner != nil {
		w.And("tenant_id = ?", *owner)
	}
	return store.Collect(ctx, tx, scanWebhook, `SELECT `+webhookColumns+` FROM webhook`+w.SQL()+` ORDER BY created_us, id`, w.Args...)
}

// WebhooksOfKey returns the IDs of the webhooks that a key has made, oldest first.
func WebhooksOfKey(ctx context.Context, tx *store.Tx, keyID string) ([]string, error) {
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT id FROM webhook WHERE maker_key = ? ORDER BY created_us, id`, keyID)
}

// DeleteWebhook deletes a webhook. Its retries and attempts expire with their events.
func DeleteWebhook(ctx context.Context, tx *store.Tx, id string) error {
	_, err := tx.Exec(ctx, `DELETE FROM webhook WHERE id = ?`, id)
	return err
}

// DueWebhooks returns the webhooks that may have something to send now.
func DueWebhooks(ctx context.Context, tx *store.Tx) ([]Webhook, error) {
	now := tx.Now.UnixMicro()
	return store.Collect(ctx, tx, scanWebhook, `SELECT `+webhookColumns+` FROM webhook h WHERE enabled = 1 AND due_us <= ? AND (
		sent_seq < (SELECT MAX(seq) FROM event_log) AND (all_tenants = 1 OR
			sent_seq < (SELECT seq FROM event_log e`+tx.ByIndex("event_log_tenant")+` WHERE e.tenant_id = h.tenant_id ORDER BY e.tenant_id DESC, seq DESC LIMIT 1))
		OR EXISTS (SELECT 1 FROM webhook_retry r WHERE r.webhook_id = h.id AND r.due_us <= ?))`, now, now)
}

// Pending is an event to send.
type Pending struct {
	Event
	Tries int // failed attempts so far
}

// DueRetries returns up to limit events whose next attempt is due.
func DueRetries(ctx context.Context, tx *store.Tx, webhook string, limit int) ([]Pending, error) {
	return store.Collect(ctx, tx, func(r store.Scanner) (p Pending, err error) {
		p.Event, err = scanEventWith(r, &p.Tries)
		return p, err
	}, `SELECT `+eventColumns+`, r.tries FROM webhook_retry r JOIN event_log e ON e.seq = r.event_seq WHERE r.webhook_id = ? AND r.due_us <= ? ORDER BY r.due_us LIMIT ?`, webhook, tx.Now.UnixMicro(), limit)
}

// HasRetries reports whether more than n of a webhook's events await a retry.
func HasRetries(ctx context.Context, tx *store.Tx, webhook string, n int) (bool, error) {
	return tx.Row(ctx, `SELECT 1 FROM webhook_retry WHERE webhook_id = ? LIMIT 1 OFFSET ?`, []any{webhook, n}, new(int))
}

// PlanRetry plans an attempt. Only a redelivery, which has no tries, replaces one that is planned already.
func PlanRetry(ctx context.Context, tx *store.Tx, webhook string, seq int64, tries int, due time.Time) error {
	found, err := tx.Row(ctx, `SELECT 1 FROM webhook_retry WHERE webhook_id = ? AND event_seq = ?`, []any{webhook, seq}, new(int))
	if err != nil || found && tries > 0 {
		return err
	}
	_, err = tx.Exec(ctx, `REPLACE INTO webhook_retry (webhook_id, event_seq, tries, due_us) VALUES (?, ?, ?, ?)`, webhook, seq, tries, due.UnixMicro())
	return err
}

// Attempt is an entry of the delivery log.
type Attempt struct {
	ID                     string // sorts by time
	Event                  Event
	At                     time.Time
	DurationMS             int64
	Status                 int
	URL, ErrorClass, Error string
	RetryAt                time.Time // only read; zero if no attempt is planned
}

// AddAttempts removes the retries that were due when the attempts began, and logs as many attempts as the
// tenant's budget allows.
func AddAttempts(ctx context.Context, tx *store.Tx, h Webhook, attempts []Attempt) error {
	all := budgets{}
	for _, a := range attempts {
		purpose := forAttempts
		if a.ErrorClass != "" {
			purpose = forFailures
		}
		b, err := all.open(ctx, tx, h.Owner, purpose)
		if err == nil {
			_, err = tx.Exec(ctx, `DELETE FROM webhook_retry WHERE webhook_id = ? AND event_seq = ? AND due_us <= ?`, h.ID, a.Event.Seq, a.At.UnixMicro())
		}
		if a.Error = fault.Clip(a.Error, maxReason); err == nil && b.take(tx.Now, rowBytes+len(a.URL)+len(a.Error)) {
			_, err = tx.Exec(ctx, `INSERT INTO webhook_attempt (webhook_id, id, event_seq, at_us, duration_ms, status, url, error_class, error) VALUES (`+store.Placeholders(9)+`)`,
				h.ID, a.ID, a.Event.Seq, a.At.UnixMicro(), a.DurationMS, a.Status, []byte(a.URL), a.ErrorClass, []byte(a.Error))
		}
		if err != nil {
			return err
		}
	}
	return all.save(ctx, tx)
}

// AttemptFilter selects attempts of one webhook. Other zero fields are ignored.
type AttemptFilter struct {
	Webhook           string
	Types             []string
	Failed, Succeeded bool
	Since, Until      time.Time
}

func (f AttemptFilter) from() (string, []any) {
	w := Filter{Types: f.Types}.where()
	w.And("a.webhook_id = ?", f.Webhook)
	w.AndIf(f.Failed, "a.error_class <> ''")
	w.AndIf(f.Succeeded, "a.error_class = ''")
	w.AndIf(!f.Since.IsZero(), "a.at_us >= ?", f.Since.UnixMicro())
	w.AndIf(!f.Until.IsZero(), "a.at_us < ?", f.Until.UnixMicro())
	return ` FROM webhook_attempt a JOIN event_log e ON e.seq = a.event_seq` + w.SQL(), w.Args
}

// ListAttempts returns up to limit attempts that follow the one with the ID after, if that is not empty.
// more reports that others follow.
func ListAttempts(ctx context.Context, tx *store.Tx, f AttemptFilter, after string, oldestFirst bool, limit int) (list []Attempt, more bool, err error) {
	from, args := f.from()
	page := ` AND a.id > ? ORDER BY a.id`
	if !oldestFirst {
		page, after = ` AND a.id < ? ORDER BY a.id DESC`, cmp.Or(after, "~")
	}
	list, more, err = collectPage(ctx, tx, MaxPageBytes, func(r store.Scanner) (a Attempt, size int, err error) {
		var at, retry int64
		a.Event, err = scanEventWith(r, &a.ID, &at, &a.DurationMS, &a.Status, &a.URL, &a.ErrorClass, &a.Error, &retry)
		if a.At = time.UnixMicro(at); retry > 0 {
			a.RetryAt = time.UnixMicro(retry)
		}
		return a, a.Event.size, err
	}, `SELECT `+eventColumns+`, a.id, a.at_us, a.duration_ms, a.status, a.url, a.error_class, a.error,
		COALESCE((SELECT due_us FROM webhook_retry r WHERE r.webhook_id = a.webhook_id AND r.event_seq = a.event_seq), 0)`+from+page+` LIMIT ?`, append(args, after, limit+1)...)
	return list[:min(len(list), limit)], more || len(list) > limit, err
}

// Hour sums up the attempts of one hour.
type Hour struct{ StartUS, Total, Failed, MinMS, MaxMS, SumMS int64 }

// SumAttempts returns the hours that had attempts, oldest first.
func SumAttempts(ctx context.Context, tx *store.Tx, f AttemptFilter) ([]Hour, error) {
	from, args := f.from()
	return store.Collect(ctx, tx, func(r store.Scanner) (h Hour, err error) {
		err = r.Scan(&h.StartUS, &h.Total, &h.Failed, &h.MinMS, &h.MaxMS, &h.SumMS)
		return h, err
	}, `SELECT a.at_us - a.at_us % 3600000000, COUNT(*), SUM(a.error_class <> ''), MIN(a.duration_ms), MAX(a.duration_ms), SUM(a.duration_ms)`+from+` GROUP BY 1 ORDER BY 1`, args...)
}

// dropDeliveries deletes the retries and attempts of the events before keep, and counts those of the
// events that each webhook still awaited.
func dropDeliveries(ctx context.Context, tx *store.Tx, keep int64) error {
	behind, err := store.Collect(ctx, tx, scanWebhook, `SELECT `+webhookColumns+` FROM webhook
		WHERE enabled = 1 AND (sent_seq < ? OR id IN (SELECT webhook_id FROM webhook_retry WHERE event_seq < ?)) ORDER BY id`, keep-1, keep)
	if err != nil {
		return err
	}
	for _, h := range behind {
		w, n := h.Filter().where(), 0
		w.And("e.seq < ? AND (e.seq > ? OR EXISTS (SELECT 1 FROM webhook_retry r WHERE r.webhook_id = ? AND r.event_seq = e.seq))", keep, h.Sent, h.ID)
		if _, err = tx.Row(ctx, `SELECT COUNT(*) FROM event_log e`+w.SQL(), w.Args, &n); n > 0 {
			_, err = tx.Exec(ctx, `UPDATE webhook SET dropped = dropped + ? WHERE id = ?`, n, h.ID)
		}
		if err != nil {
			return err
		}
	}
	for _, table := range []string{"webhook_retry", "webhook_attempt"} {
		if _, err := tx.Exec(ctx, `DELETE FROM `+table+` WHERE event_seq < ?`, keep); err != nil {
			return err
		}
	}
	return nil
}
