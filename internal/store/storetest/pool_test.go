package storetest_test

import (
	"testing"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/test/service"
)

func TestReusedDatabaseHasANewInstallation(t *testing.T) {
	var seen []installdb.Installation
	for _, name := range []string{"new", "reused"} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			s, err := store.Open(ctx, store.Options{DSN: storetest.MigratedMySQL(t, service.KeptMariaDB)})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = s.Close() }()
			if err := s.Update(ctx, func(tx *store.Tx) error {
				i, err := installdb.Get(ctx, tx)
				if err == nil {
					seen = append(seen, i)
					_, err = tx.Exec(ctx, `UPDATE installation SET format = 3, finalized_step = 1, recovered_us = 1, rewound_us = 1, discard_us = 1, counted_us = 1, summed_us = 1`)
				}
				return err
			}); err != nil {
				t.Fatal(err)
			}
		})
	}
	if len(seen) == 2 && seen[0] != seen[1] {
		t.Errorf("new: %+v\nreused: %+v", seen[0], seen[1])
	}
}
