package console_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/frontends/console"
	"github.com/paddock-dev/paddock/internal/master"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/test/console/consoletest"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

var operatorKey = "e2b_" + strings.Repeat("ab", 20)

var must = testkit.Must

// rig is a real master without hosts. Routes added to mux replace the master's.
type rig struct {
	t   *testing.T
	cfg config.Config
	db  *store.Store
	mux *http.ServeMux
	api *client.Client
}

func newRig(t *testing.T) *rig {
	tier.Integration(t)
	t.Parallel()
	return rigOn(t, storetest.MigratedSQLite(t, service.SQLiteFile(t)))
}

func onBoth(t *testing.T, test func(*testing.T, *rig)) {
	tier.Integration(t)
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { test(t, newRig(t)) })
	t.Run("mariadb", func(t *testing.T) { test(t, rigOn(t, storetest.MigratedMySQL(t, service.KeptMariaDB))) })
}

func rigOn(t *testing.T, dsn string) *rig {
	db, err := store.Open(t.Context(), store.Options{DSN: dsn, AutoMigrate: true})
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	r := &rig{t: t, cfg: config.Default(), db: db, mux: http.NewServeMux()}
	r.cfg.Auth = config.Auth{APIKey: config.Secret(operatorKey), CallbackToken: "callback", HostToken: "host"}
	m, err := master.New(master.Deps{Config: r.cfg, Store: db, Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
	must(t, err)
	r.mux.Handle("/", m.Handler())
	direct := httptest.NewServer(r.mux)
	t.Cleanup(direct.Close)
	r.api = client.New(direct.URL, operatorKey)
	return r
}

// start serves a new console with the rig's configuration, and returns a browser without a session.
func (r *rig) start(change ...func(*console.Timings)) (b consoletest.Browser, stop func()) {
	c, err := console.New(console.Deps{Config: r.cfg.Console, Auth: r.cfg.Auth, Master: r.mux, Store: r.db, Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
	must(r.t, err)
	c.Timings.Recheck = 50 * time.Millisecond
	for _, f := range change {
		f(&c.Timings)
	}
	server := httptest.NewServer(c)
	ctx, cancel := context.WithCancel(r.t.Context())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		if err := c.Run(ctx); err != nil {
			r.t.Error(err)
		}
	}()
	stop = func() { cancel(); testkit.Receive(r.t, "the console to stop", stopped) }
	r.t.Cleanup(func() { stop(); server.Close() })
	return consoletest.New(r.t, server.URL), stop
}

func (r *rig) browser(change ...func(*console.Timings)) consoletest.Browser {
	b, _ := r.start(change...)
	return b
}

func (r *rig) key(q client.KeyCreateRequest) *client.Key {
	k, err := r.api.CreateKey(r.t.Context(), q)
	must(r.t, err)
	return k
}

// age moves the expiries in a table into the past, as if time had passed.
func (r *rig) age(table string, d time.Duration) {
	must(r.t, r.db.Update(r.t.Context(), func(tx *store.Tx) error {
		_, err := tx.Exec(r.t.Context(), `UPDATE `+table+` SET expires_us = expires_us - ? WHERE expires_us > 0`, d.Microseconds())
		return err
	}))
}
