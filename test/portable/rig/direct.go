package rig

import (
	"context"
	"fmt"
	"net"

	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// Call connects to the cubelet from its own side of any partition.
func (h *Host) Call(call func(context.Context, hostpb.HostServiceClient) error) error {
	ctx, cancel := context.WithTimeout(h.c.tb.Context(), Patience)
	defer cancel()
	dial := grpc.WithContextDialer(func(_ context.Context, address string) (conn net.Conn, err error) {
		err = h.InNetwork(func() (err error) {
			conn, err = net.Dial("tcp", address)
			return err
		})
		return conn, err
	})
	var plain *mtls.Keyring
	conn, err := grpc.NewClient("passthrough:///"+h.Address(), append(plain.DialHost(h.ID, HostToken), dial)...)
	if err != nil {
		return err
	}
	defer conn.Close()
	return call(ctx, hostpb.NewHostServiceClient(conn))
}

// Contents returns what the cubelet itself lists: its sandboxes, and the IDs of those and of its
// volumes and snapshots.
func (h *Host) Contents() (sandboxes []*hostpb.Sandbox, ids []string, err error) {
	err = h.Call(func(ctx context.Context, api hostpb.HostServiceClient) error {
		list, err := api.ListSandboxes(ctx, &hostpb.ListSandboxesRequest{})
		if err != nil {
			return err
		}
		sandboxes = list.GetSandboxes()
		for _, s := range sandboxes {
			ids = append(ids, s.GetSandboxId())
		}
		for id := range list.GetVolumes().GetSizes() {
			ids = append(ids, id)
		}
		snapshots, err := api.ListSnapshots(ctx, &hostpb.ListSnapshotsRequest{})
		for _, n := range snapshots.GetSnapshots() {
			ids = append(ids, n.GetSnapshotId())
		}
		return err
	})
	return sandboxes, ids, err
}

// CheckEmpty returns an error if the cubelet has a sandbox, a volume or a snapshot.
func (h *Host) CheckEmpty() error {
	_, ids, err := h.Contents()
	if len(ids) > 0 {
		return fmt.Errorf("%s has %q", h.ID, ids)
	}
	return err
}
