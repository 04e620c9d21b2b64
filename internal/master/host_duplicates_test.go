package master_test

import (
	"context"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/fakehost"
	"github.com/paddock-dev/paddock/test/testkit"
)

// withMachine starts a master with a template and one host. An empty machine is that of a 0.3.0 cubelet.
func withMachine(t *testing.T, dsn string, machine host.Machine, change ...func(*running)) (*rig, *fakeHost) {
	r := newRig(t, dsn, patientCreates)
	r.start(change...)
	h := r.hostWith(0, func(h *fakeHost) {
		h.Origin.Machine, h.drivers, h.volumeDrivers, h.Volumes = machine, []string{"runsc"}, []string{"runsc"}, map[string]*fakehost.Volume{}
	})
	r.template(alias("box"))
	return r, h
}

// claimID registers another cubelet under the ID of h.
func (h *fakeHost) claimID(machine host.Machine, ip string) error {
	q := roleapi.HostRegisterRequest{NodeID: string(h.id), HostIP: ip, GRPCPort: h.port, InstanceType: "cubebox"}
	q.Machine = machine
	return h.tell.Register(h.t.Context(), q)
}

func startedLongAgo(p *running) { p.StartedLongAgo() }

func TestADuplicateHostIDIsRefused(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		real, duplicate host.Machine
		ip              string
	}{
		"another machine":                {"a/1", "b/2", "127.0.0.2"},
		"a cloned disk with the address": {"a/1", "a/2", "127.0.0.1"},
		"an older duplicate":             {"a/1", "", "127.0.0.2"},
		"an older host":                  {"", "b/2", "127.0.0.2"},
		"both older":                     {"", "", "127.0.0.2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, h := withMachine(t, sqlite(t), c.real)
			id, ctx := r.live(), t.Context()
			testkit.Eventually(t, "the duplicate is confirmed", func() (confirmed bool) {
				refused(t, h.claimID(c.duplicate, c.ip), fault.HostIDTaken)
				r.view(func(ctx context.Context, tx *store.Tx) error {
					f, err := hostRow(ctx, tx, h.id)
					confirmed = len(f.Settings.Duplicates) == 1 && f.Settings.Duplicates[0].Confirmed
					return err
				})
				return confirmed
			})
			if c.real != c.duplicate {
				refused(t, h.tell.Report(ctx, h.id, roleapi.HostStatusRequest{HostOrigin: roleapi.HostOrigin{Machine: c.duplicate}}), fault.HostUnknown)
			}
			if shown := r.hostNow(h); shown.Health != "healthy" || shown.HostIP != "127.0.0.1" || len(shown.Warnings) != 1 {
				t.Errorf("the host: %+v", shown)
			}

			// It keeps retrying while the master restarts and the host reboots.
			r.silence(h)
			h.away()
			r.crash()
			r.start(startedLongAgo)
			refused(t, h.claimID(c.duplicate, c.ip), fault.HostIDTaken)
			if c.real != "" {
				h.set(func(h *fakeHost) { h.Origin.Machine = "a/3" })
			}
			h.back()
			must(t, h.register(ctx))
			refused(t, h.claimID(c.duplicate, c.ip), fault.HostIDTaken)
			r.stands(id, "RUNNING")

			r.silence(h)
			h.away()
			must(t, r.api.ReadmitHost(ctx, string(h.id)))
			must(t, h.claimID(c.duplicate, c.ip))
		})
	}
}

func TestAHostMayChangeItsAddressOrMachine(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, h := withMachine(t, dsn, "a/1")
		r.live()
		h.hush()
		must(t, h.claimID("a/1", "127.0.0.2"))
		refused(t, h.claimID("restored/2", "127.0.0.3"), fault.HostIDTaken) // the host may only be restarting
		r.silence(h)
		r.crash()
		r.start()
		refused(t, h.claimID("restored/2", "127.0.0.3"), fault.HostIDTaken) // it could not report
		r.crash()
		r.start(startedLongAgo)
		must(t, h.claimID("restored/2", "127.0.0.3"))
		if shown := r.hostNow(h); len(shown.Warnings) > 0 {
			t.Errorf("warnings: %q", shown.Warnings)
		}
	})
}
