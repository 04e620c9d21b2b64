package dist

import (
	"context"
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/service"
)

// The machine's root is the image, whose programs must be those of the tarball. It has no network device.
func TestArm64RunsASandbox(t *testing.T) {
	needArm64(t)
	programs, version := unpack(t, "arm64")
	dir, kernel := t.TempDir(), service.Downloaded(t, "arm64-kernel.sh")
	shell(t, ".", `mkdir "$DIR/oci" && tar -xf "$PADDOCK_DIST"/*-image-arm64.tar -C "$DIR/oci"
		umoci raw unpack --image "$DIR/oci:$V" "$DIR/root"
		install -m 755 testdata/arm64-init.sh "$DIR/root/init"
		cd "$DIR"
		diff -r "$PROGRAMS/bin" root/usr/lib/paddock
		cp -a "$KERNEL"/root/* root/
		# Emulation is too slow to convert all of the packaged base, so the machine imports its Python and shell tools.
		mkdir base
		tar -xf "$(ls -S root/usr/share/paddock/base/blobs/sha256/* | head -n 1)" -C base
		rm -r base/usr/{share,include} base/usr/lib/{file,git-core,python3} base/var/lib base/usr/bin/{git,perl,rg}* base/usr/lib/aarch64-linux-gnu/{lib{node,icu,perl}*,perl*,*.a}
		find base/usr/lib/aarch64-linux-gnu -type f -size +700k ! -name 'lib[cm].so*' ! -name 'libsystemd*' -delete
		umoci init --layout root/root/image && umoci new --image root/root/image:base && umoci insert --image root/root/image:base base /
		umoci config --image root/root/image:base --architecture arm64 && umoci gc --layout root/root/image
		/usr/sbin/mke2fs -q -t ext4 -O ^has_journal -d root disk 20G
		rm -r oci root base`, "DIR="+dir, "V="+version, "PROGRAMS="+programs, "KERNEL="+kernel)

	ctx, cancel := context.WithTimeout(t.Context(), 45*time.Minute)
	defer cancel()
	// The Neoverse N1 is the core of AWS's Graviton2.
	qemu := exec.CommandContext(ctx, "setpriv", "--pdeathsig=KILL", "qemu-system-aarch64", "-nodefaults", "-no-user-config", "-display", "none", "-no-reboot", "-serial", "stdio",
		"-machine", "virt", "-accel", "tcg", "-cpu", "neoverse-n1", "-m", "3072", "-device", "virtio-rng-pci", "-drive", "if=virtio,format=raw,cache=unsafe,file=disk",
		"-kernel", kernel+"/vmlinuz", "-initrd", kernel+"/initrd", "-append", "console=ttyAMA0 quiet panic=-1 nowatchdog cryptomgr.notests mitigations=off init_on_alloc=0")
	qemu.Dir = dir
	var out strings.Builder
	qemu.Stdout = io.MultiWriter(&out, t.Output())
	qemu.Stderr = qemu.Stdout
	if err := qemu.Run(); err != nil {
		t.Fatalf("QEMU: %v", err)
	}
	console := strings.ReplaceAll(out.String(), "\r", "")
	for _, want := range []string{"command: aarch64 42", "after the resume: a file, and a process", "exit status 0"} {
		if !strings.Contains(console, "\n"+want+"\n") {
			t.Errorf("the machine did not print %q", want)
		}
	}
}
