package upgrade

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/tier"
)

const refusal = "older_version_running"

// TestMixedClusterIsRefused tries to replace the roles of 0.3.0 one at a time, in both orders. Every mix must
// be refused, and the sandboxes must be whole once all roles are upgraded.
func TestMixedClusterIsRefused(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	in := newInstallation(t, cluster.Options{Release: third})
	in.roles = []string{"master", "templatecenter", "cloud", "proxy", "cubelet"}
	in.start()
	s := populate(in, busybox(t))
	in.InstallCurrent()

	s.refuseNewRoles(in)
	refuseLateOldMaster(in)
	refuseOldControlRoles(in)
	s.refuseOldHost(in)

	in.stop()
	in.start()
	in.checkAdopted()
	in.run("upgrade", "finalize")
	if status := in.guestStatus(s.secure, s.token); status != http.StatusOK {
		t.Errorf("a request through the upgraded proxy: status %d", status)
	}
	s.useOldClient(in)
	s.use(in)
}

// TestMixedClusterOfAnUnfinishedUpgrade has a cloud role of 0.3.0 that kept running while 0.5.0 migrated the database.
func TestMixedClusterOfAnUnfinishedUpgrade(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	in := newInstallation(t, cluster.Options{Release: third})
	in.WaitStarted(in.Spawn("cloud", "cloud"))
	in.InstallRelease("0.5.0")
	in.WaitStarted(in.Spawn("master", "master"))
	in.Eventually("0.5.0 to notice the old role", func() bool { return strings.Contains(in.doctor(), third+" on master or cloud") })
	in.Stop("master")

	in.InstallCurrent()
	in.wantRefusal("master", "a master or a cloud role")
	in.Stop("cloud")
	in.WaitStarted(in.Spawn("master", "master"))
	in.run("upgrade", "finalize")
	in.checkFinalized(true)
	in.Stop("master")
}

// refuseNewRoles tries today's roles beside the old master. The old roles must be able to start again
// afterwards, which also proves that the database was not migrated.
func (s *stored) refuseNewRoles(in *installation) {
	for role, culprit := range map[string]string{"cubelet": "the master at", "proxy": "the master at", "cloud": "a master or a cloud role"} {
		in.Stop(role)
		in.wantRefusal(role, culprit, "PADDOCK_ON_STOP=kill")
		in.WaitStarted(in.spawnOld(role))
	}
	in.wantRefusal("controller", "the master at")
	in.wantRefusal("e2b", "the master at")
	in.Eventually("the old cubelet to serve again", func() bool {
		_, err := in.try("sandbox", "exec", s.running, "--", "sleep", "0")
		return err == nil
	})
	s.checkIntact(in, s.running)
}

// refuseLateOldMaster starts today's proxy and a second cubelet while the master is down, and then the old
// master. The proxy must exit. The cubelet must keep running, but must not register.
func refuseLateOldMaster(in *installation) {
	in.Stop("master")
	in.Stop("proxy")
	proxy := in.Spawn("proxy", "proxy")
	in.WaitStarted(proxy)
	token, err := os.ReadFile(in.path("data", "secrets", "host-token"))
	check(in.t, err)
	late := in.Spawn("late", "cubelet", append(in.HostEnv(),
		"PADDOCK_DATA_DIR="+in.path("late"), "PADDOCK_NODE_ID=late-host", "PADDOCK_HOST_TOKEN="+strings.TrimSpace(string(token)), "PADDOCK_ON_STOP=kill")...)
	in.WaitStarted(late)

	in.WaitStarted(in.spawnOld("master"))
	in.wantRefused(proxy, "the master at")
	in.Eventually("the refusal in the log of the late cubelet", func() bool { return strings.Contains(late.Output(), refusal) })
	if hosts := in.run("host", "list"); !late.Running() || strings.Contains(hosts, "late-host") {
		in.t.Errorf("the late cubelet runs: %t; the old master has these hosts:\n%s", late.Running(), hosts)
	}
	in.Stop("late")
	in.WaitStarted(in.spawnOld("proxy"))
}

// refuseOldControlRoles stops the old roles that use the database one by one. Today's master must not start
// before the last one has stopped.
func refuseOldControlRoles(in *installation) {
	in.Stop("master")
	in.wantRefusal("master", "a master or a cloud role")
	in.Stop("cloud")
	in.wantRefusal("master", "the template center at")
	in.Stop("templatecenter")
	for _, role := range []string{"master", "templatecenter", "cloud"} {
		in.WaitStarted(in.Spawn(role, role))
	}
}

// refuseOldHost checks today's master beside the old cubelet, which still runs.
func (s *stored) refuseOldHost(in *installation) {
	host := field(in.t, in.run("host", "list", "-o", "json"), "node_id")
	awaitLog := func(role, culprit string) {
		in.t.Helper()
		in.Eventually("the refusal in the log of the "+role, func() bool {
			log := in.Process(role).Output()
			return strings.Contains(log, refusal) && strings.Contains(log, culprit)
		})
	}
	awaitLog("master", "the cubelet of host "+host)
	in.Stop("cubelet") // It logs only the first failure of an outage, which was the master's stop.
	in.spawnOld("cubelet")
	awaitLog("cubelet", "the cubelet of host "+host)

	in.want("the host", in.run("host", "info", host), "too old for this master")
	in.want("the doctor's report", in.doctor(), third+" on cubelet "+host)
	if _, err := in.try("upgrade", "finalize"); err == nil || !strings.Contains(err.Error(), "cubelet "+host+" runs "+third) {
		in.t.Errorf("finalizing beside the old cubelet: %v", err)
	}
	if _, err := in.try("sandbox", "exec", s.running, "--", "sleep", "0"); err == nil || !strings.Contains(err.Error(), "too old for this master") {
		in.t.Errorf("a command on the old host: %v", err)
	}
	if id, err := in.try("sandbox", "create", "box"); err == nil {
		in.t.Errorf("sandbox %s was created on the old host", id)
	}
}

// useOldClient runs the CLI of 0.3.0 against today's roles.
func (s *stored) useOldClient(in *installation) {
	old := *in
	old.Cluster = in.For(in.t)
	old.Bin = in.ReleaseDir(third)
	s.checkIntact(&old, s.running)
	id := old.run("sandbox", "create", "box")
	old.shell(id, "echo kept >/dev/shm/note")
	old.run("sandbox", "pause", id)
	old.run("sandbox", "resume", id)
	in.want("the old client's sandbox", old.shell(id, "cat /dev/shm/note"), "kept")
	old.run("sandbox", "delete", id)
}

// spawnOld starts a role of 0.3.0, whichever programs are installed.
func (in *installation) spawnOld(role string) *cluster.Process {
	in.t.Helper()
	return in.SpawnWith(func(cmd *exec.Cmd) error {
		cmd.Path = filepath.Join(in.ReleaseDir(third), "paddock")
		return cmd.Start()
	}, role, role)
}

// wantRefusal starts one of today's roles, which must refuse to run because of the culprit.
func (in *installation) wantRefusal(role, culprit string, env ...string) {
	in.t.Helper()
	in.wantRefused(in.Spawn("refused", role, env...), culprit)
}

func (in *installation) wantRefused(p *cluster.Process, culprit string) {
	in.t.Helper()
	in.Eventually("the "+p.Role+" to exit", func() bool { return !p.Running() })
	for _, part := range []string{refusal, culprit, "Upgrade with a stop"} {
		in.want("the output of the "+p.Role, p.Output(), part)
	}
	if p.State() == "exit status 0" {
		in.t.Errorf("the refused %s exited without an error", p.Role)
	}
}
