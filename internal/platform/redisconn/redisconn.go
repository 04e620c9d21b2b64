// Package redisconn connects to Redis, directly or through Sentinel, with or without TLS.
package redisconn

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

// New returns a client that has not connected yet. Each step of a call takes at most timeout,
// and no command is retried: a retry could publish twice.
func New(c config.Redis, timeout time.Duration, poolSize int) *redis.Client {
	s, _ := c.Server() // the dialer reports the error
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		secure, err := tlsConfig(c)
		if err != nil {
			return nil, err
		}
		plain := &net.Dialer{Timeout: timeout}
		if secure == nil {
			return plain.DialContext(ctx, network, addr)
		}
		return (&tls.Dialer{NetDialer: plain, Config: secure}).DialContext(ctx, network, addr)
	}
	o := &redis.UniversalOptions{
		Addrs: s.Addrs, MasterName: s.Master, DB: s.DB, Dialer: dial,
		Username: s.User, Password: s.Password.Reveal(), SentinelPassword: c.SentinelPassword.Reveal(),
		DialTimeout: timeout, ReadTimeout: timeout, WriteTimeout: timeout, PoolTimeout: timeout,
		MaxRetries: -1, ContextTimeoutEnabled: true, PoolSize: poolSize,
	}
	if s.Master != "" {
		return redis.NewFailoverClient(o.Failover())
	}
	return redis.NewClient(o.Simple())
}

// Check returns fault.BadConfig if no connection could ever succeed with these settings.
func Check(c config.Redis) error {
	_, err := tlsConfig(c)
	return err
}

// tlsConfig returns nil for plain TCP. It reads the CA file, so a new one needs no restart.
func tlsConfig(c config.Redis) (*tls.Config, error) {
	s, err := c.Server()
	if err != nil {
		return nil, fault.Wrap(fault.BadConfig, err, "redis.url")
	}
	if !s.TLS {
		return nil, nil
	}
	roots, err := config.ReadCAs("redis.ca_file", c.CAFile)
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, err
}

// LogTo sends the Redis library's own messages to log at debug level, instead of to standard
// error. The callers of New report outages themselves.
func LogTo(log *slog.Logger) { redis.SetLogger(logger{log}) }

type logger struct{ log *slog.Logger }

func (l logger) Printf(ctx context.Context, format string, v ...any) {
	l.log.DebugContext(ctx, "Redis client", slog.String("message", fmt.Sprintf(format, v...)))
}
