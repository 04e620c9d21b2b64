package cubelet

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	step      *prometheus.HistogramVec
	create    prometheus.Histogram
	rejected  *prometheus.CounterVec
	exited    *prometheus.CounterVec
	sandboxes prometheus.Gauge
	evictions prometheus.Counter
	warm      prometheus.Gauge
	starts    *prometheus.CounterVec
}

func newMetrics(r prometheus.Registerer) metrics {
	buckets := prometheus.ExponentialBuckets(0.0005, 2, 16)
	m := metrics{
		step: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "paddock_sandbox_step_seconds", Help: "Duration of each step of a sandbox's start.", Buckets: buckets,
		}, []string{"step"}),
		create: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "paddock_host_create_seconds", Help: "Time from the start of a create until the sandbox is ready.", Buckets: buckets,
		}),
		rejected: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "paddock_sandbox_refusals_total", Help: "Creates that the host rejected, by fault code.",
		}, []string{"code"}),
		exited: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "paddock_host_deaths_total", Help: "Sandboxes that exited on their own, by cause.",
		}, []string{"cause"}),
		sandboxes: prometheus.NewGauge(prometheus.GaugeOpts{Name: "paddock_sandboxes", Help: "Sandboxes on this host."}),
	}
	m.warm = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "paddock_warm_sandboxes", Help: "Warm sandboxes that are starting, ready or being removed.",
	})
	m.starts = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "paddock_sandbox_starts_total",
		Help: "Sandbox starts by method: warm (claimed a warm sandbox), warm_failed (the claim failed), cold (booted) or restored (from a memory image).",
	}, []string{"how"})
	m.evictions = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "paddock_template_cache_evictions_total", Help: "Artifacts of on-demand templates that this host evicted.",
	})
	r.MustRegister(m.step, m.evictions, m.create, m.rejected, m.exited, m.sandboxes, m.warm, m.starts)
	return m
}

func (c *Cubelet) registerNetworkMetrics(r prometheus.Registerer) {
	r.MustRegister(
		prometheus.NewCounterFunc(
			prometheus.CounterOpts{
				Name: "paddock_network_rules_lost_total",
				Help: "Times that another program removed or changed the nftables rules of the sandboxes.",
			},
			func() float64 {
				lost, _ := c.nets.RuleCounts()
				return float64(lost)
			}),
		prometheus.NewCounterFunc(
			prometheus.CounterOpts{Name: "paddock_network_rules_restored_total", Help: "Times that lost nftables rules were restored."},
			func() float64 {
				_, restored := c.nets.RuleCounts()
				return float64(restored)
			}))
}

func (c *Cubelet) registerCacheMetrics(r prometheus.Registerer) {
	r.MustRegister(
		prometheus.NewGaugeFunc(
			prometheus.GaugeOpts{
				Name: "paddock_template_cache_bytes", Help: "Size of the on-demand templates on this host, including fetches in progress.",
			},
			func() float64 { return float64(c.images.CacheUsage().Bytes) }),
		prometheus.NewGaugeFunc(
			prometheus.GaugeOpts{Name: "paddock_template_cache_limit_bytes", Help: "Size limit of the on-demand templates on this host."},
			func() float64 { return float64(c.images.CacheUsage().Limit) }))
}
