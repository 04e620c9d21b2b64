package machine

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/cavaliergopher/cpio"

	"github.com/paddock-dev/paddock/test/service"
)

const (
	testBinary = "/machine.test"
	exitMarker = "machine: exit status "
	diskSize   = "8G" // sparse
)

// earlyInit leaves the initramfs, because pivot_root does not work on it.
const earlyInit = `#!/busybox sh
set -e
for module in /*.ko; do /busybox insmod $module; done
/busybox mkdir -p /dev /disk
/busybox mount -t devtmpfs dev /dev
/busybox mount -t ext4 -o noatime,noinit_itable /dev/vda /disk
/busybox mount -o move /dev /disk/dev
exec /busybox switch_root /disk /init
`

// initScript takes the command that runs the test. As process 1 the shell also
// reaps orphans.
const initScript = `#!/bin/sh
export PATH=` + BinDir + `:/bin:/sbin HOME=/root
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t cgroup2 cgroup /sys/fs/cgroup
mount -t tmpfs run /run
mkdir /dev/pts /dev/shm /dev/net
mount -t devpts pts /dev/pts
mount -t tmpfs shm /dev/shm
ln -s /proc/self/fd /dev/fd
mknod /dev/loop-control c 10 237
mknod -m 666 /dev/net/tun c 10 200
busybox ip link set lo up
ulimit -n 1048576
%s </dev/null
echo "` + exitMarker + `$?"
stty onlcr # returns when the console has sent all output
reboot -nf
`

var libraryPath = regexp.MustCompile(`(/\S+) \(0x`)

// initramfs packs BusyBox and the modules that reach the disk.
func initramfs(t *testing.T, dir, kernel string) string {
	t.Helper()
	var archive bytes.Buffer
	w := cpio.NewWriter(&archive)
	add := func(name string, data []byte) {
		must(t, w.WriteHeader(&cpio.Header{Name: name, Mode: cpio.TypeReg | 0o755, Size: int64(len(data))}))
		_, err := w.Write(data)
		must(t, err)
	}
	add("init", []byte(earlyInit))
	add("busybox", read(t, find(t, "busybox")))
	modules, err := filepath.Glob(filepath.Join(kernel, "modules", "*.ko"))
	must(t, err)
	for _, path := range modules {
		add(filepath.Base(path), read(t, path))
	}
	must(t, w.Close())
	path := filepath.Join(dir, "initramfs")
	must(t, os.WriteFile(path, archive.Bytes(), 0o600))
	return path
}

// rootDisk returns an ext4 image that runs the calling test when it boots.
func rootDisk(t *testing.T, dir, kernel string, o Options) string {
	t.Helper()
	root := filepath.Join(dir, "root")
	for _, sub := range []string{"bin", "sbin", "dev", "etc", "proc", "root", "run", "sys", "tmp", "var", BinDir} {
		must(t, os.MkdirAll(filepath.Join(root, sub), 0o755))
	}
	must(t, os.Chmod(filepath.Join(root, "tmp"), fs.ModeSticky|0o777))
	must(t, os.Symlink("/run", filepath.Join(root, "var/run")))
	must(t, os.CopyFS(filepath.Join(root, "lib"), os.DirFS(filepath.Join(kernel, "lib"))))

	// BusyBox's own shell would prefer its built-in ip and tc to those in PATH.
	install(t, root, "/bin/sh", "/bin/sh")
	busybox := find(t, "busybox")
	install(t, root, "/bin/busybox", busybox)
	for name := range strings.FieldsSeq(run(t, busybox, "--list")) {
		if err := os.Symlink("busybox", filepath.Join(root, "bin", name)); !errors.Is(err, fs.ErrExist) {
			must(t, err)
		}
	}
	// BusyBox's modprobe reports success while another process is still loading the module.
	install(t, root, "/sbin/modprobe", find(t, "modprobe"))

	for _, name := range o.Programs {
		install(t, root, filepath.Join(BinDir, filepath.Base(name)), find(t, name))
	}
	for _, pkg := range o.Build {
		run(t, "go", "build", "-C", repository(t), "-trimpath", "-ldflags", "-s -w", "-o", root+BinDir+"/", "./"+pkg)
	}
	staticTest(t, root)
	for name, text := range map[string]string{
		"init":       fmt.Sprintf(initScript, testCommand(t, o)),
		"etc/passwd": "root:x:0:0:root:/root:/bin/sh\n",
		"etc/group":  "root:x:0:\n",
		"etc/hosts":  "127.0.0.1 localhost\n",
	} {
		must(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o755))
	}
	if o.Prepare != nil {
		o.Prepare(root)
	}
	disk := filepath.Join(dir, "disk")
	feature := "^has_journal"
	if o.journal {
		feature = "has_journal"
	}
	run(t, find(t, "mke2fs"), "-q", "-t", "ext4", "-O", feature, "-d", root, disk, diskSize)
	must(t, os.RemoveAll(root))
	return disk
}

// testCommand returns the shell command that runs the calling test.
func testCommand(t *testing.T, o Options) string {
	words := slices.Concat(
		[]string{"env", insideEnv + "=1", "TEST_TIER=" + os.Getenv("TEST_TIER"), "PADDOCK_BIN=" + BinDir, "PADDOCK_RUNSC=" + BinDir + "/runsc"}, o.Env,
		[]string{testBinary, "-test.v", "-test.run=^" + t.Name() + "$", "-test.timeout=" + o.Timeout.String()})
	for i, word := range words {
		words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	return strings.Join(words, " ")
}

// staticTest adds the calling package's tests, built without cgo and therefore
// without the race detector, which is too slow under emulation.
func staticTest(t *testing.T, root string) {
	t.Helper()
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "0"}) {
		install(t, root, testBinary, "/proc/self/exe")
		return
	}
	run(t, "go", "test", "-c", "-race=false", "-vet=off", "-trimpath", "-ldflags", "-s -w", "-o", root+testBinary, ".")
}

// install copies a program to the path inside, and its libraries to the paths
// that they have on the host.
func install(t *testing.T, root, inside, program string) {
	t.Helper()
	program, err := filepath.EvalSymlinks(program)
	must(t, err)
	files := map[string]string{inside: program}
	libraries, _ := exec.CommandContext(t.Context(), "ldd", program).Output() // fails for a static program
	for _, match := range libraryPath.FindAllStringSubmatch(string(libraries), -1) {
		files[match[1]] = match[1]
	}
	for to, from := range files {
		to = filepath.Join(root, to)
		must(t, os.MkdirAll(filepath.Dir(to), 0o755))
		must(t, os.WriteFile(to, read(t, from), 0o755))
	}
}

// find returns the path of a program of the repository or of the host.
func find(t *testing.T, name string) string {
	t.Helper()
	if path, err := exec.LookPath(filepath.Join(repository(t), "bin", name)); err == nil {
		return path
	}
	path, err := service.Program(name)
	must(t, err)
	return path
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	return data
}
