package dist

import "testing"

const unpackMicroVM = `tar -xf "$PADDOCK_DIST"/paddock-microvm-*-linux-amd64.tar.gz -C ..`

func TestEveryFormatHoldsTheKernelAndQEMU(t *testing.T) {
	dir, version := unpack(t, "amd64")
	shell(t, dir, unpackMicroVM+`
		set -x
		dpkg-deb --extract "$PADDOCK_DIST"/paddock-microvm_*_amd64.deb ../deb
		mkdir ../oci && tar -xf "$PADDOCK_DIST"/*-image-amd64.tar -C ../oci
		umoci raw unpack --image "../oci:$V" ../image
		for part in microvm qemu; do
			for root in ../deb ../image; do
				diff -r bin/$part $root/usr/lib/paddock/$part
				[ -z "$(find bin/$part $root/usr/lib/paddock/$part ! -perm -444 -o -perm /022)" ]
			done
			grep -qaF /usr/libexec/paddock/$part/ "$PADDOCK_DIST"/paddock-microvm-*.x86_64.rpm
			grep -q GPL bin/$part/copyright
			test -s bin/$part/common-licenses/GPL-2
		done
		grep -q /package/linux/ bin/microvm/SOURCE
		grep -q /package/qemu/ bin/qemu/SOURCE
		ls bin/microvm/{vmlinuz,version,modules/*,on-demand/*} >/dev/null
		test ! -e bin/microvm/lib
		../deb/usr/lib/paddock/qemu/qemu-system-x86_64 --version
		chroot --userspec=65532:65532 ../image /bin/sh -ec 'setpriv --version; /sbin/mke2fs -V
			/usr/lib/paddock/qemu/qemu-system-x86_64 --version | grep -E "version [1-9][0-9]\."'`, "V="+version)
}

func TestMicroVMFromTheTarballs(t *testing.T) {
	image, s := busybox(t), newSystem(t)
	s.run(unpackMicroVM)
	s.start("up", "PADDOCK_DRIVERS=runsc,microvm", "PADDOCK_MICROVM_ACCEL=tcg", "PADDOCK_START_TIMEOUT=4m", "PADDOCK_CREATE_TIMEOUT=5m")
	s.await(hostIsHealthy)
	// An older QEMU, which PATH may have, cannot pause.
	got := s.run(`bin/paddock tpl create-from-image --image "$IMAGE" --alias first >&2
		id=$(bin/paddock sandbox create first --driver microvm --memory 512Mi)
		bin/paddock sandbox pause "$id" >&2
		bin/paddock sandbox resume "$id" >&2
		bin/paddock sandbox exec "$id" -- uname -r`, "IMAGE="+image)
	if want := s.run("cat bin/microvm/version"); got != want {
		t.Errorf("the sandbox runs kernel %q, not the package's %q", got, want)
	}
}
