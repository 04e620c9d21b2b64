package copies

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

// View returns the API form of a copy, which is nil for the zero Copy.
func View(c sandbox.Copy) *client.Durability {
	d := &client.Durability{Status: client.DurableFailed, StoredBytes: c.Bytes, Memory: c.WithMemory, Reason: cmp.Or(c.Damage, c.Error)}
	if c.Manifest != "" {
		d.AsOf = httpapi.Timestamp(c.AsOf)
	}
	switch {
	case c.ID == "":
		return nil
	case c.Durable():
		d.Status = client.DurableStored
		d.Reason = ""
	case c.Outdated() && c.Damage == "":
		d.Status = client.DurableOutdated
	case d.Reason == "":
		d.Status = client.DurablePending
	}
	return d
}

// Describe returns the API form of an object's copy.
func (svc *Service) Describe(ctx context.Context, id string) (*client.Durability, error) {
	c, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (sandbox.Copy, error) { return durabledb.Get(ctx, tx, id) })
	return View(c), err
}

// Of returns the copies of a list of objects, by ID.
func Of[T interface{ Object() sandbox.Object }](ctx context.Context, tx *store.Tx, list []T) (map[string]sandbox.Copy, error) {
	ids := make([]string, len(list))
	for i, item := range list {
		ids[i] = item.Object().ID
	}
	return durabledb.GetAll(ctx, tx, ids)
}
