package main

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

// size prints the machine's size from each source that programs use.
func size() error {
	var info syscall.Sysinfo_t
	var shm syscall.Statfs_t
	meminfo, err1 := os.ReadFile("/proc/meminfo")
	cpuinfo, err2 := os.ReadFile("/proc/cpuinfo")
	stat, err3 := os.ReadFile("/proc/stat")
	online, err4 := os.ReadFile("/sys/devices/system/cpu/online")
	present, err5 := filepath.Glob("/sys/devices/system/cpu/cpu[0-9]*")
	var total int
	_, err6 := fmt.Sscanf(string(meminfo), "MemTotal: %d kB", &total)
	err := errors.Join(err1, err2, err3, err4, err5, err6, syscall.Sysinfo(&info), syscall.Statfs("/dev/shm", &shm))
	fmt.Printf("meminfo=%d shm=%d sysinfo=%d affinity=%d cpuinfo=%d stat=%d online=%s present=%d cgroup=%s\n",
		total>>10, shm.Blocks*uint64(shm.Bsize)>>20, info.Totalram*uint64(info.Unit)>>20, runtime.NumCPU(),
		bytes.Count(cpuinfo, []byte("processor\t")), bytes.Count(stat, []byte("\ncpu")), strings.TrimSpace(string(online)), len(present), cgroupLimits())
	return err
}

// cgroupLimits returns the limits in the files of cgroup v1.
func cgroupLimits() (values []string) {
	for _, name := range []string{"memory/memory.limit_in_bytes", "cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us", "cpuset/cpuset.cpus"} {
		if b, err := os.ReadFile("/sys/fs/cgroup/" + name); err == nil {
			values = append(values, strings.TrimSpace(string(b)))
		}
	}
	return values
}

// pool runs workers that all hold their memory at once. It succeeds even if they are killed.
func pool(workers int, mib string) error {
	var ready []*os.File
	for range workers {
		r, w, err := os.Pipe()
		if err != nil {
			return err
		}
		c := exec.Command("/bin/probe", "hog", "hold", mib)
		c.Stdout = w
		if _, err := c.StdinPipe(); err != nil { // closed when this process exits
			return err
		}
		if err := errors.Join(c.Start(), w.Close()); err != nil {
			return err
		}
		defer func() { _, _ = c.Process.Kill(), c.Wait() }()
		ready = append(ready, r)
	}
	for _, r := range ready {
		_, _ = r.Read(make([]byte, 1)) // a byte, or the end of a worker that was killed
	}
	return nil
}

// hog commits memory in one of the ways that a kernel has to account for.
func hog(how string, mib int) error {
	flags := syscall.MAP_ANONYMOUS | syscall.MAP_PRIVATE
	switch how {
	case "populate":
		flags |= syscall.MAP_POPULATE
	case "shared":
		flags = syscall.MAP_ANONYMOUS | syscall.MAP_SHARED
	}
	b, err := syscall.Mmap(-1, 0, mib<<20, syscall.PROT_READ|syscall.PROT_WRITE, flags)
	if err != nil {
		return err
	}
	switch how {
	case "read": // in one system call
		fd, err := syscall.Open("/dev/zero", syscall.O_RDONLY, 0)
		if err != nil {
			return err
		}
		if n, err := syscall.Read(fd, b); n != len(b) {
			return errors.Join(fmt.Errorf("read %d bytes", n), err)
		}
	case "random":
		_, _ = rand.Read(b) // it never fails
	}
	for i := 0; i < len(b); i += 4096 {
		b[i] = 1
	}
	fmt.Println("allocated")
	if how == "hold" {
		_, _ = os.Stdin.Read(b[:1])
	}
	return nil
}
