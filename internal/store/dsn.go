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

// pools are the connections of one database; none is open yet.
type pools struct {
	db    *sql.DB
	brief *sql.DB // of Attempt; db itself where rows have no locks
	locks *sql.DB // nil where a lock needs no connection
	scope string  // sets the locks of this database apart on its server

	idle map[*sql.DB]int // the limit on each pool's idle connections
}

// connect returns the dialect of o.DSN and its pools. No error shows any part of
// the DSN: it may hold a password anywhere.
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
	// Immediate transactions wait for each other in the database instead of
	// failing in the middle. Readers see the last commit and wait for nobody.
	source := "file:" + (&url.URL{Path: path}).EscapedPath() +
		"?_txlock=immediate&_pragma=busy_timeout(10000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)&_pragma=foreign_keys(1)"
	inner, err := sqlite.NewConnector(source)
	if err != nil {
		return dialect{}, pools{}, badDSN("rejected by the database driver")
	}
	db := sql.OpenDB(preparing{inner})
	return sqliteDialect, pools{db: db, brief: db}, nil
}

// maxSilence is how long the server keeps the transaction of a process that froze
// or lost its network. Its default is 8 hours, and a fenced write locks the lease:
// for that long nobody could renew it or take it over.
const maxSilence = 30 * time.Second

const (
	connLife   = 30 * time.Minute
	briefConns = 2
	// briefAnswerTime bounds the COMMIT of an Attempt, which no context can interrupt.
	briefAnswerTime = 10 * time.Second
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
	// The clock is read through the session's zone, which must know no hour
	// twice.
	if c.Params == nil {
		c.Params = map[string]string{}
	}
	c.Params["time_zone"] = "'+00:00'"
	c.Logger = &mysql.NopLogger{} // its errors reach us as errors
	c.Timeout = cmp.Or(c.Timeout, dialTimeout)
	c.ReadTimeout = cmp.Or(c.ReadTimeout, queryTimeout)
	c.WriteTimeout = cmp.Or(c.WriteTimeout, queryTimeout)
	locking, errLocking := mysql.NewConnector(c.Clone())
	if c.Params["wait_timeout"] == "" {
		c.Params["wait_timeout"] = strconv.Itoa(int(maxSilence.Seconds()))
	}
	inner, err := mysql.NewConnector(c.Clone())
	c.Params["innodb_lock_wait_timeout"] = "1" // the least that MySQL takes
	c.ReadTimeout = min(c.ReadTimeout, briefAnswerTime)
	impatient, errImpatient := mysql.NewConnector(c)
	if errors.Join(err, errLocking, errImpatient) != nil {
		return dialect{}, pools{}, badDSN("rejected by the database driver")
	}
	db, brief := sql.OpenDB(connector{inner}), sql.OpenDB(preparing{connector{impatient}})
	db.SetConnMaxIdleTime(maxSilence / 2)
	brief.SetConnMaxIdleTime(maxSilence / 2)
	brief.SetConnMaxLifetime(connLife)
	brief.SetMaxOpenConns(briefConns)
	// A lock pins its connection for as long as it is held: those that hold one
	// must not take the last from those that write.
	return mysqlDialect, pools{db: db, brief: brief, locks: sql.OpenDB(connector{locking}), scope: c.DBName + "."}, nil
}

// connector opens connections at READ COMMITTED: after a lock was waited for,
// later reads must see what it waited for. Set once for each connection, it
// costs no transaction a round trip; the variable that a DSN could set has two
// names in MySQL and MariaDB. They are strict whatever the server or the DSN
// says: otherwise an INSERT of many rows stores a fallen Fence as 0.
type connector struct{ driver.Connector }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	for _, set := range []string{
		"SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED",
		"SET SESSION sql_mode = CONCAT(@@sql_mode, ',STRICT_TRANS_TABLES')",
	} {
		if _, err := conn.(driver.ExecerContext).ExecContext(ctx, set, nil); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
	}
	return conn, nil
}
