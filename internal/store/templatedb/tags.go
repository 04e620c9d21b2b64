package templatedb

import (
	"context"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Tag makes NAME:TAG refer to a template within a tenant. Of the rows for one reference, the
// newest with a published template is in effect; newer ones wait for their builds.
type Tag struct {
	Tenant, Name, Tag string
	TemplateID        template.ID
	CreatedAt         time.Time
}

const (
	selectTags = `SELECT t.tenant, t.name, t.tag, t.template_id, t.created_us FROM template_tag t `
	published  = `JOIN definition d ON d.id = t.template_id `
	sameTag    = `tenant = ? AND name = ? AND tag = ?`
)

func (t Tag) key(more ...any) []any {
	return append([]any{[]byte(t.Tenant), []byte(t.Name), []byte(t.Tag)}, more...)
}

func scanTag(r store.Scanner) (t Tag, err error) {
	var created int64
	err = r.Scan(&t.Tenant, &t.Name, &t.Tag, &t.TemplateID, &created)
	t.CreatedAt = time.UnixMicro(created)
	return t, err
}

// AddTag stores a tag with the current time. Call [ActivateTags] if its template is published.
func AddTag(ctx context.Context, tx *store.Tx, t Tag) error {
	if _, err := tx.Exec(ctx, `DELETE FROM template_tag WHERE `+sameTag+` AND template_id = ?`, t.key(string(t.TemplateID))...); err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, `UPDATE definition SET superseded_us = 0 WHERE id = ?`, string(t.TemplateID)); err != nil {
		return err
	}
	return tx.Insert(ctx, fault.VersionConflict, `INSERT INTO template_tag (tenant, name, tag, template_id, created_us) VALUES (?, ?, ?, ?, ?)`,
		t.key(string(t.TemplateID), tx.Now.UnixMicro())...)
}

// ActivateTags removes a published template's tags from the templates that requested them earlier.
func ActivateTags(ctx context.Context, tx *store.Tx, id template.ID) error {
	tags, err := TagsOf(ctx, tx, id)
	for _, t := range tags {
		if err == nil {
			err = activateTag(ctx, tx, t)
		}
	}
	return err
}

func activateTag(ctx context.Context, tx *store.Tx, t Tag) error {
	const earlier = ` FROM template_tag WHERE ` + sameTag + ` AND template_id <> ? AND created_us <= ?`
	args := t.key(string(t.TemplateID), t.CreatedAt.UnixMicro())
	losers, err := store.Collect(ctx, tx, store.ScanValue[template.ID], `SELECT template_id`+earlier, args...)
	if err == nil {
		_, err = tx.Exec(ctx, `DELETE`+earlier, args...)
	}
	for _, id := range losers {
		if err == nil {
			err = MarkSuperseded(ctx, tx, t.Tenant, id)
		}
	}
	return err
}

// TagsOf returns the tags that any tenant has given to a template.
func TagsOf(ctx context.Context, tx *store.Tx, id template.ID) ([]Tag, error) {
	return store.Collect(ctx, tx, scanTag, selectTags+`WHERE t.template_id = ?`, string(id))
}

// TagsByTemplate returns the NAME:TAG references that a tenant has given to each of some templates.
func TagsByTemplate(ctx context.Context, tx *store.Tx, tenant string, ids []template.ID) (map[template.ID][]string, error) {
	found := map[template.ID][]string{}
	if len(ids) == 0 {
		return found, nil
	}
	tags, err := store.Collect(ctx, tx, scanTag, selectTags+`WHERE `+in("t.template_id", len(ids)), store.Strings(ids)...)
	for _, t := range tags {
		if t.Tenant == tenant {
			found[t.TemplateID] = append(found[t.TemplateID], t.Name+":"+t.Tag)
		}
	}
	for _, list := range found {
		slices.Sort(list)
	}
	return found, err
}

// ListTags returns the tags of a name that are in effect, in alphabetical order.
func ListTags(ctx context.Context, tx *store.Tx, tenant, name string) ([]Tag, error) {
	tags, err := store.Collect(ctx, tx, scanTag, selectTags+published+`WHERE t.tenant = ? AND t.name = ? ORDER BY t.tag, t.created_us DESC`, []byte(tenant), []byte(name))
	return slices.CompactFunc(tags, func(a, b Tag) bool { return a.Tag == b.Tag }), err
}

// definitionByTag returns the template that a tag refers to.
func definitionByTag(ctx context.Context, tx *store.Tx, t Tag) (template.Definition, error) {
	found, ok, err := store.First(ctx, tx, scanTag, selectTags+published+`WHERE t.tenant = ? AND t.name = ? AND t.tag = ? ORDER BY t.created_us DESC LIMIT 1`, t.key()...)
	if err == nil && !ok {
		err = NoTemplate(t.Name + ":" + t.Tag)
	}
	if err != nil {
		return template.Definition{}, err
	}
	return GetDefinition(ctx, tx, found.TemplateID)
}

// RemoveTag removes a tag, also from builds that wait for it, and reports whether it existed.
func RemoveTag(ctx context.Context, tx *store.Tx, t Tag) (bool, error) {
	n, err := tx.Exec(ctx, `DELETE FROM template_tag WHERE `+sameTag, t.key()...)
	return n > 0, err
}

// RemoveTagsOf removes every tag of a template.
func RemoveTagsOf(ctx context.Context, tx *store.Tx, id template.ID) error {
	_, err := tx.Exec(ctx, `DELETE FROM template_tag WHERE template_id = ?`, string(id))
	return err
}

// pruneOrphanTags deletes the tags of failed builds whose jobs have been pruned.
func pruneOrphanTags(ctx context.Context, tx *store.Tx) error {
	_, err := tx.Exec(ctx, `DELETE FROM template_tag WHERE NOT EXISTS (SELECT 1 FROM job j WHERE j.template_id = template_tag.template_id)
		AND NOT EXISTS (SELECT 1 FROM definition d WHERE d.id = template_tag.template_id)`)
	return err
}
