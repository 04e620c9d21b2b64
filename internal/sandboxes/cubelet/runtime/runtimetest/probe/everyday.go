package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// everyday makes the system calls of a common tool, and prints what it got.
func everyday(what string) error {
	switch what {
	case "file-net-raw":
		return withFileCapability(unix.CAP_NET_RAW)
	case "file-chroot":
		runtime.LockOSThread() // the bounding set is the thread's
		return errors.Join(unix.Prctl(unix.PR_CAPBSET_DROP, unix.CAP_SYS_CHROOT, 0, 0, 0), withFileCapability(unix.CAP_SYS_CHROOT))
	case "capabilities":
		var sets [2]unix.CapUserData
		err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
		fmt.Printf("permitted %#x\n", sets[0].Permitted)
		return err
	case "terminal":
		return typeIntoTerminal()
	case "watchpoint":
		return setWatchpoint()
	case "scheduling":
		return askAboutScheduling()
	case "go":
		fmt.Println(runtime.GOMAXPROCS(0))
		return nil
	case "cgroup":
		fmt.Println(errors.Unwrap(tryOpen("/sys/fs/cgroup/pids/pids.max", os.O_WRONLY)))
		return nil
	}
	return fmt.Errorf("no such tool: %q", what)
}

// withFileCapability lets an ordinary user run a program that has this capability and CAP_CHOWN.
func withFileCapability(capability int) error {
	const path, revision2Effective = "/bin/capable", 0x2000001
	program, err1 := os.ReadFile("/proc/self/exe")
	attribute, err2 := binary.Append(nil, binary.LittleEndian, [5]uint32{revision2Effective, 1<<capability | 1<<unix.CAP_CHOWN})
	if err := errors.Join(err1, err2, os.WriteFile(path, program, 0o755), unix.Setxattr(path, "security.capability", attribute, 0)); err != nil {
		return err
	}
	c := exec.Command(path, "everyday", "capabilities")
	c.Stdout, c.SysProcAttr = os.Stdout, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 1000, Gid: 1000}}
	if err := c.Run(); err != nil {
		fmt.Println(err)
	}
	return os.Remove(path)
}

// typeIntoTerminal corrects a line with Ctrl-U and asks for the foreground process, as tmux does.
func typeIntoTerminal() error {
	master, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	n, err := unix.IoctlGetUint32(master, unix.TIOCGPTN)
	if err := errors.Join(err, unix.IoctlSetPointerInt(master, unix.TIOCSPTLCK, 0)); err != nil {
		return err
	}
	replica, err := os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return err
	}
	c := exec.Command("/proc/self/exe", "copy")
	c.Stdin, c.SysProcAttr = replica, &syscall.SysProcAttr{Setsid: true, Setctty: true}
	out, err := c.StdoutPipe()
	if err := errors.Join(err, c.Start()); err != nil {
		return err
	}
	_, err1 := unix.Write(master, []byte("wrong words\x15good\n"))
	line, err2 := bufio.NewReader(out).ReadString('\n')
	group, err3 := unix.IoctlGetUint32(master, unix.TIOCGPGRP)
	fmt.Printf("read %q, foreground %t\n", line, int(group) == c.Process.Pid)
	return errors.Join(err1, err2, err3, c.Process.Kill())
}

// setWatchpoint clears and then enables a debug register of x86-64 in a child.
func setWatchpoint() error {
	const dr7 = 904
	runtime.LockOSThread() // the tracer is a thread
	c := exec.Command("/proc/self/exe", "echo")
	c.SysProcAttr = &syscall.SysProcAttr{Ptrace: true}
	if err := c.Start(); err != nil {
		return err
	}
	_, err := unix.Wait4(c.Process.Pid, nil, 0, nil)
	_, cleared := unix.PtracePokeUser(c.Process.Pid, dr7, make([]byte, 8))
	_, enabled := unix.PtracePokeUser(c.Process.Pid, dr7, binary.LittleEndian.AppendUint64(nil, 1))
	fmt.Println(cleared, enabled)
	return errors.Join(err, c.Process.Kill())
}

// askAboutScheduling makes the calls with which chrt, prlimit and thread libraries learn what they may set.
func askAboutScheduling() error {
	const unknownPolicy = 99
	var priority int32
	var interval unix.Timespec
	highest, _, _ := unix.Syscall(unix.SYS_SCHED_GET_PRIORITY_MAX, unix.SCHED_FIFO, 0, 0)
	_, _, unknown := unix.Syscall(unix.SYS_SCHED_GET_PRIORITY_MIN, unknownPolicy, 0, 0)
	_, _, set := unix.Syscall(unix.SYS_SCHED_SETPARAM, 0, uintptr(unsafe.Pointer(&priority)), 0)
	_, _, asked := unix.Syscall(unix.SYS_SCHED_RR_GET_INTERVAL, 0, uintptr(unsafe.Pointer(&interval)), 0)
	priority = 1
	_, _, realTime := unix.Syscall(unix.SYS_SCHED_SETSCHEDULER, 0, unix.SCHED_FIFO, uintptr(unsafe.Pointer(&priority)))
	absent := unix.Prlimit(-1, unix.RLIMIT_AS, nil, &unix.Rlimit{})
	fmt.Printf("highest %d, set %t, interval %t; %v; %v; %v\n", highest, set == 0, asked == 0, unknown, realTime, absent)
	return nil
}
