package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Weighted is a score with its weight in the mean.
type Weighted struct {
	Name   string  `yaml:"name"`
	Weight float64 `yaml:"weight"`
}

// Config names the plugins in the order in which they run, and their limits.
type Config struct {
	Prefilters []string   `yaml:"prefilters"`
	Filters    []string   `yaml:"enable_filters"`
	Scores     []Weighted `yaml:"enable_scorers"`
	Pick       string     `yaml:"least_select_name"`
	// StaleAfter is the heartbeat age beyond which a host is not chosen.
	StaleAfter time.Duration `yaml:"stale_after"`
	// TopN restricts strategies other than highest to the N best hosts. 0 and -1 mean all feasible hosts.
	TopN int `yaml:"priority_select_num"`
	// BestOf is the sample size of best_of_k.
	BestOf int `yaml:"best_of"`
	// Factors contains the weights used by the weighted-average scores.
	Factors map[string]float64 `yaml:"resource_weights"`
	// ParamFactor scales the bonus of ActiveHosts and the penalty of NegativeHosts.
	ParamFactor   float64  `yaml:"param_factor"`
	ActiveHosts   []string `yaml:"active_white_list"`
	NegativeHosts []string `yaml:"negative_white_list"`
	// Scarce lists the labels whose hosts are reserved for requests that select them.
	Scarce []ScarceLabel `yaml:"scarce_labels"`
	// Relax lists soft filters to disable, in order, while no host is feasible. Resource and health filters
	// are never soft.
	Relax    []string  `yaml:"relax"`
	Limits   Limits    `yaml:",inline"`
	Profiles []Profile `yaml:"profiles"`

	// external is the external scorers' maximum share of a score, or 0 if there are none.
	external float64
}

// ScarceLabel reserves hosts for requests that select the label. If Values is empty, any value except
// "false" and "0" reserves the host.
type ScarceLabel struct {
	Key    string   `yaml:"label_key"`
	Values []string `yaml:"label_values"`
}

// Limits contains the thresholds of the filters. Zero means no limit unless noted otherwise.
type Limits struct {
	MaxCPUUtil float64 `yaml:"node_max_cpu_util"` // percent
	// MemReserved is the physical memory to keep free, in bytes. The overrides by instance type are in MiB
	// or a fraction of the host's memory. A reserve that would take all of a host's memory is reduced to a
	// tenth of that memory.
	MemReserved       int64             `yaml:"node_max_mem_reserved"`
	MemReservedByType map[string]string `yaml:"node_max_mem_reserved_conf"`
	MaxSandboxes      int64             `yaml:"node_max_mvm_num"` // for hosts that report no limit
	MaxByType         map[string]int64  `yaml:"node_max_mvm_num_conf"`
	SandboxShare      float64           `yaml:"mvm_num_reserve_num_percent"` // usable fraction of that limit; 0: all
	// lower bound of each host's create limit; 50 applies if both are 0
	Creates       int64         `yaml:"create_concurrent_limit"`
	DiskUsage     float64       `yaml:"disk_usage_max_percent"`
	LoadPerCPU    float64       `yaml:"max_load_per_cpu"`
	MetricStale   time.Duration `yaml:"metric_update_timeout"`
	LocalStale    time.Duration `yaml:"local_metric_update_timeout"`
	MetadataStale time.Duration `yaml:"metadata_timeout"`
	Masters       int           `yaml:"masters"` // masters that share the fleet; 0: 1

	// If at least ObserverHosts hosts, and more than ObserverShare of all, go stale together, the scheduler
	// assumes that heartbeat delivery has failed and enters degraded mode. For up to ObserverTime it uses
	// their last known state and keeps the fraction DegradedReserve of each host free.
	ObserverShare   float64       `yaml:"observer_share"` // 0 disables degraded mode
	ObserverHosts   int           `yaml:"observer_hosts"`
	ObserverTime    time.Duration `yaml:"observer_time"`
	DegradedReserve float64       `yaml:"blind_share"`
}

