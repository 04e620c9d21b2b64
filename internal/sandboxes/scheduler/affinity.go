package scheduler

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/input"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// Operator compares a label of a host with the values of a requirement.
type Operator string

// The operators. Gt and Lt are inclusive and apply only to LabelMemory and LabelCores. NotIn matches a host
// without the label.
const (
	In           Operator = "In"
	NotIn        Operator = "NotIn"
	Exists       Operator = "Exists"
	DoesNotExist Operator = "DoesNotExist"
	Gt           Operator = "Gt"
	Lt           Operator = "Lt"
)

// Requirement is one condition on a label.
type Requirement struct {
	Key      string   `json:"key"`
	Operator Operator `json:"operator"`
	Values   []string `json:"values"`

	amount int64 // parsed operand of Gt and Lt
}

// Term matches hosts that meet all of its requirements. An empty Term matches every host.
type Term []Requirement

// Preferred is a term that raises the score of matching hosts.
type Preferred struct {
	Term   Term
	Weight int // 1..100
}

// Spread distributes a group of sandboxes over the values of a label, such as the zone.
type Spread struct {
	Key string
	// MaxSkew is the most by which a domain, including the new sandbox, may exceed the least used domain.
	MaxSkew int
	Hard    bool              // filter out hosts that would exceed MaxSkew, in addition to scoring
	Labels  map[string]string // the group's labels; informational
	Peers   map[host.ID]int   // the group's sandboxes per host
}

// Affinity contains a request's placement constraints. It is read-only once Checked has returned it.
type Affinity struct {
	Terms     []Term // a host must match one of them; empty: any host
	Preferred []Preferred
	Spread    []Spread

	checked bool
}

// Limits per request.
const (
	maxRequirements = 20 // per term; a selector may use half
	maxValues       = 50
	maxTerms        = 10
	maxSelectorText = 4 << 10
)

// Checked validates a and returns a copy prepared for the scheduler, or fault.InvalidInput listing every
// error. The caller must not modify a afterwards.
func (a Affinity) Checked() (*Affinity, error) {
	var errs []error
	errorf := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if len(a.Terms) > maxTerms || len(a.Preferred) > maxTerms || len(a.Spread) > maxTerms {
		errorf("affinity has more than %d terms of one kind", maxTerms)
	}
	a.Terms = slices.Clone(a.Terms)
	a.Preferred = slices.Clone(a.Preferred)
	for i, t := range a.Terms {
		a.Terms[i] = t.check(fmt.Sprintf("term %d", i), errorf)
	}
	for i, p := range a.Preferred {
		at := fmt.Sprintf("preferred term %d", i)
		a.Preferred[i].Term = p.Term.check(at, errorf)
		if p.Weight < 1 || p.Weight > 100 {
			errorf("%s: weight %d must be between 1 and 100", at, p.Weight)
		}
	}
	for _, s := range a.Spread {
		if s.Key == "" || s.MaxSkew < 1 {
			errorf("spread over %q with max skew %d: needs a label and a skew of at least 1", s.Key, s.MaxSkew)
		}
		for id, n := range s.Peers {
			if n < 0 {
				errorf("spread over %q: host %s has %d peers", s.Key, id, n)
			}
		}
	}
	if len(errs) > 0 {
		return nil, fault.Wrap(fault.InvalidInput, errors.Join(errs...), "affinity")
	}
	a.checked = true
	return &a, nil
}

func (t Term) check(at string, errorf func(string, ...any)) Term {
	if len(t) > maxRequirements {
		errorf("%s has %d requirements: the limit is %d", at, len(t), maxRequirements)
	}
	t = slices.Clone(t)
	for i := range t {
		if err := t[i].check(); err != nil {
			errorf("%s: %w", at, err)
		}
	}
	return t
}

