package store_test

import (
	"testing"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/test/service"
)

func TestOnlyAnOlderDatabaseCountsAsUpgraded(t *testing.T) {
	for name, dsn := range map[string]string{"sqlite": "sqlite:" + service.SQLiteFile(t), "mariadb": service.MariaDB(t)} {
		expect := func(want bool) {
			t.Helper()
			for _, format := range []int{1, store.Format2, 1} { // further starts change nothing
				if got, err := open(t, dsn).UpgradedFrom(t.Context(), format); got != want || err != nil {
					t.Errorf("%s: upgraded from format %d: %t, %v; want %t", name, format, got, err, want)
				}
			}
		}
		expect(false)
		s := open(t, dsn)
		err := s.Update(t.Context(), func(tx *store.Tx) error {
			for _, backToStep10 := range []string{`DELETE FROM goose_db_version WHERE version_id > 10`, `DELETE FROM schema_step WHERE name > '0011'`} {
				if _, err := tx.Exec(t.Context(), backToStep10); err != nil {
					return err
				}
			}
			return storetest.DropColumnsAfter(t.Context(), s, tx, 10)
		})
		if err != nil {
			t.Fatal(err)
		}
		expect(true)
	}
}
