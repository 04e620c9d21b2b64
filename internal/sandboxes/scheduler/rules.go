package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/input"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// Rules is a cluster's placement configuration. Its YAML document reuses the keys of other systems where
// they exist.
type Rules struct {
	Scheduler Config
	Affinity  AffinityConfig
	Retry     RetryConfig
	Breaker   BreakerConfig
	Queue     QueueConfig
	External  ExternalConfig
}

// ExternalConfig configures the external HTTP scorers.
type ExternalConfig struct {
	// Candidates is the number of top hosts sent to the scorers.
	Candidates int `yaml:"candidates"`
	// MaxInfluence is the most that all scorers together can change a host's score, out of 100.
	MaxInfluence float64  `yaml:"max_influence"`
	Scorers      []Scorer `yaml:"scorers"`
}

// Scorer configures one external scorer. Zero fields take their values from DefaultScorer.
type Scorer struct {
	Name    string        `yaml:"name"`
	URL     string        `yaml:"url"`
	Weight  float64       `yaml:"weight"` // relative to the other scorers that respond
	Timeout time.Duration `yaml:"timeout"`
	// InFlight limits concurrent calls. At the limit, the scorer is skipped.
	InFlight int `yaml:"max_in_flight"`
	// After Failures consecutive failures, the scorer is skipped for Cooldown and then probed by one call.
	Failures  int           `yaml:"failures"`
	Cooldown  time.Duration `yaml:"cooldown" alias:"pause"`
	OnFailure string        `yaml:"on_failure"` // open: ignore the scorer; closed: fail the placement
}

// DefaultScorer returns a scorer's default settings.
func DefaultScorer() Scorer {
	return Scorer{Weight: 1, Timeout: 200 * time.Millisecond, InFlight: 8, Failures: 5, Cooldown: 5 * time.Second, OnFailure: "open"}
}

// DefaultRules returns the rules of an empty document.
func DefaultRules() Rules {
	return Rules{
		Scheduler: DefaultConfig(), Retry: DefaultRetryConfig(), Breaker: DefaultBreakerConfig(), Queue: DefaultQueueConfig(),
		External: ExternalConfig{Candidates: 100, MaxInfluence: 30},
	}
}

func (c *ExternalConfig) check(errorf func(format string, args ...any)) {
	if c.Candidates < 1 || c.Candidates > 1000 {
		errorf("candidates %d: must be between 1 and 1000", c.Candidates)
	}
	if !(c.MaxInfluence > 0 && c.MaxInfluence <= 90) {
		errorf("max_influence %v: must be a percentage greater than 0 and at most 90", c.MaxInfluence)
	}
	if len(c.Scorers) > 8 {
		errorf("scorers: %d scorers: the limit is 8", len(c.Scorers))
	}
	names := map[string]bool{}
	for i := range c.Scorers {
		s, d := &c.Scorers[i], DefaultScorer()
		s.Weight = cmp.Or(s.Weight, d.Weight)
		s.Timeout = cmp.Or(s.Timeout, d.Timeout)
		s.InFlight = cmp.Or(s.InFlight, d.InFlight)
		s.Failures = cmp.Or(s.Failures, d.Failures)
		s.Cooldown = cmp.Or(s.Cooldown, d.Cooldown)
		s.OnFailure = cmp.Or(s.OnFailure, d.OnFailure)
		at := fmt.Sprintf("scorers[%d]", i)
		if !scorerName.MatchString(s.Name) || names[s.Name] {
			errorf("%s.name %.40q: must be unique and 1-64 characters of a-z, 0-9, _ and -", at, s.Name)
		}
		names[s.Name] = true
		if u, err := url.Parse(s.URL); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil {
			errorf("%s.url: must be an http:// or https:// URL without a username or password", at)
		}
		if !(s.Weight > 0 && s.Weight <= 1e6) {
			errorf("%s.weight %v: must be greater than 0 and at most 1000000", at, s.Weight)
		}
		if s.Timeout < time.Millisecond || s.Timeout > 2*time.Second {
			errorf("%s.timeout %s: must be between 1ms and 2s", at, s.Timeout)
		}
		if s.InFlight < 1 || s.InFlight > 1000 {
			errorf("%s.max_in_flight %d: must be between 1 and 1000", at, s.InFlight)
		}
		if s.Failures < 1 || s.Failures > 1000 {
			errorf("%s.failures %d: must be between 1 and 1000", at, s.Failures)
		}
		if s.Cooldown < time.Millisecond || s.Cooldown > time.Hour {
			errorf("%s.cooldown %s: must be between 1ms and 1h", at, s.Cooldown)
		}
		if s.OnFailure != "open" && s.OnFailure != "closed" {
			errorf("%s.on_failure %.20q: must be open or closed", at, s.OnFailure)
		}
	}
}