func (r *Requirement) check() (err error) {
	switch {
	case r.Key == "":
		return errors.New("a requirement has no label key")
	case len(r.Values) > maxValues:
		return fmt.Errorf("label %.80q has %d values: the limit is %d", r.Key, len(r.Values), maxValues)
	}
	switch r.Operator {
	case In, NotIn:
		if len(r.Values) == 0 {
			return fmt.Errorf("label %.80q: %s needs a value", r.Key, r.Operator)
		}
	case Exists, DoesNotExist:
		if len(r.Values) > 0 {
			return fmt.Errorf("label %.80q: %s takes no value", r.Key, r.Operator)
		}
	case Gt, Lt:
		if len(r.Values) != 1 {
			return fmt.Errorf("label %.80q: %s takes exactly one value", r.Key, r.Operator)
		}
		switch r.Key {
		case LabelMemory:
			r.amount, err = sandbox.Bytes(r.Values[0], "")
		case LabelCores:
			r.amount, err = sandbox.MilliCPU(r.Values[0])
		default:
			return fmt.Errorf("label %.80q is not numeric: %s applies only to %s and %s", r.Key, r.Operator, LabelMemory, LabelCores)
		}
	default:
		return fmt.Errorf("label %.80q: operator %.20q is unknown: use In, NotIn, Exists, DoesNotExist, Gt or Lt", r.Key, r.Operator)
	}
	return err
}

// ParseSelector parses a JSON list of requirements on built-in or allowed labels. It returns
// fault.InvalidInput for invalid text.
func ParseSelector(text string, allowed []string) (Term, error) {
	if len(text) > maxSelectorText {
		return nil, fault.New(fault.InvalidInput, "selector has %d bytes: the limit is %d", len(text), maxSelectorText)
	}
	dec := json.NewDecoder(strings.NewReader(text))
	dec.DisallowUnknownFields()
	var t Term
	if err := dec.Decode(&t); err != nil {
		return nil, fault.Wrap(fault.InvalidInput, input.JSONError(err), "selector: must be a JSON list of {key, operator, values}")
	}
	if dec.More() {
		return nil, fault.New(fault.InvalidInput, "selector: trailing data after the list")
	}
	if len(t) > maxRequirements/2 {
		return nil, fault.New(fault.InvalidInput, "selector has %d requirements: the limit is %d", len(t), maxRequirements/2)
	}
	for _, r := range t {
		if !slices.Contains(builtInLabels, r.Key) && !slices.Contains(allowed, r.Key) {
			return nil, LabelNotAllowed(fmt.Sprintf("selector: label %.80q is not allowed: the allowed labels are %s",
				r.Key, strings.Join(slices.Concat(builtInLabels, allowed), ", ")))
		}
	}
	a, err := Affinity{Terms: []Term{t}}.Checked()
	if err != nil {
		return nil, err
	}
	return a.Terms[0], nil
}

// Request annotations that constrain placement.
const (
	AnnotationCluster      = "com.nodeaffinity.cluster.label"
	AnnotationInstanceType = "com.nodeaffinity.instancetype"
	AnnotationSelector     = "com.nodeaffinity.selector"
)

// TypeAffinity is the default affinity of an instance type.
type TypeAffinity struct {
	Enable        bool     `yaml:"enable"`
	ClusterLabels []string `yaml:"cluster_labels"`
}

// LargeSize sends large requests of an instance type to large hosts. If a request reaches a watermark, the
// host's size is compared with the watermark using Operator, and ClusterLabels replace those of the type.
type LargeSize struct {
	Enable        bool     `yaml:"enable"`
	Memory        string   `yaml:"memory_lower_water_mark"`
	CPU           string   `yaml:"cpu_lower_water_mark"`
	Operator      Operator `yaml:"operator"` // Gt or Lt
	ClusterLabels []string `yaml:"cluster_labels"`
}

// AffinityConfig contains the constraints that a cluster adds to requests, by instance type.
type AffinityConfig struct {
	Types       map[string]TypeAffinity `yaml:"affinityconf"`
	LargeSizes  map[string]LargeSize    `yaml:"large_size_affinity_conf"`
	AllowedKeys []string                `yaml:"node_affinity_selector_allowed_keys"`
}

// AffinityPolicy is a validated AffinityConfig.
type AffinityPolicy struct {
	conf    AffinityConfig
	large   map[string]watermarks
	allowed []string
}

type watermarks struct{ mem, cpu int64 } // 0: none

