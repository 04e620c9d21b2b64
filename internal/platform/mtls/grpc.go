//go:build linux

package mtls

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// DialHost returns the options of a connection to the cubelet of the host with that id. token is sent
// only in plain text, because with TLS no host may learn it.
func (k *Keyring) DialHost(id string, token config.Secret) []grpc.DialOption {
	return k.dial(token, "host "+id, func(p Peer) bool { return id != "" && p.HostID == id })
}

// DialHostWithKey is DialHost for a caller that knows the host's current Peer.JoinedKey. It refuses
// the certificates of the host's earlier keys.
func (k *Keyring) DialHostWithKey(id, joinedKey string, token config.Secret) []grpc.DialOption {
	return k.dial(token, "host "+id+" with its current key", func(p Peer) bool { return id != "" && p.HostID == id && p.JoinedKey == joinedKey })
}

// DialAnyHost is DialHost for a caller that verifies the data itself.
func (k *Keyring) DialAnyHost(token config.Secret) []grpc.DialOption {
	return k.dial(token, "a host", func(p Peer) bool { return p.HostID != "" })
}

func (k *Keyring) dial(token config.Secret, wanted string, accept func(Peer) bool) []grpc.DialOption {
	if k == nil {
		return append(serve.DialOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithPerRPCCredentials(auth.Credentials(token)))
	}
	return append(serve.DialOptions(), grpc.WithTransportCredentials(k.credentials(k.client(HostName, wanted, accept))))
}

// HostServer returns the options that guard a cubelet's gRPC server. The control plane may make every
// call. Another host may only read an artifact, for which it also needs a ticket from the master.
func (k *Keyring) HostServer(a config.Auth) []grpc.ServerOption {
	if k == nil {
		return []grpc.ServerOption{
			grpc.ChainUnaryInterceptor(auth.UnaryServer(a.HostToken, a.InsecureOpen, a.AlternateHostToken)),
			grpc.ChainStreamInterceptor(auth.StreamServer(a.HostToken, a.InsecureOpen, a.AlternateHostToken)),
		}
	}
	return []grpc.ServerOption{
		grpc.Creds(k.credentials(k.GRPCServerTLS(nil))),
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			if err := admit(ctx, info.FullMethod); err != nil {
				return nil, err
			}
			return next(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			if err := admit(s.Context(), info.FullMethod); err != nil {
				return err
			}
			return next(srv, s)
		}),
	}
}

func admit(ctx context.Context, method string) error {
	var p Peer
	if from, ok := peer.FromContext(ctx); ok {
		p = GRPCPeer(from.AuthInfo)
	}
	if p.Control || p.HostID != "" && method == hostpb.HostService_ReadArtifact_FullMethodName {
		return nil
	}
	return serve.GRPCError(fault.New(fault.IdentityRejected, "%s may not call %s", p, method))
}

// GRPCPeer is PeerOf for a gRPC connection.
func GRPCPeer(info credentials.AuthInfo) Peer {
	secure, _ := info.(credentials.TLSInfo)
	return PeerOf(&secure.State)
}