var scorerName = lazyregexp.New(`^[a-z0-9_-]{1,64}$`)

// ParseRules parses a rules document. Defaults come from DefaultRules, or from ClusterConfig with "base:
// cluster". It returns warnings for ineffective or risky settings. The error is a fault.BadConfig that
// lists every problem with its line.
func ParseRules(text []byte) (*Rules, []string, error) {
	if len(text) > maxRules {
		return nil, nil, fault.New(fault.BadConfig, "scheduler rules: the file has %d bytes: the limit is %d", len(text), maxRules)
	}
	body, syntaxErr := input.Tree(text)
	if syntaxErr != nil {
		return nil, nil, fault.Wrap(fault.BadConfig, syntaxErr, "scheduler rules")
	}
	var first document
	r := newReader()
	r.read("", body, reflect.ValueOf(&first).Elem())
	r = &reader{lines: r.lines, givenAsMap: r.givenAsMap, written: map[string]string{}}
	defaults := DefaultRules()
	switch first.Scheduler.Base {
	case "", "default":
	case "cluster":
		defaults.Scheduler = ClusterConfig()
	default:
		r.errs = append(r.errs, lineError{
			r.lines["scheduler.base"], fmt.Sprintf("scheduler.base %.40q: must be default or cluster", first.Scheduler.Base),
		})
	}
	d := documentOf(&defaults)
	r.read("", body, reflect.ValueOf(&d).Elem())
	rules := d.rules(r)
	rules.check(r)
	if d.Scheduler.Profile != "" || r.givenAsMap["scheduler.profiles"] {
		rules.selectProfile(d.Scheduler.Profile, r)
	}
	if len(r.errs) > 0 {
		return nil, r.warnings, r.error()
	}
	return rules, append(r.warnings, rules.warnings()...), nil
}

func newReader() *reader {
	return &reader{lines: map[string]int{}, givenAsMap: map[string]bool{}, written: map[string]string{}}
}

// error joins the errors in file order, without duplicates.
func (r *reader) error() error {
	slices.SortStableFunc(r.errs, func(a, b lineError) int { return cmp.Compare(a.line, b.line) })
	var all []error
	seen := map[string]bool{}
	for _, f := range r.errs {
		if text := f.String(); !seen[text] {
			seen[text] = true
			all = append(all, errors.New(text))
		}
	}
	return fault.Wrap(fault.BadConfig, errors.Join(all...), "scheduler rules")
}

// check compiles every section and records each error at its line.
func (r *Rules) check(in *reader) {
	var external errorList
	r.External.check(func(format string, args ...any) { external.errorf("external."+format, args...) })
	r.Scheduler.external = 0
	if len(r.External.Scorers) > 0 {
		r.Scheduler.external = r.External.MaxInfluence / 100
	}
	_, placer := New(r.Scheduler)
	_, affinity := NewAffinityPolicy(r.Affinity, nil)
	_, retry := NewRetryPolicy(r.Retry)
	_, breaker := NewBreakers(r.Breaker)
	_, queue := NewQueue(r.Queue)
	var all []string
	for _, err := range []error{errors.Join(external.all...), placer, affinity, retry, breaker, queue} {
		for _, e := range splitErrors(err) {
			all = append(all, strings.TrimPrefix(strings.TrimPrefix(e.Error(), "scheduler."), "scheduler "))
		}
	}
	for _, text := range all {
		in.addAtKey(text, all)
	}
}

// splitErrors returns the individual errors that err joins.
func splitErrors(err error) []error {
	if coded, ok := errors.AsType[*fault.Error](err); ok {
		err = coded.Cause
	}
	var list interface{ Unwrap() []error }
	switch {
	case errors.As(err, &list):
		return list.Unwrap()
	case err != nil:
		return []error{err}
	}
	return nil
}

// keyPaths maps keys of a Config to their paths under the document's scheduler section.
var keyPaths = map[string]string{
	"enable_filters": "filter.enable_filters", "relax": "filter.relax", "scarce_labels": "filter.scarce_labels",
	"node_max_mem_reserved": "filter.node_max_mem_reserved_in_mb",
	"enable_scorers":        "score.enable_scorers", "resource_weights": "score.resource_weights", "param_factor": "score.param_factor",
	"observer_share": "observer.share", "observer_hosts": "observer.hosts",
	"observer_time": "observer.time", "blind_share": "observer.degraded_reserve",
}

var (
	profileKey = regexp.MustCompile(`^profiles\[\d+\]\.`)
	keyPattern = regexp.MustCompile(`[a-z][a-z0-9_]*`)
)

