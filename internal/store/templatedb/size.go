package templatedb

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// maxSizeAge bounds the reuse of TenantBytes, because another tenant's rebuild can change an artifact's size.
const maxSizeAge = 10 * time.Minute

// countChange outdates the result of TenantBytes. The step is random, so that the value of a transaction that was
// rolled back does not recur.
func countChange(tx *store.Tx, tenant string) {
	tx.Count(store.Counter{Tenant: tenant, Name: sandboxdb.CounterTemplateChanges}, store.Amount{Objects: 1}, 1+rand.Int64N(1<<24))
}

// holdsArtifact reports whether the artifact of a job in that state counts for its tenant.
func holdsArtifact(s template.JobState) bool {
	return s == template.JobBuilt || s == template.JobDistributing
}

// TenantBytes returns the size of the artifacts of a tenant's templates, with each counted once. It sums them only
// after a change.
func TenantBytes(ctx context.Context, tx *store.Tx, tenant string) (int64, error) {
	sum := func() (size int64, err error) {
		owner, temporary := []byte(tenant), []byte(template.BuildSandboxImage)
		_, err = tx.Row(ctx, `SELECT COALESCE(SUM(a.size_bytes), 0) FROM artifact a JOIN (
			SELECT artifact_id FROM definition WHERE tenant = ? AND image_ref <> ? AND state <> '`+string(template.Deleting)+`'
			UNION SELECT artifact_id FROM job WHERE tenant = ? AND image_ref <> ? AND state IN ('built', 'distributing')) u ON u.artifact_id = a.id`,
			[]any{owner, temporary, owner, temporary}, &size)
		return size, err
	}
	counters, err := tx.Counters(ctx, &tenant)
	if err != nil {
		return 0, err
	}
	changes := store.Counter{Tenant: tenant, Name: sandboxdb.CounterTemplateChanges}
	version := fmt.Sprint(counters[changes].Objects, tx.Now.Truncate(maxSizeAge).Unix())
	return store.Cached(tx, changes, version, func() (int64, string, error) {
		size, err := sum()
		return size, version, err
	})
}
