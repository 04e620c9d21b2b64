package service

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/test/tier"
)

// mysqlBin is TEST_MYSQL: a directory with the mysqld and mysql of MySQL 8, which
// then stand in for MariaDB in every test. Debian does not carry them.
var mysqlBin = os.Getenv("TEST_MYSQL")

// logSize is also the installer's, so that the server need not resize the log when it first starts.
const logSize = "--innodb-log-file-size=32M"

// The commands that make a server's files, serve them, and talk to it.
const (
	installer = iota
	server
	client
)

// command returns one of them, with the flags that only its maker knows.
func command(which int) ([]string, error) {
	if mysqlBin != "" {
		c := [][]string{
			installer: {"mysqld", "--no-defaults", "--initialize-insecure"},
			server:    {"mysqld", "--no-defaults", "--mysqlx=OFF"},
			client:    {"mysql", "--no-defaults"},
		}[which]
		c[0] = filepath.Join(mysqlBin, c[0])
		return c, nil
	}
	c := [][]string{
		installer: {"mariadb-install-db", "--no-defaults", "--auth-root-authentication-method=normal", "--skip-test-db"},
		server:    {"mariadbd", "--no-defaults"},
		client:    {"mariadb", "--no-defaults"},
	}[which]
	var err error
	c[0], err = Program(c[0])
	return c, err
}

// shared is the one server of this test process. Nobody stops it: its keeper
// does when the process ends.
var shared = sync.OnceValues(func() (*mariaDB, error) { return launchMariaDB() })

// MariaDB returns the DSN of a fresh database, as store.Open takes it. The
// database goes with the test; its server serves the whole test process.
func MariaDB(tb testing.TB) (dsn string) {
	tb.Helper()
	tier.Integration(tb)
	m, err := shared()
	must(tb, err)
	return m.database(tb)
}

// KeptMariaDB is like MariaDB, but the database lasts until the test process ends.
func KeptMariaDB(tb testing.TB) (dsn string) {
	tb.Helper()
	tier.Integration(tb)
	m, err := shared()
	if err == nil {
		_, dsn, err = m.create()
	}
	must(tb, err)
	return dsn
}

// MariaDBServer is a server of one test alone, which may stop it.
type MariaDBServer struct {
	DSN string // of a fresh database

	m *mariaDB
}

// OwnMariaDB starts a server for this test alone.
func OwnMariaDB(tb testing.TB) *MariaDBServer {
	tb.Helper()
	tier.Integration(tb)
	m, err := launchMariaDB()
	must(tb, err)
	cleanUp(tb, func() error { return m.p.stop() }) // Start replaces m.p
	return &MariaDBServer{DSN: m.database(tb), m: m}
}

// SQL runs statements as the server's root user.
func (s *MariaDBServer) SQL(tb testing.TB, statements string) {
	tb.Helper()
	must(tb, s.m.sql(tb.Context(), statements))
}

// Stop ends the server and keeps its files.
func (s *MariaDBServer) Stop(tb testing.TB) {
	tb.Helper()
	must(tb, s.m.p.pause())
}

// Kill is Stop by SIGKILL, so the next Start has to recover the files.
func (s *MariaDBServer) Kill(tb testing.TB) {
	tb.Helper()
	must(tb, s.m.p.kill())
	s.Stop(tb)
}

// Start runs the server again, on the same port and files, with further flags of mariadbd.
func (s *MariaDBServer) Start(tb testing.TB, flags ...string) {
	tb.Helper()
	must(tb, s.m.run(flags...))
}

// LaunchMariaDB starts a server for a program that is no test, with further flags of
// mariadbd. stop ends it and removes what it had.
func LaunchMariaDB(flags ...string) (dsn string, stop func() error, err error) {
	m, err := launchMariaDB(flags...)
	if err != nil {
		return "", nil, err
	}
	_, dsn, err = m.create()
	if err != nil {
		return "", nil, errors.Join(err, m.p.stop())
	}
	return dsn, m.p.stop, nil
}

type mariaDB struct {
	p        *process
	dir      string
	port     int
	password string
	made     atomic.Int64 // databases
}

