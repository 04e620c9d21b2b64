package store

import (
	"context"
	"database/sql"
	"sync"
)

// maxPrepared bounds the cache: lists of placeholders make statements of any length.
const maxPrepared = 256

// prepared caches SQLite's compiled statements: parsing is about half of the CPU time of a short transaction.
// The statements close with their connections. A nil cache prepares nothing.
type prepared struct {
	db *sql.DB

	mu     sync.RWMutex
	byText map[string]*sql.Stmt
}

// find returns the statement of query; without one, wanted says whether there is room for it.
func (p *prepared) find(query string) (stmt *sql.Stmt, wanted bool) {
	if p == nil {
		return nil, false
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	stmt = p.byText[query]
	return stmt, stmt == nil && len(p.byText) < maxPrepared
}

// learn prepares queries. It takes a connection, so the caller must hold none: the pool may have no second one.
func (p *prepared) learn(ctx context.Context, queries []string) {
	for _, query := range queries {
		if _, wanted := p.find(query); !wanted {
			continue
		}
		stmt, err := p.db.PrepareContext(ctx, query) //nolint:sqlclosecheck // the cache keeps it
		if err != nil {
			continue // it runs unprepared, and its caller sees what is wrong
		}
		p.mu.Lock()
		keep := p.byText[query] == nil && len(p.byText) < maxPrepared
		if keep {
			p.byText[query] = stmt
		}
		p.mu.Unlock()
		if !keep {
			_ = stmt.Close() // never used
		}
	}
}

// statement returns query prepared for tx, or nil. One that the cache lacks is prepared after the commit.
func (tx *Tx) statement(ctx context.Context, query string) *sql.Stmt {
	stmt, wanted := tx.cache.find(query)
	if wanted {
		tx.unprepared = append(tx.unprepared, query)
	}
	if stmt == nil {
		return nil
	}
	return tx.tx.StmtContext(ctx, stmt) // it closes with the transaction
}

func (tx *Tx) exec(ctx context.Context, query string, args []any) (sql.Result, error) {
	if stmt := tx.statement(ctx, query); stmt != nil {
		return stmt.ExecContext(ctx, args...)
	}
	return tx.tx.ExecContext(ctx, query, args...)
}

func (tx *Tx) query(ctx context.Context, query string, args []any) (*sql.Rows, error) {
	if stmt := tx.statement(ctx, query); stmt != nil {
		return stmt.QueryContext(ctx, args...)
	}
	return tx.tx.QueryContext(ctx, query, args...)
}

func (tx *Tx) queryRow(ctx context.Context, query string, args []any) *sql.Row {
	if stmt := tx.statement(ctx, query); stmt != nil {
		return stmt.QueryRowContext(ctx, args...)
	}
	return tx.tx.QueryRowContext(ctx, query, args...)
}