// addAtKey records an error at the line of the key that starts its text. It skips errors that a profile
// only inherits, which all also lists without the profile's prefix.
func (r *reader) addAtKey(text string, all []string) {
	end := strings.IndexFunc(text, func(c rune) bool { return c == ' ' || c == ':' })
	if end < 0 {
		end = len(text)
	}
	profile := profileKey.FindString(text)
	key := strings.TrimPrefix(text[:end], profile)
	path := "scheduler." + profile + keyPath(key)
	if slices.Contains(retryKeys, key) {
		path = "cubelet_conf." + key
	}
	if profile != "" && slices.Contains(all, text[len(profile):]) && r.lines["scheduler."+profile+collectionPath(keyPath(key))] == 0 {
		return
	}
	line := r.line(path)
	for _, other := range keyPattern.FindAllString(text[end:], -1) {
		if line == 0 { // The error names several keys; use any of them.
			line = r.lines[path[:strings.LastIndexByte(path, '.')+1]+other]
		}
	}
	r.errs = append(r.errs, lineError{line, cmp.Or(r.written[path], path) + text[end:]})
}

// line returns the line of a key, or of its nearest ancestor in the file.
func (r *reader) line(path string) int {
	for path != "scheduler" && path != "cubelet_conf" {
		if n := r.lines[path]; n > 0 {
			return n
		}
		path = path[:max(0, strings.LastIndexAny(path, ".["))]
	}
	return 0
}

// collectionPath strips the list index or map key from a path.
func collectionPath(path string) string {
	path, _, _ = strings.Cut(path, "[")
	if segments := strings.Split(path, "."); len(segments) > 2 {
		path = segments[0] + "." + segments[1]
	}
	return path
}

func firstSegment(path string) string {
	segment, _, _ := strings.Cut(path, ".")
	segment, _, _ = strings.Cut(segment, "[")
	return segment
}

func keyPath(key string) string {
	segment := firstSegment(key)
	if to, ok := keyPaths[segment]; ok {
		return to + key[len(segment):]
	}
	if slices.Contains(filterKeys, segment) {
		return "filter." + key
	}
	return key
}

// selectProfile makes the named profile the fallback for unmatched requests. If profiles were given as a
// map, it drops the others that have no match conditions.
func (r *Rules) selectProfile(name string, in *reader) {
	c := &r.Scheduler
	var chosen *Profile
	if _, ok := builtInProfiles[name]; ok {
		chosen = &Profile{Name: name, Base: name}
	}
	var used []Profile
	for i, p := range c.Profiles {
		switch {
		case p.Name == name:
			chosen = &c.Profiles[i]
		case !in.givenAsMap["scheduler.profiles"] || p.InstanceType != "" || len(p.Labels) > 0:
			used = append(used, p)
		}
	}
	if name != "" && chosen == nil {
		in.errs = append(in.errs, lineError{
			in.lines["scheduler.profile"],
			fmt.Sprintf("scheduler.profile %.40q: must be in scheduler.profiles or one of the built-in profiles %s",
				name, joinKeys(builtInProfiles)),
		})
		return
	}
	if chosen != nil {
		used = append(used, *chosen)
	}
	c.Profiles = used
}

// warnings lists settings that are valid but risky.
func (r *Rules) warnings() []string {
	var all []string
	for _, g := range []string{"cpu", "mem", "disk", "slots"} {
		if !slices.Contains(r.Scheduler.Filters, g) {
			all = append(all,
				fmt.Sprintf("scheduler.filter.enable_filters omits %s: "+
					"creates will be sent to hosts that reject them for lack of capacity", g))
		}
	}
	for _, g := range []string{"excluded", "breaker", "health", "affinity", "driver"} {
		if !slices.Contains(r.Scheduler.Prefilters, g) {
			all = append(all, fmt.Sprintf("scheduler.prefilters omits %s: ineligible hosts may be chosen", g))
		}
	}
	if len(r.External.Scorers) == 0 && slices.ContainsFunc(r.Scheduler.Scores, func(w Weighted) bool { return w.Name == externalScore }) {
		all = append(all,
			"scheduler.score.enable_scorers has external_http_score, but scheduler.external has no scorers: every host gets the same score")
	}
	return all
}

// YAML returns the rules as a complete document.
func (r *Rules) YAML() ([]byte, error) {
	d := documentOf(r)
	b, err := yaml.MarshalWithOptions(d, yaml.UseSingleQuote(false))
	if err != nil {
		return nil, fault.Wrap(fault.Internal, err, "scheduler rules as YAML")
	}
	return b, nil
}

// mib converts bytes to MiB, rounding up.
func mib(n int64) int64 { return int64(math.Ceil(float64(n) / (1 << 20))) }