// Profile overrides the pipeline for matching requests. Empty fields are inherited from the built-in
// profile Base, and then from the Config.
type Profile struct {
	Name         string             `yaml:"name"`
	Base         string             `yaml:"base"`
	InstanceType string             `yaml:"instance_type"` // regular expression that matches the whole type; empty: any
	Labels       map[string]string  `yaml:"labels"`        // required request labels
	Filters      []string           `yaml:"enable_filters"`
	Dropped      []string           `yaml:"allow_dropped_filters"` // guards that Filters may leave out
	Scores       []Weighted         `yaml:"enable_scorers"`
	Factors      map[string]float64 `yaml:"resource_weights"`
	Pick         string             `yaml:"least_select_name"`
	TopN         int                `yaml:"priority_select_num"`
}

var builtInProfiles = map[string]Profile{
	"balanced_spread": {Scores: []Weighted{{"least_allocated", 1}, {"create_pressure", 1}}, Pick: "spread", TopN: 3},
	"template_locality_first": {
		Scores: []Weighted{{"template_locality", 5}, {"template_local_pressure", 2}, {"least_allocated", 1}}, Pick: "highest",
	},
	"binpack_utilization": {Scores: []Weighted{{"binpack_score", 3}, {"resource_fit_score", 1}}, Pick: "highest"},
	"burst_balance":       {Scores: []Weighted{{"create_concurrency_score", 2}, {"least_allocated", 1}}, Pick: "weighted", TopN: 8},
	"template_reuse": {
		Scores: []Weighted{{"template_locality", 3}, {"template_local_pressure", 1}, {"least_allocated", 1}}, Pick: "highest",
	},
	"mixed_binpack": {
		Scores: []Weighted{{"resource_fit_score", 2}, {"binpack_score", 1}, {"create_pressure", 1}}, Pick: "highest",
	},
}

// guards are the filters that a profile may omit only by listing them in Dropped.
var guards = []string{"cpu", "mem", "disk", "slots", "template_locality", "realtime_create_num"}

// DefaultConfig spreads load over the hosts that have the template.
func DefaultConfig() Config {
	return Config{
		Prefilters: []string{
			"excluded", "breaker", "health", "scope", "instance_type", "driver", "affinity", "topology_spread", "scarce", "mvm_limit",
		},
		Filters: []string{"template_locality", "cpu", "mem", "disk", "slots"},
		Scores: []Weighted{
			{"least_allocated", 1}, {"template_locality", 0.5}, {"create_pressure", 0.5}, {"affinity_score", 1}, {"topology_spread", 1},
		},
		Pick:       "highest",
		StaleAfter: 10 * time.Second,
		Scarce:     []ScarceLabel{{Key: "gpu"}},
		Limits: Limits{
			MaxSandboxes:  3000,
			ObserverShare: 0.5, ObserverHosts: 10, ObserverTime: time.Hour, DegradedReserve: 0.2,
		},
	}
}

// ClusterConfig extends DefaultConfig with the filters that need host metrics, and with limits for
// clusters.
func ClusterConfig() Config {
	c := DefaultConfig()
	c.Prefilters = append(c.Prefilters, "node_safety", "metric_stale", "local_metric_stale", "metadata_stale")
	c.Filters = append(c.Filters, "realtime_create_num", "disk_usage")
	c.Limits.MaxCPUUtil = 80
	c.Limits.MemReserved = 10240 << 20
	c.Limits.Creates = 100
	c.Limits.DiskUsage = 80
	c.Limits.LoadPerCPU = 1
	c.Limits.MetricStale = 300 * time.Second
	c.Limits.LocalStale = 300 * time.Second
	c.Limits.MetadataStale = 40 * time.Second
	return c
}

// Scheduler is a compiled Config. It is immutable and safe for concurrent use.
type Scheduler struct {
	limits   Limits
	stale    time.Duration
	scarce   []ScarceLabel
	profiles []*profile // the last one matches every request
	reserved map[string]reserve
}

// reserve is the memory to keep free on a host, in bytes or as a fraction.
type reserve struct {
	bytes int64
	share float64
}

