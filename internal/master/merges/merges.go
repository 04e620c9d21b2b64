// Package merges adds the downloads that one sandbox has recorded to a recording that many share.
//
// A volume has one writer, so merges take turns. Each runs the guest's program in a sandbox of its own, because both
// volumes are a tenant's, and the master trusts nothing in them.
package merges

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/create"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/volumes"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/recording"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	// template is the operator's, because a task's own image could change the downloads of other tasks.
	template = "base"
	// The sandbox is small, so that it fits wherever a recorder has ended.
	cpu, memory, diskBytes = "500m", "256Mi", 16 << 20
	// timeout ends the sandbox of a merge whose master has died, unless the next merge does so first.
	timeout    = time.Hour
	maxMessage = 500 // bytes of the guest's output
)

// temporary are the faults after which a merge is repeated.
var temporary = []*fault.Code{
	fault.VolumeInUse, fault.QuotaExceeded, fault.NoCapacity, fault.InsufficientCapacity, fault.NoHost, fault.QueueFull, fault.HostBusy,
	fault.HostUnreachable, fault.GuestUnreachable, fault.PeerUnavailable, fault.StoreUnavailable, fault.DeadlineExceeded,
	fault.RuntimeFailed, fault.DiskFull, fault.SandboxGone, fault.SandboxNotFound, fault.SandboxNotReady, fault.TooManyRequests,
}

// Service serves the route for merges.
type Service struct {
	DB     *masterdb.DB
	Hosts  *hostconn.Pool
	Create *create.Service
}

// Routes returns the route for merges.
func (svc *Service) Routes() []httpapi.Route {
	return httpapi.Tagged("volumes",
		httpapi.Write.Route("POST", roleapi.PathVolumeMerge, "Add the downloads that one volume has of a task to a recording.",
			httpapi.JSON(httpapi.Strict, svc.serveMerge)))
}

func (svc *Service) serveMerge(r *http.Request, req client.VolumeMergeRequest) (resp client.Envelope, err error) {
	err = cmp.Or(spec.CheckRequestID(req.RequestID), sandbox.CheckVolumeName(req.From), sandbox.CheckVolumeName(req.Into))
	switch {
	case err != nil:
		return resp, err
	case sandbox.CheckVolumeName(req.Task) != nil:
		return resp, fault.New(fault.InvalidInput, "task %.140q: must have the form of a volume's name", req.Task)
	case req.From == req.Into:
		return resp, fault.New(fault.InvalidInput, "volume %s cannot be merged into itself", req.From)
	case req.Wait < 0 || req.Wait > client.MaxWait:
		return resp, fault.New(fault.InvalidInput, "wait %d: must be 0 to %d seconds", req.Wait, client.MaxWait)
	}
	ctx, cancel := serve.UntilShutdown(r.Context())
	defer cancel()
	err = svc.mergeInTurn(ctx, req)
	if err != nil && ctx.Err() != nil && r.Context().Err() == nil {
		err = fault.New(fault.ServerStopping, "the master stopped during the merge")
	}
	return httpapi.OK(r, req.RequestID), err
}

// mergeInTurn repeats a merge until it succeeds, fails for good or has waited long enough. It does not join the queue of creates,
// whose first may be waiting for the very quota that this merge will free.
func (svc *Service) mergeInTurn(ctx context.Context, req client.VolumeMergeRequest) error {
	deadline := time.Now().Add(time.Duration(cmp.Or(req.Wait, client.DefaultMergeWait)) * time.Second)
	lock := volumes.MergeLock(auth.PrincipalOf(ctx).Tenant, req.Into)
	for turns, failures := backoff.New(20*time.Millisecond, 500*time.Millisecond), backoff.New(100*time.Millisecond, 5*time.Second); ; {
		locked, err := svc.DB.WithLock(ctx, lock, 0, func(ctx context.Context) error { return svc.merge(ctx, req) })
		delays := failures
		if !locked && err == nil {
			delays, err = turns, fault.New(fault.VolumeInUse, "other merges into volume %s have had their turn all the time", req.Into)
		}
		if err == nil || !slices.Contains(temporary, fault.Of(err)) || time.Now().After(deadline) || delays.Wait(ctx) != nil {
			return err
		}
	}
}

