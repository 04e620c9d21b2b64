package upgrade

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/client"
)

// addFormat4 uses the features that need format 4, and then rotates the encryption key. Its check
// deletes what it added.
func addFormat4(in *installation, r *receiver, name string) func() {
	checks := inOrder(r.addWebhook(in, name), addPauses(in), addIncrementalSnapshots(in), addReaders(in, name))
	in.run("encryption-key", "rotate")
	return inOrder(func() { in.run("verify") }, checks)
}

func (in *installation) info(id string) *client.Sandbox {
	in.t.Helper()
	var resp client.SandboxResponse
	check(in.t, json.Unmarshal([]byte(in.call(http.MethodGet, in.master+"/cube/sandbox/info?tokens=true&sandbox_id="+id, "")), &resp))
	return resp.Sandbox
}

func (in *installation) awaitPause(id string, idle bool) {
	in.t.Helper()
	in.Eventually("the pause of "+id, func() bool {
		s := in.info(id)
		return s.Status == client.SandboxPaused && s.Idle == idle
	})
}

// addPauses pauses a sandbox for each cause. The cause decides what wakes it.
func addPauses(in *installation) func() {
	create := func(flags ...string) string {
		id := in.run(append([]string{"sandbox", "create", "box", "--timeout", "1h", "--on-timeout", "pause"}, flags...)...)
		in.shell(id, "echo "+id+" >/dev/shm/note")
		return id
	}
	idle, requested, timedOut := create("--idle-pause", "200ms"), create("--idle-pause", "200ms"), create("--auto-resume")
	in.awaitPause(requested, true)
	in.run("sandbox", "pause", requested)
	in.call(http.MethodPost, in.master+"/cube/sandbox/timeout", `{"timeout": 0, "sandbox_id": "`+timedOut+`"}`)
	in.awaitPause(timedOut, false)
	in.awaitPause(idle, true)

	return func() {
		in.awaitPause(idle, true)
		in.awaitPause(timedOut, false)
		if _, err := in.try("sandbox", "exec", requested, "--", "sleep", "0"); err == nil {
			in.t.Error("a command ended a requested pause")
		}
		in.run("sandbox", "resume", requested)
		if status := in.guestStatus(timedOut, in.info(timedOut).AccessToken); status != http.StatusOK {
			in.t.Errorf("traffic after a timeout: status %d", status)
		}
		for _, id := range []string{idle, requested, timedOut} {
			in.want("the memory", in.shell(id, "cat /dev/shm/note"), id)
		}
		in.awaitPause(idle, true)
		in.run("sandbox", "delete", idle, requested, timedOut)
	}
}

// addIncrementalSnapshots adds a resized sandbox with two snapshots that share packs.
func addIncrementalSnapshots(in *installation) func() {
	id := in.run("sandbox", "create", "box", "--timeout", "1h", "--allow-out", "db.example.com:5432")
	in.checkGuest(id, true)
	in.run("sandbox", "resize", id, "--memory", "160Mi")
	snapshot := func(script string, flags ...string) (n client.Snapshot) {
		in.shell(id, script)
		check(in.t, json.Unmarshal([]byte(in.run(append([]string{"sandbox", "snapshot", id, "-o", "json"}, flags...)...)), &n))
		return n
	}
	base := snapshot("busybox head -c 8000000 /dev/urandom >/root/data; busybox md5sum /root/data >/root/sum")
	next := snapshot("echo second >/dev/shm/note", "--durable")
	if next.SizeBytes >= 8e6 {
		in.t.Errorf("the second snapshot is not incremental: %d bytes", next.SizeBytes)
	}
	in.shell(id, "echo later >/root/data")

	return func() {
		in.run("snapshot", "delete", base.SnapshotID)
		in.run("sandbox", "rollback", id, next.SnapshotID)
		for _, one := range []string{in.run("sandbox", "create", next.SnapshotID), id} {
			in.want("the restored state", in.shell(one, "busybox md5sum -c /root/sum && cat /dev/shm/note"), "second")
			if s := in.info(one); s.MemBytes != 160<<20 || s.Timeout != 3600 || len(s.Network.AllowOut) != 1 {
				in.t.Errorf("the settings were lost: %+v", s)
			}
			in.run("sandbox", "delete", one)
		}
		in.run("snapshot", "delete", next.SnapshotID)
	}
}

// addReaders adds a running and a paused reader of a volume's earlier version.
func addReaders(in *installation, name string) func() {
	mount := name + ":/data"
	write := func(text string) {
		id := in.run("sandbox", "create", "box", "--volume", mount)
		in.shell(id, "echo "+text+" >/data/note")
		in.run("sandbox", "delete", id)
	}
	in.run("volume", "create", name, "--size", "16Mi")
	write("first")
	readers := strings.Fields(in.run("sandbox", "create", "box", "--volume", mount+":ro", "--count", "2"))
	in.run("sandbox", "pause", readers[1])
	write("second")
	in.run("volume", "persist", name)

	return func() {
		if _, err := in.try("volume", "delete", name); err == nil {
			in.t.Error("a volume with readers was deleted")
		}
		in.run("sandbox", "resume", readers[1])
		for id, text := range map[string]string{readers[0]: "first", readers[1]: "first", in.run("sandbox", "create", "box", "--volume", mount+":ro"): "second"} {
			in.want("the read-only volume", in.shell(id, "(echo written >/data/note); cat /data/note"), text)
			in.run("sandbox", "delete", id)
		}
		in.run("volume", "delete", name)
	}
}
