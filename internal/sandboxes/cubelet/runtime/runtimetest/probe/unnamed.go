package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// openUnnamed opens a file with O_TMPFILE, and writes some text into it.
func openUnnamed(dir string, flags int, text string) (*os.File, error) {
	f, err := os.OpenFile(dir, unix.O_TMPFILE|os.O_RDWR|flags, 0o666)
	if err != nil {
		return nil, err
	}
	_, err = f.WriteString(text)
	return f, err
}

func procPath(f *os.File) string { return fmt.Sprint("/proc/self/fd/", f.Fd()) }

// linkThroughProc gives a name to the file behind a link of /proc/PID/fd.
func linkThroughProc(link, name string) error {
	return unix.Linkat(unix.AT_FDCWD, link, unix.AT_FDCWD, name, unix.AT_SYMLINK_FOLLOW)
}

// describeFile returns the permissions, the number of links and the contents of a file, or the error.
func describeFile(path string) string {
	var stat unix.Stat_t
	text, err := os.ReadFile(path)
	if err := errors.Join(err, unix.Stat(path, &stat)); err != nil {
		return err.Error()
	}
	return fmt.Sprintf("mode %o, links %d, %q", stat.Mode&0o7777, stat.Nlink, text)
}

// printUnnamedFiles prints what unnamed files do in a directory, which it leaves as it was.
func printUnnamedFiles(dir string) error {
	unix.Umask(0o022)
	before, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	f, err := openUnnamed(dir, 0, "text")
	if err != nil {
		fmt.Println("open:", errors.Unwrap(err))
		return nil
	}
	defer f.Close()
	after, err1 := os.ReadDir(dir)
	target, err2 := os.Readlink(procPath(f))
	fmt.Println("opened:", describeFile(procPath(f)))
	fmt.Println("new entries:", len(after)-len(before))
	fmt.Println("shown as deleted:", strings.HasPrefix(target, filepath.Join(dir, "#")) && strings.HasSuffix(target, " (deleted)"))
	return errors.Join(err1, err2, printLinks(f, dir), printFreedSpace(dir), printAccessOfOtherUser(dir))
}

// printLinks links f, and other unnamed files, in the ways that Linux allows and refuses.
func printLinks(f *os.File, dir string) error {
	sub := filepath.Join(dir, "links")
	first, second := filepath.Join(sub, "first"), filepath.Join(sub, "second")
	if err := errors.Join(os.Mkdir(sub, 0o755), unix.Flock(int(f.Fd()), unix.LOCK_EX), linkThroughProc(procPath(f), first)); err != nil {
		return err
	}
	named, err := os.Open(first)
	if err != nil {
		return err
	}
	defer named.Close()
	fmt.Println("linked:", describeFile(first))
	fmt.Println("second lock:", unix.Flock(int(named.Fd()), unix.LOCK_EX|unix.LOCK_NB))
	_, err = f.WriteString(" and more")
	if err := errors.Join(err, f.Chmod(0o600), linkThroughProc(procPath(f), second), os.Rename(first, first+"-moved")); err != nil {
		return err
	}
	fmt.Println("changed and linked again:", describeFile(first+"-moved"))

	other, err1 := openUnnamed(dir, 0, "other")
	exclusive, err2 := openUnnamed(dir, os.O_EXCL, "")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	fmt.Println("link to a name in use:", linkThroughProc(procPath(other), second))
	err = errors.Join(unix.Linkat(int(other.Fd()), "", unix.AT_FDCWD, first, unix.AT_EMPTY_PATH), other.Close())
	fmt.Println("linked by descriptor and closed:", describeFile(first))
	fmt.Println("link with O_EXCL:", linkThroughProc(procPath(exclusive), sub+"/exclusive"))
	err = errors.Join(err, exclusive.Close(), os.RemoveAll(sub))
	fmt.Println("link after its names are removed:", linkThroughProc(procPath(f), sub))
	return err
}

// printFreedSpace writes more in all than a small file system holds, into files that must vanish when they are closed or removed.
func printFreedSpace(dir string) error {
	name := filepath.Join(dir, "large")
	for n := range 12 {
		f, err := openUnnamed(dir, 0, "")
		if err != nil {
			return err
		}
		err = unix.Fallocate(int(f.Fd()), 0, 0, 16<<20)
		if n%2 == 0 {
			err = errors.Join(err, linkThroughProc(procPath(f), name), os.Remove(name))
		}
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	fmt.Println("space is freed")
	return nil
}

// printAccessOfOtherUser opens unnamed files as the user 1000, in a directory of root and then in one that is open to all.
func printAccessOfOtherUser(dir string) error {
	const user, group = 1000, 5000
	sub := filepath.Join(dir, "team")
	if err := os.Mkdir(sub, 0o755); err != nil {
		return err
	}
	runtime.LockOSThread() // setfsuid changes only this thread.
	attempt := func() string {
		_ = unix.Setfsuid(user)                 // The call never reports a failure.
		defer func() { _ = unix.Setfsuid(0) }() // The same holds here.
		f, err := openUnnamed(sub, 0, "")
		if err != nil {
			return errors.Unwrap(err).Error()
		}
		defer f.Close()
		var stat unix.Stat_t
		if err := unix.Fstat(int(f.Fd()), &stat); err != nil {
			return err.Error()
		}
		return fmt.Sprintf("mode %o, owner %d:%d", stat.Mode&0o7777, stat.Uid, stat.Gid)
	}
	fmt.Println("without permission:", attempt())
	err := errors.Join(os.Chown(sub, 0, group), unix.Chmod(sub, 0o2777))
	fmt.Println("in a setgid directory:", attempt())
	err = errors.Join(err, os.Chown(sub, user, group), setDefaultACL(sub))
	fmt.Println("with a default ACL:", attempt())
	return errors.Join(err, os.Remove(sub))
}

// holdUnnamed leaves a process behind that holds an unnamed file with the text "held", and prints the file's link in /proc.
func holdUnnamed(dir string, exclusive bool) error {
	flags := 0
	if exclusive {
		flags = os.O_EXCL
	}
	f, err := openUnnamed(dir, flags, "held")
	if err != nil {
		return err
	}
	c := exec.Command("/proc/self/exe", "sleep", "3600")
	c.ExtraFiles, c.SysProcAttr = []*os.File{f}, &syscall.SysProcAttr{Setsid: true}
	if err := c.Start(); err != nil {
		return err
	}
	fmt.Printf("/proc/%d/fd/3\n", c.Process.Pid)
	return nil
}
