package redisconn_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/redisconn"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

func connect(t *testing.T, c config.Redis) *redis.Client {
	client := redisconn.New(c, 30*time.Second, 2)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func TestTLSAndUser(t *testing.T) {
	t.Parallel()
	cert := service.NewCertificate(t)
	addr := service.SecureRedis(t, cert, "user default off", "user paddock on >p@ss/w ~* &* +@all")
	good := config.Redis{URL: config.Secret("rediss://paddock:p%40ss%2Fw@" + addr + "/3"), CAFile: cert.File}
	if info, err := connect(t, good).ClientInfo(t.Context()).Result(); err != nil || info.User != "paddock" || info.DB != 3 {
		t.Fatalf("%+v, %v", info, err)
	}
	separate := config.Redis{URL: config.Secret("rediss://paddock@" + addr), Password: "p@ss/w", CAFile: cert.File}
	if err := connect(t, separate).Ping(t.Context()).Err(); err != nil {
		t.Errorf("with redis.password: %v", err)
	}
	for want, c := range map[string]config.Redis{
		"certificate": {URL: good.URL, CAFile: service.NewCertificate(t).File},
		"WRONGPASS":   {URL: good.URL, CAFile: cert.File, Password: "wrong"},
	} {
		if err := connect(t, c).Ping(t.Context()).Err(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if err := redisconn.Check(config.Redis{URL: good.URL, CAFile: cert.KeyFile}); !errors.Is(err, fault.BadConfig) {
		t.Errorf("a CA file without a certificate: %v", err)
	}
}

func TestSentinelFailover(t *testing.T) {
	t.Parallel()
	ctx, cert := t.Context(), service.NewCertificate(t)
	spaced := func(addr string) string { return strings.Replace(addr, ":", " ", 1) }
	common := "requirepass data\nmasterauth data\nrepl-diskless-sync-delay 0"
	first := service.SecureRedis(t, cert, common)
	second := service.SecureRedis(t, cert, common, "replicaof "+spaced(first))
	direct := func(password, addr string) *redis.Client {
		return connect(t, config.Redis{URL: config.Secret("rediss://:" + password + "@" + addr), CAFile: cert.File})
	}
	replica := direct("data", second)
	if err := direct("data", first).Set(ctx, "ready", 1, 0).Err(); err != nil {
		t.Fatal(err)
	}
	testkit.EventuallySucceeds(t, "replication", func() error { return replica.Get(ctx, "ready").Err() })
	sentinel := service.SecureRedis(t, cert, "requirepass watch", "sentinel monitor main "+spaced(first)+" 1", "sentinel auth-pass main data")

	client := connect(t, config.Redis{
		URL:    config.Secret("rediss+sentinel://:data@127.0.0.1:1," + sentinel + "/main"), // the first Sentinel is down
		CAFile: cert.File, SentinelPassword: "watch",
	})
	onServer := func(addr string) error {
		settings, err := client.ConfigGet(ctx, "tls-port").Result()
		if err == nil && !strings.HasSuffix(addr, ":"+settings["tls-port"]) {
			err = errors.New("connected to port " + settings["tls-port"])
		}
		return errors.Join(err, client.Set(ctx, "key", addr, 0).Err())
	}
	testkit.EventuallySucceeds(t, "write to the first master", func() error { return onServer(first) })
	admin := direct("watch", sentinel)
	testkit.EventuallySucceeds(t, "start a failover", func() error { return admin.Do(ctx, "SENTINEL", "FAILOVER", "main").Err() })
	testkit.EventuallySucceeds(t, "write to the new master", func() error { return onServer(second) })
}