func launchMariaDB(flags ...string) (m *mariaDB, err error) {
	for range startTries {
		if m, err = newMariaDB(flags); err == nil {
			return m, nil
		}
	}
	return nil, fmt.Errorf("mariadb: %w", err)
}

func newMariaDB(flags []string) (*mariaDB, error) {
	install, err := command(installer)
	if err != nil {
		return nil, err
	}
	port, err := freePort()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(databaseRoot(), "paddock-mariadb-")
	if err != nil {
		return nil, err
	}
	m := &mariaDB{dir: dir, port: port, password: word()}
	owner, err := user.Current()
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	ctx, cancel := context.WithTimeout(context.Background(), readyWithin)
	defer cancel()
	install = append(install, "--user="+owner.Username, "--datadir="+filepath.Join(dir, "data"), "--tmpdir="+dir, "--skip-log-bin", logSize)
	out, err := exec.CommandContext(ctx, install[0], install[1:]...).CombinedOutput()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w: %s", install[0], err, out), os.RemoveAll(dir))
	}
	if err := m.run(flags...); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	// The tests' account has a password, so that a test can look for it in
	// errors and logs.
	if err := m.sql(ctx, fmt.Sprintf("CREATE USER paddock@'127.0.0.1' IDENTIFIED BY '%s'; GRANT ALL ON *.* TO paddock@'127.0.0.1'", m.password)); err != nil {
		return nil, errors.Join(err, m.p.stop())
	}
	return m, nil
}

// run starts the server on its files and waits until it answers.
func (m *mariaDB) run(flags ...string) error {
	serve, err := command(server)
	if err != nil {
		return err
	}
	owner, err := user.Current()
	if err != nil {
		return err
	}
	m.p, err = start(m.dir, nil, slices.Concat(serve, []string{
		"--user=" + owner.Username, "--datadir=" + filepath.Join(m.dir, "data"),
		"--socket=" + m.socket(), "--bind-address=127.0.0.1", "--port=" + strconv.Itoa(m.port), "--skip-name-resolve", "--skip-log-bin",
		"--tmpdir=" + m.dir, // a server that starts deletes every temporary table that it finds there
		"--performance-schema=OFF", "--innodb-buffer-pool-size=64M", logSize, "--max-connections=400",
	}, flags)...)
	if err != nil {
		return err
	}
	if err := m.p.wait(func(ctx context.Context) error { return m.sql(ctx, "SELECT 1") }); err != nil {
		return errors.Join(err, m.p.stop())
	}
	return nil
}

func (m *mariaDB) socket() string { return filepath.Join(m.dir, "s.sock") }

// database makes one that is dropped with the test.
func (m *mariaDB) database(tb testing.TB) string {
	tb.Helper()
	name, dsn, err := m.create()
	must(tb, err)
	cleanUp(tb, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), readyWithin)
		defer cancel()
		return m.sql(ctx, "DROP DATABASE "+name)
	})
	return dsn
}

// create makes an empty database.
func (m *mariaDB) create() (name, dsn string, err error) {
	name = fmt.Sprintf("t%d_%s", m.made.Add(1), word()[:8])
	ctx, cancel := context.WithTimeout(context.Background(), readyWithin)
	defer cancel()
	return name, fmt.Sprintf("mysql://paddock:%s@tcp(127.0.0.1:%d)/%s", m.password, m.port, name), m.sql(ctx, "CREATE DATABASE "+name)
}

// sql runs statements as root, through the server's own client: only the store
// may open databases from Go.
func (m *mariaDB) sql(ctx context.Context, statements string) error {
	ask, err := command(client)
	if err != nil {
		return err
	}
	ask = append(ask, "--user=root", "--socket="+m.socket(), "--batch", "--execute", statements)
	cmd := exec.CommandContext(ctx, ask[0], ask[1:]...)
	cmd.WaitDelay = time.Second
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("mariadb client: %w: %s", err, out)
	}
	return nil
}

// word returns 24 random hex digits.
func word() string { return id.Secret("", 12) }
