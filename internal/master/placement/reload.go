package placement

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

// ruleFile tracks the reloads of the rules file. An invalid or missing file leaves the rules in
// effect unchanged.
type ruleFile struct {
	path string

	mu       sync.Mutex
	last     string // hash at the last poll
	handled  string // hash of the content last applied or rejected
	failed   error  // why that content was rejected, or nil
	failedAt time.Time

	reloads       *prometheus.CounterVec
	good          prometheus.Gauge
	scorerSeconds *prometheus.HistogramVec
}

func newRuleFile(path string) *ruleFile {
	return &ruleFile{
		path: path,
		reloads: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "paddock_scheduler_config_reloads_total", Help: "Reloads of the scheduler's rules file, by outcome.",
		}, []string{"outcome"}),
		good: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "paddock_scheduler_config_good",
			Help: "1 if the current rules file is in effect; 0 if it is invalid and the last valid one applies.",
		}),
		scorerSeconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "paddock_scheduler_external_seconds", Help: "Duration of calls to external scorers, by outcome.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 12),
		}, []string{"scorer", "outcome"}),
	}
}

func (f *ruleFile) collectors() []prometheus.Collector {
	return []prometheus.Collector{f.reloads, f.good, f.scorerSeconds}
}

func (f *ruleFile) observeScorer(scorer, outcome string, took time.Duration) {
	f.scorerSeconds.WithLabelValues(scorer, outcome).Observe(took.Seconds())
}

// read returns the file's content and its hash. A read error has a hash of its own.
func (f *ruleFile) read() (text []byte, hash string, err error) {
	if f.path == "" {
		return nil, "", nil
	}
	if text, err = config.ReadRulesFile(f.path); err != nil {
		return nil, "none: " + err.Error(), fault.Wrap(fault.BadConfig, err, "master.scheduler_config %q", f.path)
	}
	sum := sha256.Sum256(text)
	return text, hex.EncodeToString(sum[:8]), nil
}

// loadRules loads the rules at startup, where an invalid file is fatal.
func (pl *Placer) loadRules() error {
	f := pl.ruleFile
	text, hash, err := f.read()
	if err != nil {
		return err
	}
	r, err := pl.parseRules(text, hash, nil)
	if err != nil {
		return err
	}
	if pl.Admission, err = NewAdmissionQueue(r.document.Queue); err != nil {
		return err
	}
	f.last = hash
	f.handled = hash
	f.good.Set(1)
	pl.logWarnings(r)
	pl.Rules.Store(r)
	return nil
}

func (pl *Placer) parseRules(text []byte, hash string, older *Rules) (*Rules, error) {
	d, warnings, err := scheduler.ParseRules(text)
	if err != nil {
		return nil, fault.Wrap(fault.BadConfig, err, "%s", pl.ruleFile.path)
	}
	r, err := newRules(pl.HostStaleAfter, d, older, pl.ruleFile.observeScorer)
	if err != nil {
		return nil, err
	}
	r.hash = hash
	r.warnings = warnings
	r.since = time.Now()
	return r, nil
}

func (pl *Placer) logWarnings(r *Rules) {
	for _, w := range r.warnings {
		pl.Log.Warn("warning in the scheduler rules", slog.String("file", pl.ruleFile.path), slog.String("warning", w))
	}
}

// Run polls the rules file for hot reloads until ctx ends.
func (pl *Placer) Run(ctx context.Context) {
	if pl.ruleFile.path == "" {
		return
	}
	stop := periodic.Start(ctx, pl.ReloadInterval, func(context.Context) { pl.Reload(false) })
	<-ctx.Done()
	stop()
}

// Reload applies the file if it is new and valid. Unless now is set, two polls must see the same
// content, since the file may be half written.
func (pl *Placer) Reload(now bool) {
	f := pl.ruleFile
	text, hash, err := f.read() // The read is outside the lock, because a disk may be slow.
	f.mu.Lock()
	defer f.mu.Unlock()
	steady := now || hash == f.last
	f.last = hash
	if !steady || hash == f.handled {
		return
	}
	f.handled = hash
	older := pl.Rules.Load()
	if err == nil && hash == older.hash {
		f.markValid("") // The operator has undone a rejected change.
		pl.Log.Info("the scheduler rules file was restored", slog.String("file", f.path), slog.String("hash", hash))
		return
	}
	var r *Rules
	if err == nil {
		r, err = pl.parseRules(text, hash, older)
	}
	if err == nil {
		err = pl.Admission.Reconfigure(r.document.Queue)
	}
	if err != nil {
		f.failed = err
		f.failedAt = time.Now()
		f.good.Set(0)
		f.reloads.WithLabelValues("bad").Inc()
		pl.Log.Error("rejected the scheduler rules; the last valid ones stay in effect",
			slog.String("file", f.path), slog.String("error", err.Error()))
		return
	}
	pl.Rules.Store(r)
	if older.external != nil && older.external != r.external {
		older.external.Close()
	}
	f.markValid("good")
	pl.Log.Info("applied the scheduler rules", slog.String("file", f.path), slog.String("hash", hash))
	pl.logWarnings(r)
}

// markValid records that the file's content is in effect.
func (f *ruleFile) markValid(outcome string) {
	f.failed = nil
	f.failedAt = time.Time{}
	f.good.Set(1)
	if outcome != "" {
		f.reloads.WithLabelValues(outcome).Inc()
	}
}

func (pl *Placer) serveSchedulerConfig(r *http.Request) (client.SchedulerConfigResponse, error) {
	f, now := pl.ruleFile, pl.Rules.Load()
	text, err := now.document.YAML()
	c := client.SchedulerConfig{
		Path: f.path, Hash: now.hash, Since: now.since.UTC().Format(time.RFC3339), Valid: true, Warnings: now.warnings, Rules: string(text),
	}
	f.mu.Lock()
	if f.failed != nil {
		c.Valid = false
		c.Error = f.failed.Error()
		c.ErrorAt = f.failedAt.UTC().Format(time.RFC3339)
	}
	f.mu.Unlock()
	return client.SchedulerConfigResponse{Envelope: httpapi.OK(r, ""), Config: c}, err
}
