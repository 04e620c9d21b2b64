package hosts

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	defaultTokenSeconds = 3600
	maxTokenSeconds     = 7 * 24 * 3600
	maxTokenUses        = 10_000
	maxJoinBytes        = 8 << 10 // It is small because the request needs no credential.
)

func (svc *Service) serveJoinToken(r *http.Request, req client.JoinTokenRequest) (resp client.JoinTokenResponse, err error) {
	if err := checkTokenRequest(req); err != nil {
		return resp, err
	}
	secret, err := svc.TLS.NewJoinToken()
	if err != nil {
		return resp, err
	}
	ctx := r.Context()
	token, uses := client.JoinToken{Token: secret.Reveal(), Master: svc.MasterURL}, max(req.Uses, 1)
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		token.ExpiresAt = tx.Now.Add(time.Duration(cmp.Or(req.TTLSeconds, defaultTokenSeconds)) * time.Second).UTC()
		err := sandboxdb.AddJoinToken(ctx, tx, mtls.Digest([]byte(token.Token)), host.ID(req.NodeID), uses, token.ExpiresAt)
		if err != nil {
			return err
		}
		return audit.Record(ctx, tx, audit.ActionHostToken, cmp.Or(req.NodeID, "*"),
			"uses", strconv.Itoa(uses), "expires", token.ExpiresAt.Format(time.RFC3339))
	})
	return client.JoinTokenResponse{Envelope: httpapi.OK(r, ""), JoinToken: token}, err
}

func checkTokenRequest(req client.JoinTokenRequest) error {
	switch {
	case req.TTLSeconds < 0 || req.TTLSeconds > maxTokenSeconds:
		return fault.New(fault.InvalidInput, "ttl_seconds %d: must be 1 to %d", req.TTLSeconds, maxTokenSeconds)
	case req.Uses < 0 || req.Uses > maxTokenUses:
		return fault.New(fault.InvalidInput, "uses %d: must be 1 to %d", req.Uses, maxTokenUses)
	case req.NodeID == "":
		return nil
	case req.Uses > 1:
		return fault.New(fault.InvalidInput, "uses %d: a token for one host can be used once", req.Uses)
	}
	return mtls.CheckHostID(req.NodeID)
}

// serveCertificate joins a host or renews its certificate. A renewal needs only the signature of the
// host's key, so a host that was off until its certificate expired recovers by itself.
func (svc *Service) serveCertificate(
	r *http.Request, req roleapi.HostCertificateRequest,
) (resp roleapi.HostCertificateResponse, err error) {
	csr, err := mtls.ParseHostRequest(req.CSR)
	if err == nil {
		err = svc.TLS.CanIssue()
	}
	if err != nil {
		return resp, err
	}
	ctx := audit.AsComponent(r.Context(), "join")
	if req.Token == "" {
		err = svc.DB.View(ctx, func(tx *store.Tx) error {
			i, err := sandboxdb.GetIdentity(ctx, tx, host.ID(csr.HostID))
			return cmp.Or(err, i.Admit(csr.KeySHA256))
		})
	} else {
		err = svc.join(ctx, csr, req.Token, r.RemoteAddr)
	}
	if err != nil {
		return resp, err
	}
	issued, trusted, err := svc.TLS.IssueHost(csr)
	return roleapi.HostCertificateResponse{Envelope: httpapi.OK(r, ""), Certificate: string(issued), CA: string(trusted)}, err
}

// isStandingToken reports whether token is the one in this master's configuration.
func (svc *Service) isStandingToken(ctx context.Context, token string) bool {
	standing, err := mtls.ConfiguredToken(svc.TLSConfig)
	if err != nil {
		svc.Log.WarnContext(ctx, "failed to read the join token", logs.Err(err))
	}
	return standing != "" && auth.EqualSecret(token, standing.Reveal())
}

// errReplacesKey reports that a valid token would replace a key that is still accepted.
var errReplacesKey = errors.New("the join replaces a host's key")

// join binds the host's id to its key. It calls a host that it would replace only once the token has proved valid.
func (svc *Service) join(ctx context.Context, csr mtls.HostRequest, token, from string) error {
	standing := svc.isStandingToken(ctx, token)
	try := func(replace bool) error {
		return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return joinTx(ctx, tx, csr, token, standing, replace, from) })
	}
	if err := try(false); !errors.Is(err, errReplacesKey) {
		return err
	}
	if err := svc.checkStopped(ctx, host.ID(csr.HostID)); err != nil {
		return err
	}
	return try(true)
}

// joinTx stores the key. A refusal rolls back the use of the token.
func joinTx(ctx context.Context, tx *store.Tx, csr mtls.HostRequest, token string, standing, replace bool, from string) error {
	i, err := sandboxdb.LockIdentity(ctx, tx, host.ID(csr.HostID))
	if err != nil || i.Admit(csr.KeySHA256) == nil { // If the key is already accepted, the request is a repetition.
		return err
	}
	var tokenHost host.ID
	if !standing {
		if tokenHost, err = sandboxdb.UseJoinToken(ctx, tx, mtls.Digest([]byte(token))); err != nil {
			return err
		}
	}
	if err := i.CheckJoin(tokenHost); err != nil {
		return err
	}
	if i.Known && !i.Revoked && !replace {
		return errReplacesKey
	}
	if _, err := forgetDuplicates(ctx, tx, i.ID); err != nil { // From now on, the key decides which machine is the host.
		return err
	}
	i.JoinedKey = csr.KeySHA256
	i.Revoked = false
	if err := sandboxdb.PutIdentity(ctx, tx, i); err != nil {
		return err
	}
	return audit.Record(ctx, tx, audit.ActionHostJoin, csr.HostID, "from", from,
		"key_sha256", csr.KeySHA256, "replaced", strconv.FormatBool(i.Known))
}
