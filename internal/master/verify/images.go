package verify

import (
	"context"
	"errors"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/verification"
)

const maxNames = 10 // of the templates that share an image

func (svc Service) images(read bool) verification.Section {
	depth := roleapi.CheckChunks
	if read {
		depth = roleapi.CheckContent
	}
	list := func(ctx context.Context, after string) ([]verification.Check, string, error) {
		ids, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]string, error) {
			return templatedb.BuiltAfter(ctx, tx, after, verification.BatchSize)
		})
		checks, next := verification.Batch(ids, strings.Clone, func(ctx context.Context, id string) *client.VerifyFinding {
			return svc.checkImage(ctx, template.ArtifactID(id), depth)
		})
		return checks, next, err
	}
	return verification.Section{Name: "images", Count: svc.counter(templatedb.CountBuilt), List: list}
}

func (svc Service) checkImage(ctx context.Context, id template.ArtifactID, depth roleapi.CheckDepth) *client.VerifyFinding {
	found, cause := svc.Images.Ensure(ctx, id, depth)
	if cause == nil && found == "" {
		return nil
	}
	f := client.VerifyFinding{Kind: "image", ID: string(id)}
	var users []template.Definition
	references, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (_ int64, err error) {
		if users, err = templatedb.DefinitionsOf(ctx, tx, id, maxNames); err != nil {
			return 0, err
		}
		return templatedb.ArtifactReferences(ctx, tx, id)
	})
	for _, d := range users {
		f.Name = strings.TrimPrefix(f.Name+","+string(d.ID), ",")
	}
	if len(users) > 0 {
		f.Tenant = svc.DB.TenantNamer(ctx)(users[0].Tenant)
	}
	switch {
	case err == nil && references == 0:
		return nil
	case cause == nil:
		return verification.Found(f, client.VerifyRepaired, errors.New(found), "")
	case errors.Is(cause, fault.ArtifactLost):
		return verification.Found(f, client.VerifyAtRisk, cause, fault.Describe(cause).Remedy)
	}
	return verification.Unchecked(f, cause)
}
