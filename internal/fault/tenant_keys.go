package fault

// Tenants and keys.
var (
	PermissionDenied = code("permission_denied", ClassForbidden, 0, "the key's role or its tenant's grants do not allow this", "use a key with a higher role, or ask the operator")
	TenantNotFound   = code("tenant_not_found", ClassNotFound, 0, "the tenant does not exist", "check the name with `paddock tenant list`")
	TenantInUse      = code("tenant_in_use", ClassConflict, 0, "the tenant still owns objects", "delete them first; with an operator key, --as-tenant lists and deletes a tenant's objects")
	QuotaExceeded    = code("quota_exceeded", ClassExhausted, 0, "the request would exceed a quota of the tenant", "free what the message names, or ask the operator to raise the quota; `paddock usage` shows the current use")
	KeyNotFound      = code("key_not_found", ClassNotFound, 0, "the API key does not exist", "check the ID with `paddock key list`")
)
