package tenants

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
)

// maxLimit keeps sums of limits from overflowing, and limits exact in JavaScript.
const maxLimit = 1 << 53

func checkQuota(q auth.Quota) error {
	for name, limit := range q.ByName() {
		if *limit < 0 || *limit > maxLimit {
			return fault.New(fault.InvalidInput, "quota %s: must be 0 (no limit) to %d", name, int64(maxLimit))
		}
	}
	return nil
}

// assign sets the fields that values names.
func assign[T any](kind string, fields map[string]*T, values map[string]T) error {
	for name, value := range values {
		field, known := fields[name]
		if !known {
			return fault.New(fault.InvalidInput, "%s %.64q: must be one of %s", kind, name, strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
		}
		*field = value
	}
	return nil
}

// describe returns a tenant's settings as the name and value pairs of an audit entry.
func describe(t tenantdb.Tenant) []string {
	detail := []string{"grants", strings.Join(t.Grants.Names(), ",")}
	for name, limit := range t.Quota.ByName() {
		if *limit != 0 {
			detail = append(detail, "quota_"+name, strconv.FormatInt(*limit, 10))
		}
	}
	return detail
}
