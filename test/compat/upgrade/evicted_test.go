package upgrade

import (
	"os"
	"strings"

	"github.com/paddock-dev/paddock/client"
)

// addEvicted adds two sandboxes whose only copy is in the object store. One was paused by a request and has
// a volume. The other was paused because it was idle, so a command must wake it.
func addEvicted(in *installation) func() {
	in.run("volume", "create", "evicted", "--size", "16Mi")
	requested := in.run("sandbox", "create", "box", "--name", "evicted", "--timeout", "1h", "--volume", "evicted:/data")
	idle := in.run("sandbox", "create", "box", "--timeout", "1h", "--idle-pause", "200ms")
	in.shell(requested, "echo memory >/dev/shm/note; echo file >/root/note; echo volume >/data/note")
	in.shell(idle, "echo idle >/dev/shm/note")
	in.run("sandbox", "pause", requested)
	in.awaitPause(idle, true)

	in.limitDisk(new(int64(1)))
	for _, id := range []string{requested, idle} {
		in.Eventually("the eviction of "+id, func() bool {
			return in.info(id).Evicted && countFiles(in.t, in.path("data", "cubelet"), id) == 0
		})
	}
	in.limitDisk(nil)
	// The scheduler learns of the room a moment later, so this create waits until it has.
	in.run("sandbox", "delete", in.run("sandbox", "create", "box", "--wait", "2m"))

	return func() {
		for _, id := range []string{requested, idle} {
			if s := in.info(id); !s.Evicted || s.Status != client.SandboxPaused || s.HostID != "" {
				in.t.Errorf("sandbox %s is no longer evicted: %+v", id, s)
			}
		}
		in.want("the idle sandbox", in.shell(idle, "cat /dev/shm/note"), "idle")
		in.run("sandbox", "resume", "evicted")
		in.want("the resumed sandbox", in.shell(requested, "cat /dev/shm/note /root/note /data/note"), "memory\nfile\nvolume")
		in.run("sandbox", "delete", requested, idle)
	}
}

// limitDisk sets the disk quota of the only host, or removes it if bytes is nil. It waits until the host applies that.
func (in *installation) limitDisk(bytes *int64) {
	in.t.Helper()
	key, err := os.ReadFile(in.path("data", "secrets", "api-key"))
	check(in.t, err)
	ctx := in.t.Context()
	api := client.New("http://"+in.master, strings.TrimSpace(string(key)))
	hosts, err := api.ListHosts(ctx)
	check(in.t, err)
	id := hosts[0].NodeID
	host, err := api.GetHost(ctx, id)
	check(in.t, err)
	request := client.HostQuotaRequest{DiskBytes: bytes}
	if host.Quota != nil {
		request.ExpectedRevision = host.Quota.Desired.Revision
	}
	_, err = api.SetHostQuota(ctx, id, request)
	check(in.t, err)
	in.Eventually("the host to apply its quota", func() bool {
		host, err := api.GetHost(ctx, id)
		return err == nil && (host.Quota == nil || !host.Quota.Drift)
	})
}