// NewAffinityPolicy validates c, and returns fault.BadConfig listing every invalid key. Selectors may
// always use scarce labels; otherwise their hosts could never be chosen.
func NewAffinityPolicy(c AffinityConfig, scarce []ScarceLabel) (*AffinityPolicy, error) {
	p := &AffinityPolicy{conf: c, large: map[string]watermarks{}, allowed: slices.Clone(c.AllowedKeys)}
	for _, label := range scarce {
		if !slices.Contains(p.allowed, label.Key) {
			p.allowed = append(p.allowed, label.Key)
		}
	}
	var errs []error
	for _, kind := range slices.Sorted(maps.Keys(c.LargeSizes)) {
		l := c.LargeSizes[kind]
		if !l.Enable {
			continue
		}
		at := "scheduler.large_size_affinity_conf." + kind
		var m watermarks
		read := func(key, text string, parse func(string) (int64, error)) int64 {
			if text == "" {
				return 0
			}
			n, err := parse(text)
			if err != nil {
				errs = append(errs, fmt.Errorf("%s.%s: %w", at, key, err))
			}
			return n
		}
		m.mem = read("memory_lower_water_mark", l.Memory, func(s string) (int64, error) { return sandbox.Bytes(s, "") })
		m.cpu = read("cpu_lower_water_mark", l.CPU, sandbox.MilliCPU)
		if m == (watermarks{}) {
			errs = append(errs, fmt.Errorf("%s: set a water mark above 0, or enable: false", at))
		}
		if l.Operator != Gt && l.Operator != Lt {
			errs = append(errs, fmt.Errorf("%s.operator: %.20q is neither Gt nor Lt", at, l.Operator))
		}
		p.large[kind] = m
	}
	if len(errs) > 0 {
		return nil, fault.Wrap(fault.BadConfig, errors.Join(errs...), "scheduler configuration")
	}
	return p, nil
}

// AllowsLabel reports whether requests may select by a label.
func (p *AffinityPolicy) AllowsLabel(key string) bool {
	return slices.Contains(builtInLabels, key) || slices.Contains(p.allowed, key)
}

// LabelNotAllowed returns the error for a label that requests may not select by.
func LabelNotAllowed(message string) error {
	return &fault.Error{
		Code: fault.InvalidInput, Message: message,
		Remedy: "correct the key, or ask the operator to add it to scheduler.node_affinity_selector_allowed_keys in the rules file",
	}
}

// Affinity returns the constraints for a request with the given instance type, size and annotations, or nil
// if there are none.
func (p *AffinityPolicy) Affinity(kind string, size host.Resources, annotations map[string]string) (*Affinity, error) {
	var t Term
	var clusters []string
	if own := p.conf.Types[kind]; own.Enable {
		clusters = own.ClusterLabels
	}
	if m, ok := p.large[kind]; ok {
		l := p.conf.LargeSizes[kind]
		before := len(t)
		if m.mem > 0 && size.MemBytes >= m.mem {
			t = append(t, Requirement{Key: LabelMemory, Operator: l.Operator, Values: []string{l.Memory}})
		}
		if m.cpu > 0 && size.MilliCPU >= m.cpu {
			t = append(t, Requirement{Key: LabelCores, Operator: l.Operator, Values: []string{l.CPU}})
		}
		if len(t) > before && len(l.ClusterLabels) > 0 {
			clusters = l.ClusterLabels
		}
	}
	if text := annotations[AnnotationCluster]; text != "" {
		clusters = splitColons(text)
	}
	if len(clusters) > 0 {
		t = append(t, Requirement{Key: LabelCluster, Operator: In, Values: clusters})
	}
	if text := annotations[AnnotationInstanceType]; text != "" {
		t = append(t, Requirement{Key: LabelInstanceType, Operator: In, Values: splitColons(text)})
	}
	if text := annotations[AnnotationSelector]; text != "" {
		own, err := ParseSelector(text, p.allowed)
		if err != nil {
			return nil, fmt.Errorf("annotation %s: %w", AnnotationSelector, err)
		}
		t = append(t, own...)
	}
	if len(t) == 0 {
		return nil, nil
	}
	return Affinity{Terms: []Term{t}}.Checked()
}

func splitColons(text string) []string {
	return slices.DeleteFunc(strings.Split(text, ":"), func(s string) bool { return s == "" })
}
