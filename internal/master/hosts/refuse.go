package hosts

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"

	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// refuseOldCubelet rejects the registration of a cubelet that is too old. It leaves the host's row alone, so
// the host counts as switched off and keeps its sandboxes. It records the cubelet as a running process, so
// that `paddock doctor` names it and the upgrade cannot be finalized while it keeps trying.
func (svc *Service) refuseOldCubelet(ctx context.Context, r *http.Request, old host.Registration) error {
	digest := sha256.Sum256([]byte(old.ID)) // A host's ID may be longer than the ID of a process.
	process := installdb.Process{ID: fmt.Sprintf("host-%x", digest[:12]), Role: "cubelet", Machine: string(old.ID), Version: old.Version}
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		if err := svc.admit(r, tx, old.ID); err != nil {
			return err
		}
		return installdb.PutProcess(ctx, tx, process)
	})
	if err != nil {
		return err
	}
	return roleapi.RefuseOldRelease("the cubelet of host " + string(old.ID))
}
