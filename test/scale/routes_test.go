package scale_test

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/routing"
	"github.com/paddock-dev/paddock/test/scale"
	"github.com/paddock-dev/paddock/test/service"
)

func TestManyRoutesAreCheckedOnlyForAReason(t *testing.T) {
	r, ctx := newRig(t, sqlite(t), scale.Size{Hosts: 2, Running: 600, Sleeping: 5400, Templates: 20, Cached: 12, History: 100}), t.Context()
	server := redis.NewClient(&redis.Options{Addr: service.Redis(t)})
	defer server.Close()
	pub, key := &routing.Publisher{DB: &masterdb.DB{Store: r.DB}, Redis: server}, "bypass_host_proxy:"+scale.ID("i", r.History)
	repairs := func() bool {
		must(t, server.Del(ctx, key).Err())
		must(t, pub.SweepSteps()[0].Run(ctx))
		return server.Exists(ctx, key).Val() == 1
	}
	if !repairs() || repairs() {
		t.Error("only the first sweep must check all routes")
	}
	if must(t, server.Decr(ctx, "paddock:routes_synced").Err()); !repairs() {
		t.Error("Redis went back to an earlier state unnoticed")
	}
	r.exec(`UPDATE host SET registration = CAST(json_set(CAST(registration AS TEXT), '$.IP', '127.0.0.99') AS BLOB)`)
	if !repairs() || server.HGet(ctx, key, "HostIP").Val() != "127.0.0.99" {
		t.Error("the routes keep a host's old address")
	}
}