// profile is a compiled pipeline.
type profile struct {
	name          string
	instanceType  *regexp.Regexp
	labels        map[string]string
	filters       []filter
	numPrefilters int // how many of filters are prefilters
	scores        []score
	inapplicable  []func(*cycle) bool // parallel to scores; nil if the score always applies
	weights       []float64           // of scores; they sum to 1
	names         []string            // of scores
	factors       []factorWeight
	pick          strategy
	topN          int
	bestOf        int
	relax         []string
	active        map[string]bool
	negative      map[string]bool
	bonus         float64 // for an active host, as a fraction of the mean score
	penalty       float64 // for a negative host, as a fraction of its own score
	needsList     bool    // selection needs the list of all feasible hosts
	cacheable     bool    // page results can be cached by request shape
}

// errorList collects configuration errors.
type errorList struct{ all []error }

func (f *errorList) errorf(format string, args ...any) {
	f.all = append(f.all, fmt.Errorf("scheduler "+format, args...))
}

// New compiles c. Every unknown name and bad number is reported at once, with
// code fault.BadConfig.
func New(c Config) (*Scheduler, error) {
	var f errorList
	s := &Scheduler{limits: c.Limits, stale: c.StaleAfter, scarce: c.Scarce, reserved: map[string]reserve{}}
	if c.StaleAfter <= 0 {
		f.errorf("stale_after %s: must be positive", c.StaleAfter)
	}
	s.compileLimits(c, &f)
	names := map[string]bool{"default": true}
	for i, p := range c.Profiles {
		at := fmt.Sprintf("profiles[%d]", i)
		if p.Name == "" || names[p.Name] {
			f.errorf("%s.name %q: must be set, unique and not default", at, p.Name)
		}
		names[p.Name] = true
		s.profiles = append(s.profiles, compileProfile(at+".", p, c, &f))
	}
	s.profiles = append(s.profiles, compileProfile("", Profile{Name: "default"}, c, &f))
	if len(f.all) > 0 {
		return nil, fault.Wrap(fault.BadConfig, errors.Join(f.all...), "scheduler configuration")
	}
	return s, nil
}

