package masterdb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// UsesHostGuest is templatedb.UsesHostGuest. For most creates it needs no query.
func (db *DB) UsesHostGuest(ctx context.Context, d template.Definition) (bool, error) {
	if d.ImageRef != template.BuildSandboxImage && templatedb.BuiltWithDefaultGuest(d.Request) {
		return true, nil
	}
	return store.Read(ctx, db, func(tx *store.Tx) (bool, error) { return templatedb.UsesHostGuest(ctx, tx, d) })
}
