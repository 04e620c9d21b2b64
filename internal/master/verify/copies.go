package verify

import (
	"cmp"
	"context"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/integrity"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/verification"
)

func (svc Service) copies(read bool) verification.Section {
	inspection := svc.Integrity.Verifier(read)
	list := func(ctx context.Context, after string) ([]verification.Check, string, error) {
		ids, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]string, error) {
			return durabledb.IDsAfter(ctx, tx, after, verification.BatchSize)
		})
		checks, next := verification.Batch(ids, strings.Clone, func(ctx context.Context, id string) *client.VerifyFinding {
			return svc.checkCopy(ctx, inspection, id)
		})
		return checks, next, err
	}
	return verification.Section{Name: "copies", Count: svc.counter(durabledb.Count), List: list}
}

func (svc Service) checkCopy(ctx context.Context, in *integrity.Verifier, id string) *client.VerifyFinding {
	v, err := in.Verify(ctx, id)
	if err == nil && v.Problem == nil {
		return nil
	}
	f := client.VerifyFinding{Kind: cmp.Or(string(v.Kind), "copy"), ID: id, Name: v.Name, Tenant: svc.DB.TenantNamer(ctx)(v.Tenant)}
	return finding(f, v, err)
}

// finding completes f with the result of a check. It is nil for an intact object.
func finding(f client.VerifyFinding, v integrity.Verdict, err error) *client.VerifyFinding {
	switch {
	case err != nil:
		return verification.Unchecked(f, err)
	case v.Problem == nil:
		return nil
	case v.Remedy == "":
		return verification.Found(f, client.VerifyRepaired, v.Problem, "")
	}
	return verification.Found(f, client.VerifyAtRisk, v.Problem, v.Remedy)
}
