package systemd

import "testing"

// microVMs uses the KVM of the emulated CPU, with the permissions that Debian gives /dev/kvm.
func (m *vm) microVMs(t *testing.T) {
	m.follow(t, "Install")
	m.follow(t, "Add microVMs")
	m.run(t, `paddock tpl create-from-image --image "$IMAGE" --alias first`)
	w := m.newWitness(t, "paddock", "--driver microvm --cpu 1 --memory 128Mi")
	m.expect(t, "find /proc/[0-9]*/fd -lname '*kvm-vcpu*' -printf '%l\\n' 2>/dev/null || true", "kvm-vcpu")

	m.run(t, "systemctl restart paddock")
	m.expectIntact(t, w)
	m.reboot(t)
	m.expect(t, "systemctl show paddock -p NRestarts -p ActiveState", "NRestarts=0", "ActiveState=active") // KVM was ready
	m.resume(t, w)

	m.run(t, purge+"; dpkg --purge paddock-microvm; [ ! -e /usr/lib/paddock/qemu ]; [ ! -e /usr/lib/paddock/microvm ]")
}
