package vminit

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// portTimeout is the time for a port to appear after its module is loaded.
const portTimeout = time.Minute

// port is a virtio serial port. Concurrent writes do not interleave.
type port struct{ file *os.File }

func openPort(name string) (port, error) {
	for end := time.Now().Add(portTimeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		files, _ := filepath.Glob("/sys/class/virtio-ports/*/name") // the pattern is valid
		for _, file := range files {
			if b, err := os.ReadFile(file); err == nil && string(b) == name+"\n" {
				f, err := os.OpenFile("/dev/"+filepath.Base(filepath.Dir(file)), os.O_RDWR, 0)
				return port{f}, err
			}
		}
	}
	return port{}, fmt.Errorf("serial port %s did not appear within %s", name, portTimeout)
}

func (p port) Write(b []byte) (int, error) { return p.file.Write(b) }

// Read waits while the host is not connected, where a plain read returns EOF.
func (p port) Read(b []byte) (n int, err error) {
	raw, err := p.file.SyscallConn()
	if err != nil {
		return 0, err
	}
	waitErr := raw.Read(func(fd uintptr) bool {
		n, err = unix.Read(int(fd), b)
		return n != 0 && !errors.Is(err, unix.EAGAIN)
	})
	return max(n, 0), cmp.Or(waitErr, err)
}
