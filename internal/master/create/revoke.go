package create

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

func (svc *Service) serveRevoke(r *http.Request, req client.SandboxRevokeRequest) (resp client.Envelope, err error) {
	if err := cmp.Or(spec.CheckRequestID(req.RequestID), spec.CheckRequestID(req.CreateRequestID)); err != nil {
		return resp, err
	}
	if req.CreateRequestID == "" {
		return resp, fault.New(fault.InvalidInput, "create_request_id is missing")
	}
	return httpapi.OK(r, req.RequestID), svc.revoke(r.Context(), req.CreateRequestID)
}

// revoke writes a tombstone for a request ID and terminates the request's sandboxes, in one
// transaction. It returns nil when their hosts have confirmed the removal.
//
// The tombstone takes the primary key of the create's stored response. A concurrent create on any
// master therefore either commits first, and its sandbox is found here, or cannot commit.
func (svc *Service) revoke(ctx context.Context, requestID string) error {
	var ids []sandbox.ID
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		first, err := tx.Revoke(ctx, masterdb.Holder(ctx, creator), requestID)
		if err != nil {
			return err
		}
		if _, err := tx.Revoke(ctx, masterdb.Holder(ctx, batchCreator), requestID); err != nil {
			return err
		}
		if ids, err = sandboxdb.SandboxesOfRequest(ctx, tx, auth.PrincipalOf(ctx).Tenant, requestID); err != nil {
			return err
		}
		for _, id := range ids {
			if err := svc.Lifecycle.DeleteTx(ctx, tx, id); err != nil {
				return err
			}
		}
		if !first {
			return nil
		}
		return audit.Record(ctx, tx, audit.ActionRequestRevoke, requestID)
	})
	if err != nil {
		return err
	}
	svc.Outbox.Notify(outbox.TopicRoute)
	if err := svc.Failpoint("master.revoke.after_commit"); err != nil {
		return err
	}
	for _, id := range ids {
		if err := svc.Lifecycle.ConfirmRemoval(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// explainRevoked replaces the error of a create whose sandbox was deleted under it, if the reason
// is that its request ID was revoked.
func (svc *Service) explainRevoked(ctx context.Context, requestID string, err error) error {
	if requestID == "" || !errors.Is(err, fault.SandboxNotReady) && !errors.Is(err, fault.SandboxNotFound) {
		return err
	}
	revoked, readErr := store.Read(ctx, svc.DB, func(tx *store.Tx) (bool, error) {
		return tx.Revoked(ctx, masterdb.Holder(ctx, creator), requestID)
	})
	if readErr != nil || !revoked {
		return err
	}
	return fault.New(fault.RequestRevoked, "request id %q was revoked while its create was in progress", requestID)
}
