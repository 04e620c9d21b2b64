package systemd

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestOneMachine(t *testing.T) { play(t, story{"Guide", (*vm).oneMachine}) }

func TestMicroVMs(t *testing.T) { play(t, story{"Guide", (*vm).microVMs}) }

func TestFailuresAndUpgrade(t *testing.T) {
	play(t, story{"Failures", (*vm).failures}, story{"UpgradeFromRelease", (*vm).upgradeFromRelease})
}

func TestCluster(t *testing.T) {
	play(t, story{"FirstMachine", (*vm).firstMachine}, story{"SecondMachine", (*vm).secondMachine}, story{"ControlFromCloudInit", (*vm).controlFromCloudInit})
}

type story struct {
	name string
	run  func(*vm, *testing.T)
}

// play runs stories on one machine, which has no units and no data before and after each.
func play(t *testing.T, stories ...story) {
	m := boot(t)
	for _, story := range stories {
		t.Run(story.name, func(t *testing.T) {
			t.Cleanup(func() { // after a failure, for the next story
				_, _ = m.try("paddock uninstall --purge --force")
			})
			story.run(m, t)
			m.expectNothingRunning(t)
			m.run(t, "[ ! -e /etc/paddock ]; [ ! -e /var/lib/paddock ]")
			if got := m.run(t, "cat /etc/resolv.conf /etc/hosts") + "\n"; got != guestFiles["etc/resolv.conf"]+guestFiles["etc/hosts"] {
				t.Errorf("the DNS settings have changed:\n%s", got)
			}
		})
	}
}

// Unpacking is slow under emulation, so a story may leave the package for the next.
const (
	installPackage = "[ -e /usr/bin/paddock ] || dpkg --install paddock_*_amd64.deb"
	purge          = "paddock uninstall --purge"
)

// witness is a sandbox with a file and a process that nothing may lose.
type witness struct{ id, pid string }

// newWitness creates a sandbox with the given program.
func (m *vm) newWitness(t *testing.T, paddock, flags string) witness {
	t.Helper()
	id := m.run(t, paddock+" sandbox create first "+flags+" 2>/dev/null")
	return witness{id, m.run(t, paddock+" sandbox exec --timeout 10m "+id+` -- sh -c 'echo kept >/root/file; setsid sleep 99999 </dev/null >/dev/null 2>&1 & echo $!'`)}
}

func (m *vm) expectIntact(t *testing.T, w witness) {
	t.Helper()
	m.expect(t, "paddock sandbox exec --timeout 10m "+w.id+" -- cat /root/file /proc/"+w.pid+"/comm", "kept\nsleep")
}

// resume waits until the master knows that the host has paused w, and continues it.
func (m *vm) resume(t *testing.T, w witness) {
	t.Helper()
	m.eventually(t, "[[ $(paddock sandbox info "+w.id+") != *RUNNING* ]]")
	m.run(t, "paddock sandbox resume "+w.id)
	m.expectIntact(t, w)
}

func (m *vm) expectNothingRunning(t *testing.T) {
	t.Helper()
	left := m.run(t, `set +e
		pgrep --list-full ^paddock; pgrep --list-full '^(runsc|exe)'
		systemctl list-units --all --no-legend 'paddock*'
		find /etc/systemd/system /run /sys/fs/cgroup -name 'paddock*' ! -path '/run/systemd/*' ! -name paddock-install 2>/dev/null
		for _ in $(seq 100); do losetup --list | grep -q . || break; sleep 0.1; done # released after the unmount
		grep paddock /proc/mounts; losetup --list; nft list tables | grep paddock
		ip netns list; ip -oneline link | grep -v ': lo:\|: eth0'; true`)
	if left != "" {
		t.Errorf("left behind:\n%s", left)
	}
}

