package store

import (
	"database/sql"
	"errors"
	"slices"

	"github.com/go-sql-driver/mysql"
	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"
)

// dialect holds the differences between SQLite and MySQL. Its fields describe the database, never
// application policy. Prefer rewriting a query to adding a field.
type dialect struct {
	name             string
	read             sql.TxOptions // gives a View a consistent snapshot
	shared           string        // query suffix that takes shared row locks
	exclusive        string        // query suffix that takes exclusive row locks
	skip             string        // follows exclusive to skip locked rows
	byKey            string        // table hint that forces a primary key lookup
	byIndex          string        // format string of the table hint that forces an index
	orderedJoin      string        // an inner join that reads its left table first
	upsert           string        // follows an INSERT's values, and precedes the assignments for an existing row
	inserted         string        // format string of a column's inserted value in those assignments
	now              string        // the database's time in Unix microseconds; empty for the local clock
	text             string        // format string that reads bytes as UTF-8 text
	lower            string        // format string that lowercases text or bytes
	maxConns         int
	singleWriter     bool             // the database allows one writer at a time
	isDuplicate      func(error) bool // unique key violation
	isNullViolation  func(error) bool // NOT NULL violation
	isRetryable      func(error) bool // transient conflict, such as a deadlock
	isStatementError func(error) bool // caused by the statement, not by the server's state
	isDiskFull       func(error) bool
}

var sqliteDialect = dialect{
	name:             "sqlite",
	read:             sql.TxOptions{ReadOnly: true},
	byKey:            " INDEXED BY sqlite_autoindex_{table}_1",
	byIndex:          " INDEXED BY %s",
	orderedJoin:      " CROSS JOIN ",
	upsert:           " ON CONFLICT DO UPDATE SET ",
	inserted:         "excluded.%s",
	text:             "CAST(%s AS TEXT)",
	lower:            "LOWER(CAST(%s AS TEXT))",
	maxConns:         8,
	singleWriter:     true,
	isDuplicate:      sqliteError(extendedCode, sqlite3.SQLITE_CONSTRAINT_UNIQUE, sqlite3.SQLITE_CONSTRAINT_PRIMARYKEY),
	isNullViolation:  sqliteError(extendedCode, sqlite3.SQLITE_CONSTRAINT_NOTNULL),
	isRetryable:      sqliteError(primaryCode, sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED),
	isStatementError: sqliteError(primaryCode, sqlite3.SQLITE_ERROR, sqlite3.SQLITE_CONSTRAINT),
	isDiskFull:       sqliteError(extendedCode, sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR_SHMSIZE),
}

// Masks for SQLite's result codes.
const (
	primaryCode  = 0xff
	extendedCode = ^0
)

// sqliteError returns a test for errors whose masked result code is one of codes.
func sqliteError(mask int, codes ...int) func(error) bool {
	return func(err error) bool {
		e, ok := errors.AsType[*sqlite.Error](err)
		return ok && slices.Contains(codes, e.Code()&mask)
	}
}

var mysqlDialect = dialect{
	name:            "mysql",
	read:            sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true},
	shared:          " LOCK IN SHARE MODE", // accepted by both MySQL 8 and MariaDB
	exclusive:       " FOR UPDATE",
	skip:            " SKIP LOCKED",
	byKey:           " FORCE INDEX (PRIMARY)",
	byIndex:         " FORCE INDEX (%s)",
	orderedJoin:     " STRAIGHT_JOIN ",
	upsert:          " ON DUPLICATE KEY UPDATE ",
	inserted:        "VALUES(%s)",
	now:             "CAST(UNIX_TIMESTAMP(NOW(6)) * 1000000 AS SIGNED)",
	text:            "CONVERT(%s USING utf8mb4)",
	lower:           "CAST(LOWER(CONVERT(%s USING utf8mb4)) AS BINARY)",
	maxConns:        32,
	isDuplicate:     mysqlError(1062),
	isNullViolation: mysqlError(1048),
	isRetryable:     mysqlError(1213, 1205, 1020),
	isDiskFull:      mysqlError(1021, 1114),
	isStatementError: func(err error) bool {
		e, ok := errors.AsType[*mysql.MySQLError](err)
		return ok && !slices.Contains(serverErrors, e.Number)
	},
}

// mysqlError returns a test for errors with one of these numbers.
func mysqlError(numbers ...uint16) func(error) bool {
	return func(err error) bool {
		e, ok := errors.AsType[*mysql.MySQLError](err)
		return ok && slices.Contains(numbers, e.Number)
	}
}

// serverErrors are the MySQL errors that do not depend on the statement: too many connections, access
// denied, unknown database, lock conflicts, shutdown, a killed connection, a full disk and server timeouts.
var serverErrors = []uint16{
	1020, 1021, 1026, 1030, 1040, 1041, 1042, 1043, 1044, 1045, 1049, 1053, 1077, 1114, 1129, 1130, 1152, 1158, 1159, 1160, 1161,
	1203, 1205, 1206, 1213, 1226, 1290, 1317, 1836, 1927, 1969, 3024, 3100, 3101, 4031,
}
