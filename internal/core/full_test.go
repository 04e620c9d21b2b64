package core_test

import (
	"testing"

	"github.com/paddock-dev/paddock/internal/core"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/service"
)

func TestFullMariaDBIsReportedAsSuchAndLosesNothing(t *testing.T) {
	server := service.OwnMariaDB(t)
	server.Stop(t)
	server.Start(t, "--innodb-file-per-table=OFF", "--innodb-data-file-path=ibdata1:12M:autoextend:max:24M")
	w := &world{T: t, dsn: func() string { return server.DSN }}
	w.ok(migrate(server.DSN))
	w.open()
	r := w.found()
	p := r.withAgent()
	a, b := p.running().batch(1, "", fullRecord()), p.running().batch(1, "", fullRecord())

	err := r.sql("CREATE TABLE ballast (b LONGBLOB)")
	for i := 0; err == nil && i < 1000; i++ {
		err = r.sql("INSERT INTO ballast VALUES (REPEAT('x', 50000))")
	}
	r.fails(err, fault.DiskFull)
	both := []func() error{later(r.under("a"), a), later(r.under("b"), b)}
	r.leavesNothing(func() { r.is(r.group(both...), all{0, fault.DiskFull.Name, fault.DiskFull.Name}) })
	r.cloud = &core.Store{DB: r.cloud.DB, Signals: w, CallTime: r.cloud.CallTime} // not busy, so a write runs alone
	refused(r.under("a"), fault.DiskFull, a)

	r.ok(r.cloud.DB.Close())
	server.Stop(t)
	server.Start(t)
	r.serve(r.cloud)
	r.is(r.group(both...), all{2, "ok", "ok"})
}