// merge makes one attempt. The caller holds the lock.
func (svc *Service) merge(ctx context.Context, req client.VolumeMergeRequest) (err error) {
	if err := svc.removeAbandoned(ctx, req.Into); err != nil {
		return err
	}
	s, err := svc.Create.CreateHelper(ctx, client.SandboxCreateRequest{
		TemplateID: template, Timeout: new(client.Seconds(timeout)), Throwaway: true, Secure: new(true), Labels: map[string]string{volumes.LabelMerge: "true"},
		Containers: []client.Container{{NoStart: true, Resources: &client.ResourceSpec{CPU: cpu, Mem: memory, DefaultCPU: true, DefaultMem: true}}},
		Network:    &client.NetworkConfig{AllowInternetAccess: new(false), AllowPublicTraffic: new(false)},
		// The first is read-only, so that the two volumes can be on different hosts.
		NamedVolumes: []client.NamedVolumeMount{{Name: req.From, Path: recording.MergeFrom, ReadOnly: true}, {Name: req.Into, Path: recording.MergeInto}},
	}, diskBytes)
	if err != nil {
		return err
	}
	err = svc.run(ctx, s, req)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), hostconn.CallTimeout)
	defer cancel()
	return cmp.Or(err, svc.Create.RemoveHelper(ctx, s.ID))
}

// removeAbandoned deletes the sandbox of an earlier attempt, if one still holds the recording.
func (svc *Service) removeAbandoned(ctx context.Context, name string) error {
	var v sandbox.Volume
	abandoned, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (_ bool, err error) {
		if v, err = sandboxdb.GetVolume(ctx, tx, auth.PrincipalOf(ctx).Tenant, name); err != nil {
			return false, err
		}
		return volumes.IsMerging(ctx, tx, v)
	})
	if err != nil || !abandoned {
		return err
	}
	return svc.Create.RemoveHelper(ctx, v.Holder)
}

// run has the guest of s merge the volumes.
func (svc *Service) run(ctx context.Context, s sandbox.Sandbox, req client.VolumeMergeRequest) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	command := []string{"/.paddock/guest", recording.MergeFlag, req.Task}
	if req.Replace {
		command = append(command, recording.ReplaceFlag)
	}
	conn, err := svc.Hosts.ClientByID(ctx, s.HostID)
	if err != nil {
		return err
	}
	stream, err := conn.Exec(ctx)
	if err == nil {
		start := &hostpb.ExecStart{SandboxId: string(s.ID), Command: command, User: "0", Cwd: "/"}
		_ = stream.Send(&hostpb.ExecRequest{Message: &hostpb.ExecRequest_Start{Start: start}}) // Recv returns the cause of a failure.
	}
	var output string
	for err == nil {
		var m *hostpb.ExecResponse
		m, err = stream.Recv()
		output = fault.Clip(output+string(m.GetStderr()), maxMessage)
		if exit := m.GetExited(); exit != nil {
			return resultOf(req, exit, output)
		}
	}
	if errors.Is(err, io.EOF) {
		return fault.New(fault.GuestUnreachable, "the sandbox of the merge ended")
	}
	return hostconn.Error(ctx, err, s.HostID)
}

func resultOf(req client.VolumeMergeRequest, exit *hostpb.ExecExited, output string) error {
	switch {
	case exit.GetSignal() != "" && exit.GetError() == "":
		return fault.New(fault.SandboxGone, "the merge was ended by %s", exit.GetSignal())
	case exit.GetSignal() != "" || exit.GetExitCode() != 0:
		return &fault.Error{
			Code:    fault.StateConflict,
			Message: fmt.Sprintf("the task %s could not be merged from volume %s into %s: %q", req.Task, req.From, req.Into, cmp.Or(strings.TrimSpace(output), exit.GetError())),
			Remedy:  "if the recording is full, create a larger volume and merge each task into it",
		}
	}
	return nil
}