func (m *vm) oneMachine(t *testing.T) {
	began := time.Now()
	report := m.follow(t, "Install")
	installed := time.Since(began)
	contains(t, "the first sandbox", m.follow(t, "First sandbox"), "Linux")
	t.Logf("from the package: %s to a healthy host, %s to the first command in a sandbox", installed.Round(time.Second), time.Since(began).Round(time.Second))

	m.expect(t, "systemctl show paddock.service -p Type -p After -p UnitFileState", "Type=notify", "nftables.service", "UnitFileState=enabled")
	m.expect(t, "systemctl show paddock-sandboxes.service -p Delegate", "Delegate=yes")
	m.expect(t, "stat -c %a /etc/paddock/paddock.yaml", "600")
	if key := m.run(t, "cat /var/lib/paddock/secrets/api-key"); strings.Contains(report+m.run(t, "journalctl --no-pager"), key) {
		t.Error("the API key is in the journal or in the installer's output")
	}

	w := m.newWitness(t, "paddock", "--memory 128Mi")
	step := func(name string, do func(t *testing.T)) {
		if !t.Run(name, do) {
			t.FailNow()
		}
	}
	t.Run("MemoryLimit", func(t *testing.T) {
		limit, err := strconv.Atoi(m.run(t, "cat /sys/fs/cgroup/system.slice/paddock-sandboxes.service/paddock-*/"+w.id+"/memory.max"))
		if err != nil || limit < 128<<20 || limit > 256<<20 {
			t.Errorf("memory.max is %d (%v)", limit, err)
		}
		// One large read, because system calls are slow under emulation.
		m.fails(t, "paddock sandbox exec --timeout 10m "+w.id+" -- dd if=/dev/zero of=/dev/null bs=300M count=1", "memory limit")
		m.expectIntact(t, w)
	})
	step("Reboot", func(t *testing.T) {
		m.reboot(t)
		m.resume(t, w)
	})
	t.Run("FirewallReload", func(t *testing.T) {
		// The test's shell listens on every address of the sandbox's host.
		reach := "paddock sandbox exec --timeout 10m " + w.id + " -- sh -c 'echo echo reached | nc -w 5 " + vmIP + " 2222; echo done'"
		m.expect(t, "echo echo reached | busybox nc -w 60 "+vmIP+" 2222 | grep reached", "reached")
		if out := m.run(t, "systemctl restart nftables; "+reach); strings.Contains(out, "reached") || !strings.Contains(out, "done") {
			t.Errorf("the sandbox reached its host, or did not try:\n%s", out)
		}
		m.eventually(t, "[[ $(nft list tables) = *paddock* && $(paddock host list) = *healthy* ]]")
	})
	step("RestartAndUpgrade", func(t *testing.T) {
		m.run(t, "systemctl daemon-reload; systemctl restart paddock; echo '# mine' >>/etc/paddock/paddock.yaml")
		m.expectIntact(t, w)
		m.follow(t, "Change settings")
		const mainPID = "systemctl show paddock -p MainPID"
		before := m.run(t, mainPID)
		if m.follow(t, "Upgrade"); m.run(t, mainPID) == before {
			t.Error("the upgrade did not restart the roles")
		}
		m.expect(t, "cat /etc/paddock/paddock.yaml", "# mine", "max_sandboxes: 100")
		m.expectIntact(t, w)
	})
	step("RebootWhileStopped", func(t *testing.T) {
		m.run(t, "systemctl stop paddock")
		m.reboot(t)
		m.resume(t, w)
	})
	step("IdleMemory", func(t *testing.T) {
		m.run(t, "systemctl restart paddock")
		m.expectSmall(t, "paddock")
		m.follow(t, "One unit per role")
		m.expectIntact(t, w)
		for _, role := range []string{"master", "templatecenter", "cubelet", "proxy", "e2b", "cloud", "controller"} {
			m.expectSmall(t, "paddock-"+role)
		}
	})
	step("UninstallKeepsData", func(t *testing.T) {
		m.follow(t, "Uninstall")
		m.expectNothingRunning(t)
		m.follow(t, "Install")
		m.resume(t, w)
	})
	m.follow(t, "Delete everything")
	m.run(t, "[ ! -e /usr/lib/paddock ]")
}

func (m *vm) expectSmall(t *testing.T, unit string) {
	t.Helper()
	kib, err := strconv.Atoi(m.run(t, "ps --no-headers -o rss --pid $(systemctl show --value -p MainPID "+unit+")"))
	must(t, err)
	megabytes := kib << 10 / 1e6
	t.Logf("idle memory (resident) of %s: %d MB", unit, megabytes)
	if megabytes >= 100 {
		t.Errorf("%s needs 100 MB or more", unit)
	}
}

func (m *vm) failures(t *testing.T) {
	m.run(t, installPackage)
	m.fails(t, "paddock install --set cubelet.subnet=192.0.2.0/24 --set proxy.listen=127.0.0.1:5000", "cubelet.subnet", "proxy.listen", "nothing was changed")
	m.run(t, "[ ! -e /etc/paddock ]; [ ! -e /var/lib/paddock ]")

	m.run(t, "mkdir -p /srv/broken/secrets; head -c 8192 /dev/urandom >/srv/broken/paddock.db")
	m.fails(t, "paddock install --skip-checks --data-dir /srv/broken", "journal: ", "not a database", "units were removed")
	m.expectNothingRunning(t)
	m.run(t, "[ ! -e /etc/paddock/paddock.yaml ]; rm -r /srv/broken")

	m.run(t, "paddock install --skip-checks --data-dir '/srv/my data'")
	m.fails(t, "paddock install --skip-checks --set proxy.listen=127.0.0.1:5000", "journal: ", "proxy.listen", "previous settings were restored")
	m.expect(t, "paddock host list", "healthy")
	m.run(t, purge)
	m.run(t, "[ ! -e '/srv/my data' ]")
}

// upgradeFromRelease takes over from the last release, which had no installer.
func (m *vm) upgradeFromRelease(t *testing.T) {
	const old = "released/paddock"
	m.run(t, "systemd-run --unit=old --collect --property=KillMode=process --setenv=PADDOCK_ON_STOP=keep /root/"+old+" up")
	m.eventually(t, "[[ $("+old+" host list) = *healthy* ]]")
	m.run(t, old+` tpl create-from-image --image "$IMAGE" --alias first`)
	paused, running := m.newWitness(t, old, ""), m.newWitness(t, old, "")
	m.run(t, old+" sandbox pause "+paused.id+"; "+installPackage)
	m.fails(t, "paddock install", "outside these units")

	m.run(t, "systemctl stop old; paddock install")
	m.expectIntact(t, running)
	m.resume(t, paused)
	m.expectIntact(t, m.newWitness(t, "paddock", ""))
	m.run(t, purge)
}
