package fault

// Tenants and keys.
var (
	PermissionDenied = code("permission_denied", ClassForbidden, 0, "the key's role or its tenant's grants do not allow this", "use a key with a higher role, or ask the operator")
	TenantNotFound   = code("tenant_not_found", ClassNotFound, 0, "the tenant does not exist", "check the name with `paddock tenant list`")
	TenantInUse      = code("tenant_in_use", ClassConflict, 0, "the tenant still owns objects", "delete them first; with an operator key, --as-tenant lists and deletes a tenant's objects")
	KeyNotFound      = code("key_not_found", ClassNotFound, 0, "the API key does not exist", "check the ID with `paddock key list`")
)
