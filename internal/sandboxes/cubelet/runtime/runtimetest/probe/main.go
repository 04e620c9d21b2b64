// Command probe is the program that tests run inside a sandbox. It is small and static, so its image is
// quick to build.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"
)

func main() {
	args := append(os.Args[1:], "", "", "")
	if err := run(args[0], args[1], args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(what, first, second string) error {
	switch what {
	case "echo":
		fmt.Println(strings.Join(os.Args[2:], " "))
	case "complain":
		fmt.Fprintln(os.Stderr, first)
	case "exit":
		os.Exit(number(first))
	case "env":
		fmt.Println(strings.Join(os.Environ(), "\n"))
	case "where":
		dir, err := os.Getwd()
		fmt.Println(dir, os.Getuid())
		return err
	case "cat":
		return cat(first)
	case "copy":
		_, err := io.Copy(os.Stdout, os.Stdin)
		return err
	case "change":
		return change()
	case "count":
		return count(first)
	case "await":
		awaitFile(first)
	case "witness":
		return witness(first)
	case "same":
		a, err1 := os.Stat(first)
		b, err2 := os.Stat(second)
		fmt.Println(os.SameFile(a, b))
		return errors.Join(err1, err2)
	case "terminal":
		return terminal()
	case "list":
		entries, err := os.ReadDir(first)
		for _, e := range entries {
			fmt.Println(e.Name())
		}
		return err
	case "fill":
		return fill(first, number(second))
	case "sparse":
		err := errors.Join(os.WriteFile(first, nil, 0o600), os.Truncate(first, int64(number(second))<<20))
		fmt.Println(err)
	case "sync":
		return writeAndSync(first, number(second))
	case "length":
		return length(first)
	case "kill-init":
		return syscall.Kill(1, syscall.SIGKILL)
	case "allocate":
		return allocate(number(first))
	case "heap":
		return heap(first, number(second))
	case "change-heap":
		return changeHeap(number(first))
	case "size":
		return size()
	case "default-acl":
		return setDefaultACL(first)
	case "new-modes":
		return printNewModes(first)
	case "unnamed":
		return printUnnamedFiles(first)
	case "hold-unnamed":
		return holdUnnamed(first, second == "exclusive")
	case "link-through-proc":
		return linkThroughProc(first, second)
	case "data-limit":
		return printDataLimit()
	case "everyday":
		return everyday(first)
	case "hog":
		return hog(first, number(second))
	case "commit":
		return commit(first)
	case "reserve":
		return reserve(first, number(second))
	case "idlers":
		return idlers(number(first))
	case "pool":
		return pool(number(first), second)
	case "spin":
		spin(time.Duration(number(first)) * time.Millisecond)
	case "busy":
		return keepOneThreadBusy()
	case "fork":
		return fork(number(first))
	case "files":
		var limit syscall.Rlimit
		err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit)
		fmt.Println(limit.Max)
		return err
	case "dial":
		dial(first, number(cmp.Or(second, "30")))
	case "serve":
		return serve(first)
	case "bomb":
		return bomb(first != "")
	case "open":
		return openAll(first)
	case "inodes":
		return inodes(first, number(second))
	case "escape":
		return escape()
	case "userns":
		return userNamespace()
	case "die":
		return syscall.Kill(os.Getpid(), syscall.SIGKILL)
	case "scan":
		scan(os.Args[2:])
	case "shout":
		return floodStdout(number(first), second)
	case "link":
		return errors.Join(os.RemoveAll(second), os.Symlink(first, second))
	case "mirror":
		return serveEcho(first)
	case "answer":
		return serveHTTP(first, time.Duration(number(second))*time.Millisecond)
	case "flood":
		return flood(first, number(second))
	case "sleep":
		wait(time.Duration(number(first)) * time.Second)
	default:
		return fmt.Errorf("no such probe: %q", what)
	}
	return nil
}

// serveHTTP responds with 503 for the given time, and afterward according to the request path.
func serveHTTP(address string, after time.Duration) error {
	fmt.Println("warming up")
	start := time.Now()
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		switch {
		case time.Since(start) < after:
			http.Error(w, "starting", http.StatusServiceUnavailable)
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "http://127.0.0.1:1/", http.StatusFound)
		case r.URL.Path == "/asked" && (r.Header.Get("X-Asked") != "yes" || r.Host != "app.example"):
			http.Error(w, strings.Repeat("no ", 1<<16), http.StatusForbidden)
		case r.URL.Path == "/silent":
			<-r.Context().Done()
		}
	})
	return (&http.Server{Addr: address, ReadHeaderTimeout: time.Minute}).ListenAndServe()
}

