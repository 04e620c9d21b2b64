package store

import (
	"cmp"
	"context"
	"crypto/tls"
	"database/sql"
	"database/sql/driver"
	"errors"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
	"modernc.org/sqlite"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

// pools holds the connection pools of one database. They connect on first use.
type pools struct {
	db         *sql.DB
	attempts   *sql.DB // for Attempt; equal to db on SQLite
	locks      *sql.DB // for named locks; nil on SQLite
	migrations *sql.DB // without a limit on the time of a statement; nil on SQLite
	scope      string  // prefix of lock names, which are global to a server

	idle map[*sql.DB]int // the limit on each pool's idle connections
}

// connect returns the dialect and pools for o.DSN. Errors never quote the DSN, because any part of it may
// contain a password.
func connect(o Options) (dialect, pools, error) {
	switch kind, source, _ := strings.Cut(o.DSN, ":"); kind {
	case "sqlite":
		return connectSQLite(source)
	case "mysql":
		return connectMySQL(strings.TrimPrefix(source, "//"), o)
	}
	return dialect{}, pools{}, badDSN("must start with sqlite: or mysql://")
}

func badDSN(what string) error {
	return &fault.Error{Code: fault.BadConfig, Message: "database.dsn: " + what, Remedy: "write sqlite:/path/file.db or mysql://user:password@tcp(host:3306)/name"}
}

func connectSQLite(path string) (dialect, pools, error) {
	if path == "" {
		return dialect{}, pools{}, badDSN("sqlite: is not followed by a file path")
	}
	// Immediate transactions wait for the write lock at BEGIN instead of failing midway. Readers see the
	// last commit and never block.
	source := "file:" + (&url.URL{Path: path}).EscapedPath() +
		"?_txlock=immediate&_pragma=busy_timeout(10000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)&_pragma=foreign_keys(1)"
	inner, err := sqlite.NewConnector(source)
	if err != nil {
		return dialect{}, pools{}, badDSN("rejected by the database driver")
	}
	db := sql.OpenDB(cachingConnector{inner})
	return sqliteDialect, pools{db: db, attempts: db}, nil
}

// These limit how long the server keeps the locks of a frozen or disconnected process, which is 8 hours by
// default. A session of that process may still be waiting for a lock, and then holds it for as long again.
const (
	sessionIdleTimeout = 20 * time.Second
	rowLockWait        = 8 * time.Second
	// transactionIdleTimeout is for Options.Replica. MySQL has no such limit.
	transactionIdleTimeout = 5 * time.Second
)

func seconds(d time.Duration) string { return strconv.Itoa(int(d.Seconds())) }

const (
	connLifetime = 30 * time.Minute
	attemptConns = 2
	// attemptReadTimeout bounds the COMMIT of an Attempt, which no context can interrupt.
	attemptReadTimeout = 10 * time.Second
)

func connectMySQL(source string, o Options) (dialect, pools, error) {
	c, err := mysql.ParseDSN(source)
	if err != nil || c.Net != "tcp" && c.Net != "unix" || c.DBName == "" {
		return dialect{}, pools{}, badDSN("mysql:// is not followed by user:password@tcp(host:port)/name")
	}
	c.Passwd = cmp.Or(o.Password.Reveal(), c.Passwd)
	if o.CAFile != "" {
		roots, err := config.ReadCAs("database.ca_file", o.CAFile)
		if err != nil {
			return dialect{}, pools{}, err
		}
		c.TLS, c.AllowFallbackToPlaintext = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, false
	}
	c.RejectReadOnly = true  // a failover may leave connections open to what is now a replica
	c.ClientFoundRows = true // a renewal within one clock tick must not read as a lost row
	c.InterpolateParams = true
	c.MultiStatements = false
	c.Collation = "binary"
	// The clock is read in the session's time zone, which must have no daylight saving time.
	if c.Params == nil {
		c.Params = map[string]string{}
	}
	c.Params["time_zone"] = "'+00:00'"
	c.Logger = &mysql.NopLogger{} // the driver also returns these errors
	c.Timeout = cmp.Or(c.Timeout, dialTimeout)
	c.ReadTimeout = cmp.Or(c.ReadTimeout, queryTimeout)
	c.WriteTimeout = cmp.Or(c.WriteTimeout, queryTimeout)
	// A DSN's own wait_timeout is how long a transaction may be idle.
	limitTransactions := o.Replica && c.Params["wait_timeout"] == "" && c.Params["idle_transaction_timeout"] == ""
	forLocks := c.Clone()
	forLocks.Params["wait_timeout"] = seconds(sessionIdleTimeout) // the checks of a lock keep its session from being idle
	locking, errLocking := mysql.NewConnector(forLocks)
	for name, d := range map[string]time.Duration{"wait_timeout": sessionIdleTimeout, "net_write_timeout": sessionIdleTimeout, "innodb_lock_wait_timeout": rowLockWait} {
		c.Params[name] = cmp.Or(c.Params[name], seconds(d))
	}
	inner, err := mysql.NewConnector(c.Clone())
	forMigrations := c.Clone()
	forMigrations.ReadTimeout, forMigrations.Params["lock_wait_timeout"] = 0, seconds(alterLockWait)
	migrating, errMigrations := mysql.NewConnector(forMigrations)
	c.Params["innodb_lock_wait_timeout"] = "1" // MySQL's minimum
	c.ReadTimeout = min(c.ReadTimeout, attemptReadTimeout)
	failFast, errFailFast := mysql.NewConnector(c)
	if errors.Join(err, errLocking, errMigrations, errFailFast) != nil {
		return dialect{}, pools{}, badDSN("rejected by the database driver")
	}
	db, attempts := sql.OpenDB(connector{inner, limitTransactions}), sql.OpenDB(cachingConnector{connector{failFast, limitTransactions}})
	db.SetConnMaxIdleTime(sessionIdleTimeout / 2)
	attempts.SetConnMaxIdleTime(sessionIdleTimeout / 2)
	attempts.SetConnMaxLifetime(connLifetime)
	attempts.SetMaxOpenConns(attemptConns)
	// A lock pins its connection while it is held. Locks get their own pool so that they cannot starve
	// writers.
	p := pools{db: db, attempts: attempts, locks: sql.OpenDB(connector{Connector: locking}), migrations: sql.OpenDB(connector{Connector: migrating}), scope: c.DBName + "."}
	p.migrations.SetMaxIdleConns(0)
	return mysqlDialect, p, nil
}

// connector configures each new MySQL session.
//
// It selects READ COMMITTED, so that reads after a lock wait see the previous holder's writes. Setting this
// per connection saves a round trip per transaction, and a DSN cannot set it because MySQL and MariaDB name
// the variable differently.
//
// It also forces strict mode. Otherwise a multi-row INSERT would store the NULL of a stale Fence as 0.
type connector struct {
	driver.Connector
	limitTransactions bool // set transactionIdleTimeout
}

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	variables := "SET SESSION sql_mode = CONCAT(@@sql_mode, ',STRICT_TRANS_TABLES')"
	if c.limitTransactions { // MySQL takes this for a comment
		variables += " /*M!100300 , idle_transaction_timeout = " + seconds(transactionIdleTimeout) + " */"
	}
	for _, set := range []string{"SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED", variables} {
		if _, err := conn.(driver.ExecerContext).ExecContext(ctx, set, nil); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
	}
	return conn, nil
}
