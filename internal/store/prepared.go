package store

import (
	"context"
	"database/sql/driver"
	"errors"
)

// maxPrepared is how many statements one connection keeps.
const maxPrepared = 256

// preparing opens connections that parse each statement once. For SQLite,
// parsing a short statement costs about as much as running it. For MySQL it spares
// statements of many rows the escaping and lexing of their values.
type preparing struct{ driver.Connector }

// session is what database/sql asks of a connection besides statements.
type session interface {
	driver.Conn
	driver.ConnBeginTx
	driver.Pinger
	driver.SessionResetter
	driver.Validator
}

func (p preparing) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := p.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &preparedConn{session: conn.(session), idle: map[string]driver.Stmt{}}, nil
}

// preparedConn keeps statements that are not in use. database/sql never calls a
// connection from two goroutines at once.
type preparedConn struct {
	session
	idle map[string]driver.Stmt
}

func (c *preparedConn) take(ctx context.Context, query string) (driver.Stmt, error) {
	if s := c.idle[query]; s != nil {
		delete(c.idle, query)
		return s, nil
	}
	return c.session.(driver.ConnPrepareContext).PrepareContext(ctx, query)
}

// put keeps s for the next use, unless this one ended in failed.
func (c *preparedConn) put(query string, s driver.Stmt, failed error) error {
	if failed != nil || c.idle[query] != nil {
		_ = s.Close() // it would repeat failed, which must reach the caller as it is
		return failed
	}
	for other, old := range c.idle { // any one makes room
		if len(c.idle) >= maxPrepared {
			delete(c.idle, other)
			failed = old.Close()
		}
		break
	}
	c.idle[query] = s
	return failed
}

func (c *preparedConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if len(args) == 0 { // schema changes and pragmas, some of which act when they are parsed
		return c.session.(driver.ExecerContext).ExecContext(ctx, query, nil)
	}
	s, err := c.take(ctx, query)
	if err != nil {
		return nil, err
	}
	result, err := s.(driver.StmtExecContext).ExecContext(ctx, args)
	return result, c.put(query, s, err)
}

func (c *preparedConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	if len(args) == 0 {
		return c.session.(driver.QueryerContext).QueryContext(ctx, query, nil)
	}
	s, err := c.take(ctx, query)
	if err != nil {
		return nil, err
	}
	rows, err := s.(driver.StmtQueryContext).QueryContext(ctx, args)
	if err != nil {
		return nil, c.put(query, s, err)
	}
	return preparedRows{rows, func(err error) error { return c.put(query, s, err) }}, nil
}

func (c *preparedConn) Close() (err error) {
	for _, s := range c.idle {
		err = errors.Join(err, s.Close())
	}
	clear(c.idle)
	return errors.Join(err, c.session.Close())
}

type preparedRows struct {
	driver.Rows
	done func(error) error
}

func (r preparedRows) Close() error { return r.done(r.Rows.Close()) }