func awaitFile(path string) {
	fmt.Println("waiting")
	for _, err := os.Stat(path); err != nil; _, err = os.Stat(path) {
		wait(10 * time.Millisecond)
	}
	fmt.Println("found")
}

func number(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	return n
}

func cat(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(os.Stdout, f)
	return errors.Join(err, f.Close())
}

// fill writes a file of mib MiB and prints the outcome.
func fill(path string, mib int) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	block := make([]byte, 1<<20)
	for i := range block {
		block[i] = byte(i)
	}
	for n := range mib {
		if _, err := f.Write(block); err != nil {
			if errors.Is(err, syscall.ENOSPC) {
				fmt.Printf("ENOSPC after %d MiB\n", n)
			}
			return errors.Join(err, f.Close())
		}
	}
	fmt.Println("written")
	return f.Close()
}

// allocate allocates mib MiB and touches every page.
func allocate(mib int) error {
	var held [][]byte
	for range mib {
		b := make([]byte, 1<<20)
		for i := 0; i < len(b); i += 4096 {
			b[i] = 1
		}
		held = append(held, b)
	}
	fmt.Println("allocated", len(held))
	return nil
}

// spin busy-loops for span and prints the iteration count in thousands.
func spin(span time.Duration) {
	n := 0
	for end := time.Now().Add(span); time.Now().Before(end); {
		n++
	}
	fmt.Println(n / 1000)
}

func fork(n int) error {
	for i := range n {
		c := exec.Command("/proc/self/exe", "sleep", "60")
		if err := c.Start(); err != nil {
			fmt.Printf("refused after %d\n", i)
			return err
		}
	}
	fmt.Println("forked", n)
	wait(time.Minute)
	return nil
}

// dial connects to address and prints the outcome.
func dial(address string, seconds int) {
	c, err := net.DialTimeout("tcp", address, time.Duration(seconds)*time.Second)
	var timeout net.Error
	switch {
	case err == nil:
		_ = c.Close()
		fmt.Println("connected")
	case errors.Is(err, syscall.ECONNREFUSED):
		fmt.Println("refused")
	case errors.As(err, &timeout) && timeout.Timeout():
		fmt.Println("timeout")
	default:
		fmt.Println(err)
	}
}

func serve(address string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	fmt.Println("listening")
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		_, _ = io.WriteString(c, "hello\n") // the client may have disconnected
		_ = c.Close()
	}
}

// serveEcho runs a TCP echo server.
func serveEcho(address string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	fmt.Println("listening")
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			_, _ = io.Copy(c, c) // the client may have disconnected
			_ = c.Close()
		}()
	}
}

// flood writes mib MiB to an existing file.
func flood(path string, mib int) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	block := []byte(strings.Repeat(strings.Repeat("x", 127)+"\n", 8192))
	for range mib {
		if _, err := f.Write(block); err != nil {
			return errors.Join(err, f.Close())
		}
	}
	return f.Close()
}

// wait sleeps for d while reaping orphans, as PID 1 must.
func wait(d time.Duration) {
	ended := make(chan os.Signal, 16)
	signal.Notify(ended, syscall.SIGCHLD)
	after := time.After(d)
	for {
		select {
		case <-after:
			return
		case <-ended:
			for {
				if pid, err := syscall.Wait4(-1, nil, syscall.WNOHANG, nil); pid <= 0 || err != nil {
					break
				}
			}
		}
	}
}