func (s *Scheduler) compileLimits(c Config, f *errorList) {
	l := &s.limits
	within := func(key string, x, lo, hi float64) {
		if !(x >= lo && x <= hi) { // Written this way, the check also rejects NaN.
			f.errorf("%s %v: must be between %v and %v", key, x, lo, hi)
		}
	}
	within("node_max_cpu_util", l.MaxCPUUtil, 0, 100)
	within("disk_usage_max_percent", l.DiskUsage, 0, 100)
	within("max_load_per_cpu", l.LoadPerCPU, 0, 1e6)
	within("mvm_num_reserve_num_percent", l.SandboxShare, 0, 1)
	within("observer_share", l.ObserverShare, 0, 1)
	within("blind_share", l.DegradedReserve, 0, 1)
	within("param_factor", c.ParamFactor, 0, 1)
	for _, n := range []struct {
		key   string
		value int64
	}{
		{"node_max_mem_reserved", l.MemReserved},
		{"node_max_mvm_num", l.MaxSandboxes},
		{"create_concurrent_limit", l.Creates},
		{"masters", int64(l.Masters)},
		{"observer_hosts", int64(l.ObserverHosts)},
		{"metric_update_timeout", int64(l.MetricStale)},
		{"local_metric_update_timeout", int64(l.LocalStale)},
		{"metadata_timeout", int64(l.MetadataStale)},
		{"observer_time", int64(l.ObserverTime)},
		{"best_of", int64(c.BestOf)},
	} {
		if n.value < 0 || n.value > maxAmount {
			f.errorf("%s %d: must be between 0 and 2^60", n.key, n.value)
		}
	}
	l.Masters = max(1, l.Masters)
	l.SandboxShare = cmp.Or(l.SandboxShare, 1)
	for _, kind := range slices.Sorted(maps.Keys(l.MaxByType)) {
		if l.MaxByType[kind] < 0 {
			f.errorf("node_max_mvm_num_conf.%s %d: must not be negative", kind, l.MaxByType[kind])
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(l.MemReservedByType)) {
		text := l.MemReservedByType[kind]
		x, err := strconv.ParseFloat(text, 64)
		if err != nil || !(x >= 0 && x <= 1<<40) {
			f.errorf("node_max_mem_reserved_conf.%s %q: must be a number of MiB or a fraction less than 1", kind, text)
			continue
		}
		if x < 1 {
			s.reserved[kind] = reserve{share: x}
		} else {
			s.reserved[kind] = reserve{bytes: min(maxAmount, int64(x)<<20)}
		}
	}
	for i, sc := range c.Scarce {
		if sc.Key == "" {
			f.errorf("scarce_labels[%d].label_key: must be set", i)
		}
	}
}

func compileProfile(at string, p Profile, c Config, f *errorList) *profile {
	if p.Base != "" {
		base, ok := builtInProfiles[p.Base]
		if !ok {
			f.errorf("%sbase %q is unknown: valid values are %s", at, p.Base, joinKeys(builtInProfiles))
		}
		p.Scores = orList(p.Scores, base.Scores)
		p.Pick = cmp.Or(p.Pick, base.Pick)
		p.TopN = cmp.Or(p.TopN, base.TopN)
	}
	if len(p.Filters) > 0 {
		for _, g := range guards {
			if slices.Contains(c.Filters, g) && !slices.Contains(p.Filters, g) && !slices.Contains(p.Dropped, g) {
				f.errorf("%senable_filters omits %s: if that is intended, list it in allow_dropped_filters", at, g)
			}
		}
	}
	p.Filters = orList(p.Filters, c.Filters)
	p.Scores = orList(p.Scores, c.Scores)
	p.Pick = cmp.Or(p.Pick, c.Pick)
	p.TopN = cmp.Or(p.TopN, c.TopN)
	out := &profile{name: p.Name, labels: p.Labels, topN: p.TopN, bestOf: cmp.Or(c.BestOf, 2), relax: c.Relax}
	if p.InstanceType != "" {
		var err error
		if _, err = regexp.Compile(p.InstanceType); err == nil { // Compile it alone first, so that it cannot close the group below.
			out.instanceType, err = regexp.Compile("^(?:" + p.InstanceType + ")$")
		}
		if err != nil {
			f.errorf("%sinstance_type: %v", at, err)
		}
	}
	out.compileFilters(at, c.Prefilters, p.Filters, f)
	out.compileScores(at, p.Scores, c.external, f)
	weights := maps.Clone(c.Factors)
	if weights == nil {
		weights = map[string]float64{}
	}
	maps.Copy(weights, p.Factors)
	out.compileFactors(at, weights, c.ParamFactor, f)
	out.active = asSet(c.ActiveHosts)
	out.negative = asSet(c.NegativeHosts)
	out.compilePick(at, p.Pick, f)
	out.cacheable = !out.needsList && !slices.ContainsFunc(out.names, func(name string) bool {
		return !slices.Contains(cacheableScores, name)
	})
	if len(out.filters) > maxFilters {
		f.errorf("%senable_filters: %d filters: the limit is %d", at, len(out.filters), maxFilters)
	}
	return out
}

func (p *profile) compileFilters(at string, pre, rest []string, f *errorList) {
	pre = withFilter(pre, rest, filterGPUHost)
	rest = withFilter(rest, pre, filterGPUs)
	for i, name := range slices.Concat(pre, rest) {
		key := fmt.Sprintf("%sprefilters[%d]", at, i)
		if i >= len(pre) {
			key = fmt.Sprintf("%senable_filters[%d]", at, i-len(pre))
		}
		plugin, ok := filters[name]
		if !ok {
			f.errorf("%s: filter %q is unknown: valid values are %s", key, name, joinKeys(filters))
			continue
		}
		if slices.ContainsFunc(p.filters, func(have filter) bool { return have.name == name }) {
			f.errorf("%s: filter %q is listed twice", key, name)
			continue
		}
		plugin.name = name
		p.filters = append(p.filters, plugin)
		if i < len(pre) {
			p.numPrefilters++
		}
	}
	for i, name := range p.relax {
		if plugin, ok := filters[name]; !ok || !plugin.soft {
			f.errorf("%srelax[%d]: %q is not a soft filter: valid values are %s", at, i, name, strings.Join(softFilters(), ", "))
		}
	}
}

func softFilters() []string {
	var soft []string
	for name, plugin := range filters {
		if plugin.soft {
			soft = append(soft, name)
		}
	}
	slices.Sort(soft)
	return soft
}

// externalScore is the plugin that applies the scores of external HTTP scorers.
const externalScore = "external_http_score"

// compileScores resolves the scores and normalizes their weights. The external score gets its maximum share
// unless it is listed with a lower weight.
func (p *profile) compileScores(at string, list []Weighted, external float64, f *errorList) {
	var sum, externalWeight float64
	for i, w := range list {
		sc, ok := scores[w.Name]
		if !ok {
			f.errorf("%senable_scorers[%d]: score %q is unknown: valid values are %s", at, i, w.Name, joinKeys(scores))
			continue
		}
		if slices.Contains(p.names, w.Name) {
			f.errorf("%senable_scorers[%d]: score %q is listed twice", at, i, w.Name)
		}
		// This form also rejects NaN.
		if !(w.Weight > 0 && w.Weight <= 1e6) {
			f.errorf("%senable_scorers[%d]: score %q has weight %v: must be greater than 0 and at most 1000000", at, i, w.Name, w.Weight)
		}
		p.scores = append(p.scores, sc)
		p.inapplicable = append(p.inapplicable, inapplicable[w.Name])
		p.weights = append(p.weights, w.Weight)
		p.names = append(p.names, w.Name)
		sum += w.Weight
		if w.Name == externalScore {
			externalWeight = w.Weight
		}
	}
	switch {
	case external == 0:
	case externalWeight == 0:
		w := 1.0 // It has the full weight if there is no other score.
		if sum > 0 {
			w = sum * external / (1 - external)
		}
		p.scores = append(p.scores, scores[externalScore])
		p.inapplicable = append(p.inapplicable, inapplicable[externalScore])
		p.weights = append(p.weights, w)
		p.names = append(p.names, externalScore)
		sum += w
	case externalWeight > sum*external*(1+1e-9):
		f.errorf("%senable_scorers: %s has %.1f percent of the total weight, but external.max_influence allows %.1f",
			at, externalScore, 100*externalWeight/sum, 100*external)
	}
	for i := range p.weights {
		p.weights[i] /= sum
	}
}

func (p *profile) compileFactors(at string, weights map[string]float64, param float64, f *errorList) {
	var sum float64
	for _, name := range slices.Sorted(maps.Keys(weights)) {
		w := weights[name]
		if !(w >= 0 && w <= 1e6) {
			f.errorf("%sresource_weights.%s %v: must be between 0 and 1000000", at, name, w)
			continue
		}
		switch name {
		case "active_whitelist":
			p.bonus = w * cmp.Or(param, 0.015)
			continue
		case "negative_whitelist":
			p.penalty = min(1, w*cmp.Or(param, 0.015))
			continue
		}
		fn, ok := factors[name]
		if !ok {
			f.errorf("%sresource_weights: factor %q is unknown: valid values are %s", at, name, joinKeys(factors))
			continue
		}
		if w > 0 {
			p.factors = append(p.factors, factorWeight{fn, w})
			sum += w
		}
	}
	for i := range p.factors {
		p.factors[i].weight /= sum
	}
	for _, name := range []string{"real_time_weighted_average", "multi_factor_weighted_average"} {
		if slices.Contains(p.names, name) && len(p.factors) == 0 {
			f.errorf("%sresource_weights: score %q needs at least one factor: valid values are %s", at, name, joinKeys(factors))
		}
	}
}

func (p *profile) compilePick(at, name string, f *errorList) {
	pick, ok := strategies[name]
	if !ok {
		f.errorf("%sleast_select_name: strategy %q is unknown: valid values are %s", at, name, joinKeys(strategies))
	}
	if p.topN < -1 {
		f.errorf("%spriority_select_num %d: must be -1 (all) or more", at, p.topN)
	}
	p.pick = pick
	p.needsList = pick.choose != nil || p.bonus > 0 && len(p.active) > 0 || p.penalty > 0 && len(p.negative) > 0
}

func orList[T any](own, other []T) []T {
	if len(own) > 0 {
		return own
	}
	return other
}

func asSet(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, n := range names {
		set[n] = true
	}
	return set
}

func joinKeys[T any](m map[string]T) string {
	return strings.Join(slices.Sorted(maps.Keys(m)), ", ")
}
