package transfer

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

// The store keeps each runtime as runtimes/SHA256.program, beside a record that only a master can have written. Neither
// is ever removed, because a backup may need it.
const (
	runtimesDir   = "runtimes"
	programSuffix = ".program"
)

var runtimeKey = lazyregexp.New(`^runtimes(/[0-9a-f]{64}\.(program|record))?$`)

func runtimeName(r durabledb.Runtime) string { return runtimesDir + "/" + r.SHA256 }

// PutRuntime stores the program at path, and completes its description.
func (s *Service) PutRuntime(ctx context.Context, r durabledb.Runtime, path string) (durabledb.Runtime, error) {
	blobs, _, err := s.open(ctx)
	if err != nil {
		return r, err
	}
	f, err := os.Open(path)
	if err != nil {
		return r, err
	}
	defer f.Close()
	digest := sha256.New()
	if r.Bytes, err = io.Copy(digest, f); err != nil {
		return r, err
	}
	r.SHA256 = hex.EncodeToString(digest.Sum(nil))
	if err := blobs.Put(ctx, programOf(r), io.NewSectionReader(f, 0, r.Bytes)); err != nil {
		return r, err
	}
	return r, s.PutRuntimeRecord(ctx, r)
}

// PutRuntimeRecord adds or replaces the record of a stored program.
func (s *Service) PutRuntimeRecord(ctx context.Context, r durabledb.Runtime) error {
	blobs, _, err := s.open(ctx)
	if err != nil {
		return err
	}
	record, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return Records{blobs, blobs, &s.cfg}.Put(ctx, runtimeName(r), record)
}

func programOf(r durabledb.Runtime) blob.Object {
	return blob.Object{Key: runtimeName(r) + programSuffix, Size: uint64(r.Bytes), SHA256: r.SHA256}
}

// HasRuntime reports whether the store has a program. With read, it also compares its digest.
func (s *Service) HasRuntime(ctx context.Context, r durabledb.Runtime, read bool) (bool, error) {
	blobs, _, err := s.open(ctx)
	switch {
	case err != nil:
		return false, err
	case read:
		return blobs.Verify(ctx, programOf(r))
	}
	return blobs.Has(ctx, programOf(r).Key)
}

// Runtimes returns the stored runtimes whose records this master's keys open.
func (s *Service) Runtimes(ctx context.Context) (list []durabledb.Runtime, _ error) {
	blobs, _, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	err = blobs.List(ctx, runtimesDir, func(key string, _ blob.Info) error {
		name, ok := strings.CutSuffix(key, recordSuffix)
		if !ok {
			return nil
		}
		var r durabledb.Runtime
		record, err := Records{blobs, blobs, &s.cfg}.Get(ctx, name)
		if errors.Is(err, fault.DurableCopyDamaged) {
			return nil
		} else if err == nil {
			err = json.Unmarshal(record, &r)
		}
		list = append(list, r)
		return err
	})
	return list, err
}

// InstallRuntime sends a stored runtime to a host, which checks its digest.
func (s *Service) InstallRuntime(ctx context.Context, to host.Record, r durabledb.Runtime) error {
	blobs, _, err := s.open(ctx)
	if err != nil {
		return err
	}
	program, _, err := blobs.Get(ctx, programOf(r).Key)
	if errors.Is(err, fault.DurableCopyMissing) { // That code would mark the sandbox's copy as damaged, so it is replaced.
		return fault.New(fault.MemoryIncompatible, "the object store has lost runtime %s", r.Version)
	} else if err != nil {
		return err
	}
	defer program.Close()
	client, err := s.cfg.Hosts.Client(to)
	if err != nil {
		return err
	}
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := client.InstallRuntime(call)
	if err != nil {
		return hostconn.Error(ctx, err, to.ID)
	}
	next := &hostpb.InstallRuntimeRequest{Version: r.Version, Sha256: r.SHA256, SizeBytes: r.Bytes}
	for stream.Send(next) == nil { // CloseAndRecv has the reason of a failure
		next = &hostpb.InstallRuntimeRequest{}
		if next.Data, err = io.ReadAll(io.LimitReader(program, 256<<10)); err != nil {
			return fault.Wrap(fault.StoreUnavailable, err, "runtime %s", r.Version)
		} else if len(next.GetData()) == 0 {
			break
		}
	}
	_, err = stream.CloseAndRecv()
	if err = hostconn.Error(ctx, err, to.ID); errors.Is(err, fault.ChecksumMismatch) {
		return fault.Wrap(fault.MemoryIncompatible, err, "the object store has a damaged runtime")
	}
	return err
}
