package service

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

// Redis returns the address of a fresh Redis that keeps nothing on disk.
func Redis(tb testing.TB) (addr string) {
	tb.Helper()
	tier.Integration(tb)
	addr, stop, err := LaunchRedis()
	must(tb, err)
	cleanUp(tb, stop)
	return addr
}

// LaunchRedis is Redis for a program that is no test.
func LaunchRedis() (addr string, stop func() error, err error) {
	server, err := Program("redis-server")
	if err != nil {
		return "", nil, err
	}
	command := func(dir string, port int) ([]string, []string, error) {
		return nil, []string{server, "--bind", "127.0.0.1", "--port", strconv.Itoa(port), "--dir", dir, "--save", "", "--appendonly", "no"}, nil
	}
	p, port, err := launch("redis", command, func(ctx context.Context, _ string, port int) error { return pong(ctx, port) })
	if err != nil {
		return "", nil, err
	}
	return address(port), p.stop, nil
}

// SecureRedis starts a Redis that accepts only TLS, with the given lines in its configuration
// file. If one of them starts with "sentinel", it is a Sentinel.
func SecureRedis(tb testing.TB, c Certificate, lines ...string) (addr string) {
	tb.Helper()
	tier.Integration(tb)
	server, err := Program("redis-server")
	must(tb, err)
	command := func(dir string, port int) ([]string, []string, error) {
		file := filepath.Join(dir, "redis.conf")
		text := fmt.Sprintf("bind 127.0.0.1\nport 0\ntls-port %d\ndir %s\ntls-cert-file %s\ntls-key-file %s\ntls-ca-cert-file %[3]s\ntls-auth-clients no\ntls-replication yes\n%[5]s\n",
			port, dir, c.File, c.KeyFile, strings.Join(lines, "\n"))
		args := []string{server, file}
		if strings.Contains(text, "\nsentinel ") {
			args = append(args, "--sentinel")
		}
		return nil, args, os.WriteFile(file, []byte(text), 0o600)
	}
	return run(tb, "redis", command, c.handshake)
}

func pong(ctx context.Context, port int) error {
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", address(port))
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // nothing was written that could be lost
	if deadline, ok := ctx.Deadline(); ok {
		if err := c.SetDeadline(deadline); err != nil {
			return err
		}
	}
	if _, err := c.Write([]byte("PING\r\n")); err != nil {
		return err
	}
	var answer [7]byte
	if _, err := io.ReadFull(c, answer[:]); err != nil {
		return err
	}
	if string(answer[:]) != "+PONG\r\n" {
		return fmt.Errorf("redis answered %q", answer[:])
	}
	return nil
}

// run launches a server for one test and returns its address.
func run(tb testing.TB, name string, command commandFunc, ready func(ctx context.Context, dir string, port int) error) string {
	tb.Helper()
	p, port, err := launch(name, command, ready)
	must(tb, err)
	cleanUp(tb, p.stop)
	return address(port)
}
