package hostconn

import (
	"cmp"
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// identityCheck compares the connection's certificate with the database before each call, so that a
// revocation by any master counts at once. Per-call credentials are the only hook that sees the
// connection before the request is sent.
type identityCheck struct {
	pool *Pool
	id   host.ID
	drop func() // closes the connection
}

func (c identityCheck) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	call, _ := credentials.RequestInfoFromContext(ctx)
	err := c.pool.db.View(ctx, func(tx *store.Tx) error {
		i, err := sandboxdb.GetIdentity(ctx, tx, c.id)
		return cmp.Or(err, i.Admit(mtls.GRPCPeer(call.AuthInfo).JoinedKey))
	})
	switch {
	case err == nil:
		return nil, nil
	case ctx.Err() != nil:
		return nil, status.FromContextError(ctx.Err()).Err()
	case errors.Is(err, fault.HostRevoked):
		go c.drop() // This ends open streams. A host that joins again has a new certificate.
	}
	return nil, status.Error(codes.Unavailable, err.Error())
}

func (identityCheck) RequireTransportSecurity() bool { return true }
