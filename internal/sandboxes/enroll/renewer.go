package enroll

import (
	"context"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
)

// Renewer rotates a host's certificate before it expires. With a configured token it also joins.
type Renewer struct {
	// Interval is the time between checks of the certificate, and the longest between two retries.
	Interval time.Duration
	Now      func() time.Time

	cfg     config.Config
	keyring *mtls.Keyring
	log     *slog.Logger
	wake    chan struct{}
}

// NewRenewer returns a Renewer, or fault.BadConfig if the host has not joined and is not configured to.
func NewRenewer(cfg config.Config, keyring *mtls.Keyring, log *slog.Logger) (*Renewer, error) {
	token, err := mtls.ConfiguredToken(cfg.TLS)
	if err != nil {
		return nil, err
	}
	if _, err := keyring.Certificate(); err != nil {
		if token == "" {
			return nil, &fault.Error{
				Code: fault.BadConfig, Message: "host " + cfg.Cubelet.NodeID + " has not joined the cluster", Cause: err,
				Remedy: "run `paddock host join` with a token from `paddock host token`, or set tls.join_token",
			}
		}
		if cfg.TLS.CAFile == "" && mtls.PinnedCA(token) == "" {
			return nil, fault.New(fault.BadConfig, "tls.ca_file: must be set unless the join token comes from `paddock host token`")
		}
	}
	return &Renewer{Interval: 10 * time.Second, Now: time.Now, cfg: cfg, keyring: keyring, log: log, wake: make(chan struct{}, 1)}, nil
}

// NotifyRejected tells the renewer that the master did not accept the host's certificate, or has other CAs.
func (r *Renewer) NotifyRejected() {
	select {
	case r.wake <- struct{}{}:
	default: // already pending
	}
}

// Run renews at once, which also fetches the current authorities, and then whenever it is due. It
// fails only if the host has no certificate and the master refuses to issue one.
func (r *Renewer) Run(ctx context.Context) error {
	retry, logged := backoff.New(min(200*time.Millisecond, r.Interval), r.Interval), ""
	for ctx.Err() == nil {
		err := r.renew(ctx)
		_, missing := r.keyring.Certificate()
		switch {
		case err == nil:
			logged = ""
			retry.Reset()
			r.waitUntilDue(ctx)
		case missing != nil && isRejected(err):
			return err
		case ctx.Err() == nil:
			if code := fault.Of(err).Name; code != logged {
				r.log.WarnContext(ctx, "failed to get this host's certificate from the master; retrying", logs.Err(err))
				logged = code
			}
			_ = retry.Wait(ctx) // the loop checks ctx
		}
	}
	return nil
}

func (r *Renewer) waitUntilDue(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
			return
		case <-time.After(r.Interval):
		}
		if own, err := r.keyring.Certificate(); err != nil || mtls.RenewalDue(own.Leaf, r.Now()) {
			return
		}
	}
}

func (r *Renewer) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer r.keyring.Reload()
	token, err := mtls.ConfiguredToken(r.cfg.TLS)
	if err != nil {
		r.log.WarnContext(ctx, "failed to read the join token; only a renewal is possible", logs.Err(err))
	}
	o := Options{Master: r.cfg.Master.Addr, Token: token, HostID: r.cfg.Cubelet.NodeID, DataDir: r.cfg.DataDir, CAFile: r.cfg.TLS.CAFile, now: r.Now}
	roots, err := readRoots(r.keyring.CAFile())
	if err != nil && o.CAFile == "" && token != "" {
		_, err = Join(ctx, o)
	} else if err == nil {
		err = o.obtain(ctx, roots)
	}
	return err
}
