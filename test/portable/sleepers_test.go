package portable

import (
	"context"
	"fmt"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

// The disks of the sandboxes add up to eighty times that of their host. It has room for twice as many as run at once,
// because the master counts a paused one until the next report, and evicts for a create that seems not to fit.
func TestManySleepersOnOneHost(t *testing.T) {
	tier.Long(t)
	const count, evictions = 500, 50
	c := rig.New(t, rig.Options{Hosts: 1, Disk: "64G"})
	ids := make([]string, count)
	isIdle := func(i int) bool { return i%5 == 0 }
	each := func(what string, do func(ctx context.Context, i int) error) {
		began := time.Now()
		all, ctx := errgroup.WithContext(t.Context())
		all.SetLimit(2)
		for i := range count {
			all.Go(func() error {
				if err := ctx.Err(); err != nil {
					return err
				}
				if err := do(ctx, i); err != nil {
					return fmt.Errorf("%s, sandbox %d: %w", what, i, err)
				}
				return nil
			})
		}
		c.Check(all.Wait())
		t.Logf("%s took %.0f s", what, time.Since(began).Seconds())
	}
	sleep := func(ctx context.Context, i int) error {
		for isIdle(i) {
			if s, err := c.API.GetSandbox(ctx, ids[i]); err != nil || s.Status == client.SandboxPaused {
				return err
			}
			time.Sleep(100 * time.Millisecond)
		}
		_, err := c.API.PauseSandbox(ctx, client.PauseRequest{SandboxID: ids[i]})
		return err
	}
	// asleep returns how many sleep on the host, how many were evicted, and what the former have saved.
	asleep := func() (local, evicted int, saved int64) {
		list, err := c.API.ListSandboxes(t.Context(), client.SandboxQuery{States: []string{client.SandboxPaused}})
		c.Check(err)
		for _, s := range list {
			if s.Evicted {
				evicted++
			} else if s.HostID == c.Hosts[0].ID && s.DiskBytes == 10<<30 {
				local, saved = local+1, saved+s.SavedBytes
			}
		}
		return local, evicted, saved
	}
	allOnHost := func() {
		c.Eventually("all to sleep on the host", func() error {
			h, err := c.API.GetHost(t.Context(), c.Hosts[0].ID)
			if err != nil {
				return err
			}
			if local, _, saved := asleep(); local != count || h.Allocated.DiskBytes > saved {
				return fmt.Errorf("%d do; they have saved %d MiB, and reserve %d", local, saved>>20, h.Allocated.DiskBytes>>20)
			}
			t.Logf("%d sandboxes reserve %d MiB", count, h.Allocated.DiskBytes>>20)
			return nil
		})
	}

	each("creating", func(ctx context.Context, i int) error {
		r := client.SandboxCreateRequest{TemplateID: rig.Template, Containers: small, WritableLayerSize: "10Gi", Wait: 120}
		if isIdle(i) {
			r.IdlePauseMS = 100
		}
		created, err := c.API.CreateSandbox(ctx, r)
		if err != nil {
			return err
		}
		ids[i] = created.SandboxID
		if _, err := c.Shell(ctx, ids[i], fmt.Sprintf("echo file %d >/root/file; echo memory %[1]d >/dev/shm/file", i)); err != nil {
			return err
		}
		return sleep(ctx, i)
	})
	allOnHost()

	c.Hosts[0].Cubelet.Start()
	c.Hosts[0].Await("healthy")
	c.Hosts[0].LimitDisk(new(int64(1)))
	c.Eventually("some evictions", func() error {
		if _, evicted, _ := asleep(); evicted < evictions {
			return fmt.Errorf("there were %d", evicted)
		}
		return nil
	})
	c.Hosts[0].LimitDisk(nil)

	each("waking", func(ctx context.Context, i int) error {
		if !isIdle(i) {
			if _, err := c.API.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: ids[i]}); err != nil {
				return err
			}
		}
		if got, err := c.Shell(ctx, ids[i], "cat /root/file /dev/shm/file"); got != fmt.Sprintf("file %d\nmemory %[1]d", i) {
			return fmt.Errorf("it has %q: %w", got, err)
		}
		return sleep(ctx, i)
	})
	allOnHost()
}
