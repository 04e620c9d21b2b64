package templatedb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	unnamed      = `alias IS NULL AND shared = 0 AND NOT EXISTS (SELECT 1 FROM template_tag t WHERE t.template_id = definition.id)`
	isSuperseded = ` WHERE superseded_us BETWEEN 1 AND ? AND state <> 'deleting' AND ` + unnamed
)

// MarkSuperseded records that a tenant's template lost a name to another, if that was its last name.
// Giving it an alias or a tag removes the mark.
func MarkSuperseded(ctx context.Context, tx *store.Tx, tenant string, id template.ID) error {
	_, err := tx.Exec(ctx, `UPDATE definition SET superseded_us = ? WHERE id = ? AND tenant = ? AND `+unnamed, tx.Now.UnixMicro(), string(id), []byte(tenant))
	return err
}

// Superseded returns the templates that were superseded by the given time, with IDs greater than after, in order.
func Superseded(ctx context.Context, tx *store.Tx, by time.Time, after template.ID, limit int) ([]template.ID, error) {
	return store.Collect(ctx, tx, store.ScanValue[template.ID], `SELECT id FROM definition`+tx.ByIndex("definition_superseded")+isSuperseded+` AND id > ? ORDER BY id LIMIT ?`, by.UnixMicro(), string(after), limitOf(limit))
}

// LockSuperseded reports whether Superseded would still return a template, and locks its row.
func LockSuperseded(ctx context.Context, tx *store.Tx, by time.Time, id template.ID) (bool, error) {
	return tx.Row(ctx, `SELECT id FROM definition`+isSuperseded+` AND id = ?`+tx.ForUpdate(), []any{by.UnixMicro(), string(id)}, new(string))
}
