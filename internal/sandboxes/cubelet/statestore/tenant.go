package statestore

import (
	"os"
	"path/filepath"
)

// tenantFile names the owner of a memory image. It is in the image's directory, so that it follows
// each link and copy.
const tenantFile = "tenant"

func writeTenant(memoryDir, tenant string) error {
	if tenant == "" {
		return nil
	}
	return os.WriteFile(filepath.Join(memoryDir, tenantFile), []byte(tenant), 0o600)
}

// BelongsTo reports whether a sandbox of the tenant wrote the memory image. An unknown tenant, which
// is empty, owns none.
func (s *Source) BelongsTo(tenant string) bool {
	owner, err := os.ReadFile(filepath.Join(s.MemoryPath(), tenantFile))
	return err == nil && tenant != "" && string(owner) == tenant
}
