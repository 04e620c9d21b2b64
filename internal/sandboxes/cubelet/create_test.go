package cubelet_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/leftovers"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestCreateIsIdempotent(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	r := request()
	responses, errs := make([]*hostpb.CreateSandboxResponse, 4), make([]error, 4)
	var group sync.WaitGroup
	for i := range responses {
		group.Go(func() { responses[i], errs[i] = f.host.CreateSandbox(f.ctx(), r) })
	}
	group.Wait()
	again := f.create(r) // also after the create has finished
	for i, a := range responses {
		check(t, errs[i])
		if !proto.Equal(a.GetSandbox(), again) {
			t.Errorf("response %d differs: %v, then %v", i, a.GetSandbox(), again)
		}
	}
	if got := sandboxNamespaces(t, f); len(got) != 1 {
		t.Errorf("%d sandboxes run: %v", len(got), got)
	}
	other := proto.Clone(r).(*hostpb.CreateSandboxRequest)
	other.Envs = map[string]string{"FROM": "elsewhere"}
	if _, err := f.host.CreateSandbox(f.ctx(), other); !errors.Is(fromGRPC(err), fault.AlreadyExists) {
		t.Errorf("other content under the same id: %v", err)
	}
}

// sandboxNamespaces lists the network namespaces of the host's sandboxes.
func sandboxNamespaces(t *testing.T, f *fixture) []string {
	resources, _, err := leftovers.Find(f.cfg.DataDir)
	check(t, err)
	return slices.DeleteFunc(resources, func(s string) bool { return len(s) < 10 || s[:10] != "network na" })
}

func TestAdmissionNeverOversells(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Cubelet.MaxSandboxes = 2
	f.open().withImage()
	const callers = 8
	requests, errs := make([]*hostpb.CreateSandboxRequest, callers), make([]error, callers)
	var group sync.WaitGroup
	for i := range requests {
		requests[i] = request()
		group.Go(func() { _, errs[i] = f.host.CreateSandbox(f.ctx(), requests[i]) })
	}
	group.Wait()
	var admitted []string
	for i, err := range errs {
		switch {
		case err == nil:
			admitted = append(admitted, requests[i].GetSandboxId())
		case !errors.Is(fromGRPC(err), fault.InsufficientCapacity):
			t.Errorf("rejected with %v, want %s", err, fault.InsufficientCapacity.Name)
		}
	}
	if len(admitted) != 2 {
		t.Errorf("%d sandboxes on a host with room for 2", len(admitted))
	}
	// A delete frees capacity immediately.
	f.delete(admitted[0])
	f.create(request())
}

func TestCancelledCreateLeavesNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	for _, after := range []time.Duration{time.Millisecond, 20 * time.Millisecond, 80 * time.Millisecond, 200 * time.Millisecond, 400 * time.Millisecond} {
		ctx, cancel := context.WithTimeout(t.Context(), after)
		r := request()
		// The probe never passes. A create that finished just before the deadline would keep its sandbox.
		r.Probe = tcp(newProbe(4*time.Minute), 1)
		_, err := f.host.CreateSandbox(ctx, r)
		cancel()
		if err == nil || errors.Is(fromGRPC(err), fault.InvalidInput) {
			t.Fatalf("with a deadline of %s: %v", after, err)
		}
		testkit.Eventually(t, "the sandbox is removed", func() bool {
			_, err := f.get(r.GetSandboxId())
			return errors.Is(err, fault.SandboxNotFound)
		})
		f.mustBeEmpty()
	}
}

// If one of two callers waiting for a create cancels, the other still gets the sandbox.
func TestSharedCreateSurvivesOneCancellation(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	r := request()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	left := make(chan error, 1)
	go func() {
		_, err := f.host.CreateSandbox(ctx, r)
		left <- err
	}()
	testkit.Eventually(t, "the create began", func() bool { _, err := f.get(r.GetSandboxId()); return err == nil })
	time.AfterFunc(50*time.Millisecond, cancel) // usually after the second caller has joined; it is served either way
	f.create(r)
	if got := f.exec(r.GetSandboxId(), "probe", "echo", "here"); got.out != "here\n" {
		t.Errorf("%+v", got)
	}
	<-left
}

func TestDeleteWinsOverACreate(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	for _, step := range []string{"journal.json", "runtime", "runtime/pid"} {
		r := request()
		created := make(chan error, 1)
		go func() {
			_, err := f.host.CreateSandbox(f.ctx(), r)
			created <- err
		}()
		testkit.Eventually(t, "the create wrote "+step, func() bool {
			_, err := os.Stat(f.path("sandboxes", r.GetSandboxId(), step))
			return err == nil
		})
		f.delete(r.GetSandboxId())
		if err := fromGRPC(<-created); err != nil && !errors.Is(err, fault.SandboxNotReady) {
			t.Errorf("the create ended with %v", err)
		}
		if _, err := f.get(r.GetSandboxId()); !errors.Is(err, fault.SandboxNotFound) {
			t.Errorf("after the delete: %v", err)
		}
		f.mustBeEmpty()
	}
}

// A create from a corrupt image fails and leaves nothing behind.
func TestCorruptImageRollsBackCreate(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().download()
	check(t, os.Truncate(f.path("images", artifactID+".ext4"), 4096))
	_, err := f.host.CreateSandbox(f.ctx(), request())
	if !errors.Is(fromGRPC(err), fault.RuntimeFailed) {
		t.Errorf("a truncated image: %v", err)
	}
	f.mustBeEmpty()
}

func TestFailedCreateStepRollsBack(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"journal", "parts", "runtime", "init", "confirm"} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			kill, died := f.openChild(fmt.Sprintf("cubelet.create.%s=error", step))
			f.withImage()
			if _, err := f.host.CreateSandbox(f.ctx(), request()); err == nil {
				t.Fatal("the create succeeded despite the failpoint")
			}
			f.mustBeEmpty()
			kill()
			<-died
			f.open() // cleans up after the killed cubelet
		})
	}
}
