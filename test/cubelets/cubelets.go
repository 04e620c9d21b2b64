// Package cubelets is a fleet of fake hosts, for load on masters.
package cubelets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/fakehost"
)

// Options say what the fleet is like.
type Options struct {
	Hosts     int
	Room      host.Resources // of each
	Artifacts []string       // that each holds
	// ArtifactsOf, if set, returns those of the host with a number instead.
	ArtifactsOf func(host int) []string
	// Current makes the hosts keep a mark and offer transfers of saved state, as cubelets since 0.4.0 do.
	Current bool
	Token   config.Secret
	Masters []string      // each host reports to one of them after the other
	Every   time.Duration // between two reports of a host; 0: a second

	// Faults, drawn from Seed.
	Seed uint64
	Lost float64       // share of creates whose answer is lost after they were made
	Slow time.Duration // at most so long does a create take
}

// Fleet is hosts that report until Close.
type Fleet struct {
	Hosts []*Host

	o       Options
	masters atomic.Pointer[[]*roleapi.HostClient]
}

// Host is one of a fleet.
type Host struct {
	*fakehost.Host
	ID host.ID

	master func(turn int) *roleapi.HostClient
}

const kind = "cubebox"

func hostID(i int) host.ID { return host.ID(fmt.Sprintf("host-%03d", i)) }

// Start returns once every host has registered and reported.
func Start(ctx context.Context, o Options) (*Fleet, error) {
	f := &Fleet{o: o}
	f.SetMasters(o.Masters)
	for i := range o.Hosts {
		if err := f.startHost(ctx, i); err != nil {
			f.Close()
			return nil, fmt.Errorf("start %s: %w", hostID(i), err)
		}
	}
	return f, nil
}

func (f *Fleet) startHost(ctx context.Context, i int) error {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	h := &Host{ID: hostID(i), master: func(turn int) *roleapi.HostClient {
		masters := *f.masters.Load()
		return masters[(i+turn)%len(masters)]
	}}
	h.Host = fakehost.New(fakehost.Options{ID: h.ID, Token: f.o.Token, Intercept: f.faultsOf(i)}, f.o.Room)
	h.Volumes = nil
	artifacts := f.o.Artifacts
	if f.o.ArtifactsOf != nil {
		artifacts = f.o.ArtifactsOf(i)
	}
	for _, id := range artifacts {
		h.Artifacts[id] = true
	}
	reporting := fakehost.Reporting{Master: h.master, Every: cmp.Or(f.o.Every, time.Second)}
	if f.o.Current {
		h.Origin.Machine = host.Machine(h.ID + "/boot")
		reporting.Features = roleapi.HostRegisterRequest{
			Restore: &host.Restore{Arch: "amd64"}, TemplateCache: true, Drivers: []string{host.DriverRunsc}, DefaultDriver: host.DriverRunsc,
			DriverCapabilities: map[string]host.DriverCapabilities{host.DriverRunsc: {SavesFiles: true, SavesMemory: true, IdlePause: true}},
		}
	}
	f.Hosts = append(f.Hosts, h)
	return h.Start(l, reporting)
}

// faultsOf delays and loses the responses to the creates of the host with a number.
func (f *Fleet) faultsOf(i int) grpc.UnaryServerInterceptor {
	var mu sync.Mutex
	rng := rand.New(rand.NewPCG(f.o.Seed, uint64(i)))
	return func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		response, err := handle(ctx, request)
		if _, isCreate := request.(*hostpb.CreateSandboxRequest); !isCreate || err != nil {
			return response, err
		}
		mu.Lock()
		delay, lost := time.Duration(rng.Float64()*float64(f.o.Slow)), rng.Float64() < f.o.Lost
		mu.Unlock()
		_ = backoff.Sleep(ctx, delay) // A real host also completes a canceled create.
		if lost {
			return nil, status.Error(codes.Unavailable, "the answer is lost") // A transport says it in this way.
		}
		return response, nil
	}
}

// SetMasters replaces Options.Masters.
func (f *Fleet) SetMasters(urls []string) {
	var masters []*roleapi.HostClient
	for _, url := range urls {
		masters = append(masters, roleapi.NewHostClient(url, f.o.Token.Reveal()))
	}
	f.masters.Store(&masters)
}

// Report sends one heartbeat of each host now.
func (f *Fleet) Report(ctx context.Context) (err error) {
	for _, h := range f.Hosts {
		err = errors.Join(err, h.Report(ctx, h.master(0)))
	}
	return err
}

// Close ends all hosts.
func (f *Fleet) Close() {
	for _, h := range f.Hosts {
		h.Stop()
	}
}

// Live returns the host of each sandbox of the fleet. It is an error if two hosts have the same one.
func (f *Fleet) Live() (at map[string]host.ID, err error) {
	at = map[string]host.ID{}
	for _, h := range f.Hosts {
		h.Lock()
		for id := range h.Sandboxes {
			if other, ok := at[id]; ok {
				err = fmt.Errorf("sandbox %s is on %s and on %s", id, other, h.ID)
			}
			at[id] = h.ID
		}
		h.Unlock()
	}
	return at, err
}
