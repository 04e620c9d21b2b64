package hosts

import (
	"context"
	"errors"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// admit checks that the caller's certificate may report as the host. It runs in the transaction of
// the report, so a revocation by any master counts at once.
func (svc *Service) admit(r *http.Request, tx *store.Tx, id host.ID) error {
	if err := svc.checkPeer(r, id); err != nil || svc.TLS == nil {
		return err
	}
	i, err := sandboxdb.LockIdentity(r.Context(), tx, id)
	if err != nil {
		return err
	}
	if err := i.Admit(mtls.PeerOf(r.TLS).JoinedKey); err != nil || i.Known {
		return err
	}
	// The host has never joined. This record keeps any join token from taking its ID.
	return sandboxdb.PutIdentity(r.Context(), tx, i)
}

// checkPeer checks that the caller's certificate names the host.
func (svc *Service) checkPeer(r *http.Request, id host.ID) error {
	if svc.TLS == nil {
		return nil
	}
	if p := mtls.PeerOf(r.TLS); p.HostID == "" || p.HostID != string(id) {
		return fault.New(fault.IdentityRejected, "%s may not report as host %.128q", p, id)
	}
	return nil
}

func (svc *Service) serveRevoke(r *http.Request) (client.Envelope, error) {
	ctx, id := r.Context(), host.ID(r.PathValue("node_id"))
	if svc.TLS == nil {
		return client.Envelope{}, &fault.Error{
			Code: fault.Unsupported, Message: "without TLS, hosts share one token and cannot be revoked",
			Remedy: "set tls.enabled on every role, or change auth.host_token",
		}
	}
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		i, err := sandboxdb.LockIdentity(ctx, tx, id)
		if err != nil {
			return err
		}
		f, err := sandboxdb.GetHost(ctx, tx, id)
		if err == nil {
			err = sandboxdb.MarkNotReady(ctx, tx, f, "revoked")
		} else if i.Known && errors.Is(err, fault.HostUnknown) { // The host has joined, but has not registered.
			err = nil
		}
		if err == nil {
			err = revoke(ctx, tx, i)
		}
		if err != nil {
			return err
		}
		return audit.Record(ctx, tx, audit.ActionHostRevoke, string(id))
	})
	svc.Fleet.Invalidate()
	return httpapi.OK(r, ""), err
}

// revoke revokes a host's identity, and deletes the tokens with which the host could replace its key.
func revoke(ctx context.Context, tx *store.Tx, i host.Identity) error {
	i.Revoked = true
	if err := sandboxdb.PutIdentity(ctx, tx, i); err != nil {
		return err
	}
	return sandboxdb.DeleteJoinTokens(ctx, tx, i.ID)
}

// revokeRemoved revokes a host that is being removed, unless it has never used TLS.
func (svc *Service) revokeRemoved(ctx context.Context, tx *store.Tx, id host.ID) error {
	i, err := sandboxdb.LockIdentity(ctx, tx, id)
	if err != nil || !i.Known && svc.TLS == nil {
		return err
	}
	return revoke(ctx, tx, i)
}

func (svc *Service) serveReadmit(r *http.Request) (client.Envelope, error) {
	ctx, id := r.Context(), host.ID(r.PathValue("node_id"))
	return httpapi.OK(r, ""), svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		i, err := sandboxdb.LockIdentity(ctx, tx, id)
		if err != nil {
			return err
		}
		switch hadDuplicates, err := forgetDuplicates(ctx, tx, id); {
		case err != nil:
			return err
		case i.Revoked:
			if err := sandboxdb.DeleteIdentity(ctx, tx, id); err != nil {
				return err
			}
		case !hadDuplicates:
			return &fault.Error{
				Code: fault.StateConflict, Message: "host " + fault.Clip(string(id), 128) + " is not revoked",
				Remedy: "check the id; to replace a host that lost its key, run `paddock host revoke` first",
			}
		}
		return audit.Record(ctx, tx, audit.ActionHostReadmit, string(id))
	})
}
