#!/usr/bin/env bash
# Runs a command that executes arm64 programs, also in a chroot. While it runs, the kernel's binfmt_misc
# hands such programs to Debian's static QEMU.
# usage: emulate-arm64.sh COMMAND...
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/apt.sh"
if [ "${PADDOCK_EMULATION_PID:-}" != $$ ]; then
	PADDOCK_EMULATION_PID=$$ exec unshare --mount "$BASH" "$0" "$@"
fi
qemu=$TOOLS/debian/qemu-user/usr/bin/qemu-aarch64
[ -x "$qemu" ] || (
	lists=$(mktemp -d)
	trap 'rm -rf "$lists"' EXIT
	use_debian "$lists"
	extract "$TOOLS/debian/qemu-user" qemu-user
	find "$TOOLS/debian/qemu-user/usr/bin" ! -type d ! -name qemu-aarch64 -delete
) >&2

handlers=/proc/sys/fs/binfmt_misc name=paddock-$$
[ -e $handlers/register ] || mount -t binfmt_misc binfmt_misc $handlers || die "the image for arm64 needs a kernel with binfmt_misc, or an arm64 machine"
# The ELF header of an arm64 program, and the bits of it that must match.
magic='\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\xb7\x00'
mask='\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xfe\xff\xff\xff'
printf '%s\n' ":$name:M::$magic:$mask:$qemu:PF" >$handlers/register
trap 'echo -1 >$handlers/$name' EXIT
"$@"
