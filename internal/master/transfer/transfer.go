package transfer

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

const (
	// MaxTransfers bounds those that run at once in each direction.
	MaxTransfers   = 32
	MemoryBytes    = 60 << 20 // the memory that one transfer can need
	cleanupTimeout = 5 * time.Second
)

// Upload selects the state to store.
type Upload struct {
	Tenant     string
	Name       string // from NewName
	Kind       Kind
	ID         string
	Family     string   // the ID of the sandbox or volume, or of a snapshot's source
	Generation int64    // the generation that a sandbox must have on the host
	MinVersion int64    // the least version that a volume must have there
	Volumes    []string // the IDs of a sandbox's
	Verify     bool     // an earlier copy was damaged: read the chunks that exist
}

// Upload stores state of a host, and returns when the copy is durable. It fails with
// fault.StaleGeneration if a resume, a mount or a delete overtakes it.
func (s *Service) Upload(ctx context.Context, from host.Record, u Upload) (c Copy, _ error) {
	v, err := s.vault(ctx, u.Tenant)
	if err != nil {
		return c, err
	}
	export, err := s.export(ctx, u)
	if err != nil {
		return c, err
	}
	direct := s.newDirect(from)
	err = s.withLink(ctx, from, s.uploads, func(ctx context.Context, link *statelink.Link) error {
		link.Send(&hostpb.StateFrame{Message: &hostpb.StateFrame_Export{Export: export}})
		state, err := link.Accept()
		if err != nil {
			return err
		}
		if state.GetKind() != export.GetKind() || state.GetId() != u.ID {
			return fault.New(fault.StateConflict, "host %s sent other state than %s %s", from.ID, u.Kind, u.ID)
		}
		source := chunks.Source{Fetch: link.Fetch, Repair: u.Verify}
		if direct.mayPut(ctx) {
			source.Put = direct.putter(link)
		}
		if c, err = v.write(ctx, u, state, source); err == nil {
			direct.succeeded(ctx)
			link.Done(nil)
			_, _ = link.Next() // This waits for the end of the call, so that the host has released the state.
		}
		return err
	})
	return c, err
}

// export gives a host the naming keys of an upload's families.
func (s *Service) export(ctx context.Context, u Upload) (*hostpb.StateExport, error) {
	names, err := s.naming(ctx, u.Tenant)
	if err != nil {
		return nil, err
	}
	export := &hostpb.StateExport{
		Kind: protoKinds[u.Kind], Id: u.ID, Generation: u.Generation, MinVersion: u.MinVersion,
		Areas: true, NamingKey: names.of(cmp.Or(u.Family, u.ID)), VolumeNamingKeys: map[string]string{},
	}
	for _, id := range u.Volumes {
		export.VolumeNamingKeys[id] = names.of(id)
	}
	return export, nil
}

// Install selects a copy and its generations on the host; see hostpb.StateInstall.
type Install struct {
	Tenant, Name      string
	Family            string // as in Upload; without it, the host downloads the pages that it has too
	Generation        int64
	VolumeGenerations map[string]int64
	FilesOnly         bool
	ReadOnly          bool
	Repair            bool
	WakeBytes         int64
}

// Install puts a copy on a host, which must have its artifact. A sandbox is then paused there. It is idempotent.
func (s *Service) Install(ctx context.Context, to host.Record, i Install) (truth *hostpb.HostTruth, _ error) {
	v, err := s.vault(ctx, i.Tenant)
	if err != nil {
		return nil, err
	}
	install := &hostpb.StateInstall{
		Name: i.Name, Generation: i.Generation, VolumeGenerations: i.VolumeGenerations,
		FilesOnly: i.FilesOnly, ReadOnly: i.ReadOnly, Repair: i.Repair, WakeBytes: i.WakeBytes,
	}
	err = s.withLink(ctx, to, s.installs, func(ctx context.Context, link *statelink.Link) error {
		state, f, err := v.read(ctx, i.Name)
		if err != nil {
			return err
		}
		if state.Needs().Areas && i.Family != "" {
			names, err := s.naming(ctx, i.Tenant)
			if err != nil {
				return err
			}
			install.NamingKey = names.of(i.Family)
		}
		reader, err := v.NewReader(ctx, v.keys, f)
		if err != nil {
			return err
		}
		defer reader.Close()
		link.Send(&hostpb.StateFrame{Message: &hostpb.StateFrame_Install{Install: install}})
		state.Order = reader.Order()
		direct, sender := s.newDirect(to), statelink.Sender{Read: reader.Read, Readers: statelink.Window}
		if direct.allowed() {
			state.Packs, sender.Answer = direct.offer(ctx, reader.Incoming())
		}
		done, err := link.Offer(state, sender)
		truth = done.GetTruth()
		if err == nil {
			direct.note(done.GetFailure())
			direct.succeeded(ctx)
		}
		return err
	})
	return truth, err
}

// Drop removes a host's copy of a sandbox or volume, unless it has a higher generation.
func (s *Service) Drop(ctx context.Context, on host.Record, id string, generation int64) (*hostpb.HostTruth, error) {
	if err := checkHost(on); err != nil {
		return nil, err
	}
	resp, err := hostconn.Call(ctx, s.cfg.Hosts, on, hostpb.HostServiceClient.DropState,
		&hostpb.DropStateRequest{Id: id, Generation: generation})
	return resp.GetTruth(), err
}

func checkHost(h host.Record) error {
	if why := h.Restore.Lacks(host.Needs{}); why != "" {
		return fault.New(fault.Unsupported, "host %s: %s", h.ID, why)
	}
	return nil
}

// withLink waits for one of the slots, and runs a transfer.
func (s *Service) withLink(ctx context.Context, h host.Record, slots chan struct{}, do func(context.Context, *statelink.Link) error) error {
	if err := checkHost(h); err != nil {
		return err
	}
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	client, err := s.cfg.Hosts.Client(h)
	if err != nil {
		return err
	}
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := client.TransferState(call)
	if err != nil {
		return hostconn.Error(ctx, err, h.ID)
	}
	link, linked := statelink.New(call, hostStream{stream, func(err error) error { return hostconn.Error(ctx, err, h.ID) }})
	err = link.Close(do(linked, link))
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return fault.New(fault.StoreUnavailable, "the store of saved state did not respond in time: %v", err)
	}
	return err
}

// hostStream gives the errors of a stream their fault codes.
type hostStream struct {
	statelink.Stream
	classify func(error) error
}

func (s hostStream) Recv() (*hostpb.StateFrame, error) {
	frame, err := s.Stream.Recv()
	if err != nil && !errors.Is(err, io.EOF) {
		err = s.classify(err)
	}
	return frame, err
}
