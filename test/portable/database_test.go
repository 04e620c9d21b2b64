package portable

import (
	"database/sql"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/store"
)

// backup is a consistent dump of the database.
type backup struct {
	volumes []string // of the users
	tables  []table
}

type table struct {
	name, columns string
	rows          [][]any
}

func (w *world) inDatabase(do func(*sql.Tx)) {
	db, err := sql.Open("mysql", strings.TrimPrefix(w.DSN, "mysql://"))
	w.Check(err)
	defer db.Close()
	tx, err := db.BeginTx(w.t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
	w.Check(err)
	do(tx)
	w.Check(tx.Commit())
}

func (w *world) query(tx *sql.Tx, query string) (all [][]any) {
	rows, err := tx.Query(query)
	w.Check(err)
	defer rows.Close()
	columns, err := rows.Columns()
	w.Check(err)
	for rows.Next() {
		values, pointers := make([]any, len(columns)), make([]any, len(columns))
		for i := range values {
			pointers[i] = &values[i]
		}
		w.Check(rows.Scan(pointers...))
		all = append(all, values)
	}
	w.Check(rows.Err())
	return all
}

// backUp keeps the last three backups. It drops those that lack a user's volume, because only a durable
// volume gets its name back.
func (w *world) backUp() {
	var b backup
	for _, u := range w.users {
		b.volumes = append(b.volumes, u.volume)
	}
	w.inDatabase(func(tx *sql.Tx) {
		for _, row := range w.query(tx, "SELECT table_name, GROUP_CONCAT('`', column_name, '`') FROM information_schema.columns "+
			"WHERE table_schema = DATABASE() AND extra NOT LIKE '% GENERATED' GROUP BY table_name") {
			t := table{name: "`" + string(row[0].([]byte)) + "`", columns: string(row[1].([]byte))}
			t.rows = w.query(tx, "SELECT "+t.columns+" FROM "+t.name)
			b.tables = append(b.tables, t)
		}
	})
	recent := w.backups[max(0, len(w.backups)-2):]
	w.backups = append(slices.DeleteFunc(recent, func(old backup) bool { return !slices.Equal(old.volumes, b.volumes) }), b)
}

func (w *world) restore(b backup) {
	w.inDatabase(func(tx *sql.Tx) {
		exec := func(statement string, args ...any) {
			_, err := tx.Exec(statement, args...)
			w.Check(err)
		}
		exec("SET foreign_key_checks = 0")
		for _, t := range b.tables {
			exec("DELETE FROM " + t.name)
			for rows := range slices.Chunk(t.rows, 200) {
				values := strings.Repeat(",("+store.Placeholders(len(rows[0]))+")", len(rows))[1:]
				exec("INSERT INTO "+t.name+" ("+t.columns+") VALUES "+values, slices.Concat(rows...)...)
			}
		}
	})
}
