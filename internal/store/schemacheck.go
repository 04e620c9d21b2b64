package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
)

// LatestFormat is the newest format of stored data that this version can read.
const LatestFormat = 4

// LatestStep returns the number of this version's last migration. Steps are numbered from 1, without gaps.
var LatestStep = sync.OnceValue(func() int { return len(migrationsOf("sqlite")) })

// checkMigrations compares the applied migrations with the embedded ones, and returns how many of those
// are applied. If all is true, each must be. The migrations of a later version only add, so they are
// accepted until the upgrade to it is finalized.
func (s *Store) checkMigrations(ctx context.Context, all bool) (applied int, _ error) {
	sums, err := s.appliedSteps(ctx)
	if err != nil {
		return 0, fault.Wrap(fault.SchemaUnknown, err, "schema")
	}
	for _, m := range migrationsOf(s.d.name) {
		sum, ok := sums[m.name]
		if !ok {
			continue
		}
		if sum != m.sum {
			return 0, fault.New(fault.SchemaUnknown, "schema step %s was applied with different content", m.name)
		}
		delete(sums, m.name)
		applied++
	}
	later := slices.Sorted(maps.Keys(sums))
	for i, name := range later {
		if applied < LatestStep() || !strings.HasPrefix(name, fmt.Sprintf("%04d_", applied+1+i)) {
			return 0, fault.New(fault.SchemaUnknown, "schema step %s", name)
		}
	}
	switch {
	case applied == LatestStep():
		return applied, s.checkRollback(ctx, later)
	case all:
		return 0, fault.New(fault.SchemaUnknown, "schema has %d of %d steps, and database.auto_migrate is off", applied, LatestStep())
	}
	return applied, nil
}

// appliedSteps returns the checksum of each applied migration, by name.
func (s *Store) appliedSteps(ctx context.Context) (_ map[string]string, err error) {
	rows, err := s.db.QueryContext(ctx, `SELECT name, sum FROM schema_step`)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	sums := map[string]string{}
	for rows.Next() {
		var name, sum string
		if err := rows.Scan(&name, &sum); err != nil {
			return nil, err
		}
		sums[name] = sum
	}
	return sums, rows.Err()
}

// checkRollback refuses a database that a later version has created or finalized. later names that
// version's migrations; it may have none.
func (s *Store) checkRollback(ctx context.Context, later []string) error {
	var format, step int
	err := s.db.QueryRowContext(ctx, `SELECT format, finalized_step FROM installation`).Scan(&format, &step)
	switch {
	case errors.Is(err, sql.ErrNoRows) && len(later) == 0: // a restore is in progress, which the readers of that row report
	case err != nil:
		return fault.Wrap(fault.StoreUnavailable, err, "schema step of the installation")
	case format > LatestFormat || step > LatestStep():
		return &fault.Error{
			Code:    fault.SchemaUnknown,
			Message: fmt.Sprintf("a later version has created this database or finalized its upgrade: it needs schema step %d and format %d, and this version has %d and %d", step, format, LatestStep(), LatestFormat),
			Remedy:  "run the later version, or restore a backup from before `paddock upgrade finalize`",
		}
	case len(later) > 0:
		s.log.InfoContext(ctx, "the database has the schema of a later version; this version works until that upgrade is finalized", slog.String("step", later[len(later)-1]))
	}
	return nil
}
