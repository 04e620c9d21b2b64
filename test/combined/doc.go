// Package combined tests the features of sandboxes, snapshots and volumes together. Tenants with tight
// quotas draw seeded operations on small hosts, and a model says what the public API must then show.
package combined
