package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/scale"
)

// heartbeat is a cubelet's default interval.
const heartbeat = 2 * time.Second

// cluster is an installation with masters in processes of their own.
type cluster struct {
	*scale.Installation
	dsn, dir string
	center   string
	dbPID    int // 0 for SQLite
	masters  []*master
	clients  atomic.Pointer[[]*client.Client] // of the largest tenant, one for each master in service
	requests atomic.Int64
}

// newCluster starts one master of a program on an empty database, and the hosts.
func newCluster(ctx context.Context, program, db string, size scale.Size) *cluster {
	c := &cluster{dir: bench.TempDir("")}
	if c.dsn = "sqlite:" + filepath.Join(c.dir, "paddock.db"); db == "mariadb" {
		pidFile := filepath.Join(c.dir, "mariadb.pid")
		c.dsn = workload.MariaDB("--innodb-buffer-pool-size=4G", "--innodb-log-file-size=1G", "--pid-file="+pidFile)
		c.dbPID = bench.Must(strconv.Atoi(strings.TrimSpace(string(bench.Must(os.ReadFile(pidFile))))))
	}
	center := httptest.NewServer(scale.Center())
	bench.Cleanup(func() error { center.Close(); return nil })
	c.center = center.URL
	first := c.start(program)
	first.awaitReady(ctx)
	conn := bench.Must(store.Connect(ctx, store.Options{DSN: c.dsn}))
	bench.Cleanup(conn.Close)
	c.Installation = bench.Must(scale.Start(ctx, conn, first.url, size, heartbeat))
	bench.Cleanup(func() error { c.Fleet.Close(); return nil })
	c.serve(first)
	return c
}

func (c *cluster) stateDir() string { return filepath.Join(c.dir, "state") }

// serve sends all requests and heartbeats to these masters from now on, as a load balancer would.
func (c *cluster) serve(masters ...*master) {
	var urls []string
	var clients []*client.Client
	for _, m := range masters {
		urls, clients = append(urls, m.url), append(clients, client.New(m.url, c.Keys[0], client.WithRetryTime(0)))
	}
	c.masters = masters
	c.clients.Store(&clients)
	c.Fleet.SetMasters(urls)
}

// api returns the client for the next request, and a new number.
func (c *cluster) api() (*client.Client, int64) {
	n, all := c.requests.Add(1), *c.clients.Load()
	return all[n%int64(len(all))], n
}

// cpu returns the CPU time that the masters and the database have used.
func (c *cluster) cpu() (masters, db time.Duration) {
	for _, m := range c.masters {
		masters += cpuOf(m.cmd.Process.Pid)
	}
	if c.dbPID != 0 {
		db = cpuOf(c.dbPID)
	}
	return masters, db
}

func cpuOf(pid int) time.Duration {
	var t unix.Timespec
	const ofProcess = 2
	bench.Check(unix.ClockGettime(int32(^pid<<3|ofProcess), &t)) // as the kernel numbers the clocks of processes
	return time.Duration(t.Nano())
}

func (c *cluster) number(ctx context.Context, query string, args ...any) int64 {
	return bench.Must(store.Read(ctx, c.DB, func(tx *store.Tx) (n int64, err error) {
		_, err = tx.Row(ctx, query, args, &n)
		return n, err
	}))
}

// await polls until a query returns 0, for at most 20 minutes.
func (c *cluster) await(ctx context.Context, poll time.Duration, query string, args ...any) {
	for deadline := time.Now().Add(20 * time.Minute); c.number(ctx, query, args...) != 0; sleep(ctx, poll) {
		if time.Now().After(deadline) {
			bench.Check(fmt.Errorf("%s: still not 0", query))
		}
	}
}

// awaitDeferred waits for the work that follows requests: outbox messages, and the numbering of events.
func (c *cluster) awaitDeferred(ctx context.Context) {
	c.await(ctx, 20*time.Millisecond, `SELECT EXISTS (SELECT 1 FROM outbox) OR EXISTS (SELECT 1 FROM event_queue)`)
}

func sleep(ctx context.Context, d time.Duration) { bench.Check(backoff.Sleep(ctx, d)) }

type master struct {
	cmd      *exec.Cmd
	url, log string
	ended    chan struct{}
}

// start starts a master, and does not wait for it.
func (c *cluster) start(program string) *master {
	l := bench.Must((&net.ListenConfig{}).Listen(context.Background(), "tcp", "127.0.0.1:0"))
	bench.Check(l.Close())
	log := bench.Must(os.CreateTemp(c.dir, "master-*.log"))
	defer log.Close()
	m := &master{cmd: exec.Command(program, "master"), url: "http://" + l.Addr().String(), log: log.Name(), ended: make(chan struct{})} //nolint:noctx // stop ends it
	m.cmd.Stderr, m.cmd.SysProcAttr = log, &unix.SysProcAttr{Setpgid: true}
	m.cmd.Env = []string{
		"PADDOCK_DATA_DIR=" + m.log + ".data", "PADDOCK_STATE_DIR=" + c.stateDir(), "PADDOCK_DATABASE_DSN=" + c.dsn,
		"PADDOCK_MASTER_LISTEN=" + l.Addr().String(), "CUBE_MASTER_ADDR=" + m.url, "CUBE_TEMPLATE_CENTER_ADDR=" + c.center,
		"PADDOCK_API_KEY=" + scale.OperatorKey, "PADDOCK_HOST_TOKEN=" + scale.HostToken, "CUBE_TEMPLATE_CALLBACK_TOKEN=" + scale.CallbackToken, "PADDOCK_ENCRYPTION_KEY=" + scale.EncryptionKey,
	}
	bench.Check(m.cmd.Start())
	go func() {
		_ = m.cmd.Wait() // awaitReady shows the log of one that failed
		close(m.ended)
	}()
	bench.Cleanup(func() error { m.stop(syscall.SIGKILL); return nil })
	return m
}

func (m *master) awaitReady(ctx context.Context) {
	for {
		resp, err := http.DefaultClient.Do(bench.Must(http.NewRequestWithContext(ctx, http.MethodGet, m.url+"/ready", nil)))
		if err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK {
			return
		}
		select {
		case <-m.ended:
			bench.Check(errors.New("a master did not start: " + string(bench.Must(os.ReadFile(m.log)))))
		default:
			sleep(ctx, 20*time.Millisecond)
		}
	}
}

func (m *master) stop(with syscall.Signal) {
	_ = m.cmd.Process.Signal(with) // it may have ended
	<-m.ended
}

// warnings returns the last few that a master has logged.
func (m *master) warnings() string {
	lines := slices.DeleteFunc(strings.Split(string(bench.Must(os.ReadFile(m.log))), "\n"), func(line string) bool {
		return !strings.Contains(line, "WARN") && !strings.Contains(line, "ERROR")
	})
	return strings.Join(lines[max(0, len(lines)-5):], "\n")
}
