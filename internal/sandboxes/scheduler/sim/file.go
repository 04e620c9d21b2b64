package sim

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/input"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Event is one create in a trace. Generated traces number their templates; recorded traces name them.
type Event struct {
	At            time.Duration       `json:"at"` // since the start of the trace, in nanoseconds
	Sandbox       sandbox.ID          `json:"sandbox"`
	Tenant        string              `json:"tenant,omitempty"`
	Template      int                 `json:"template,omitempty"` // 0: none, or named
	TemplateID    template.ID         `json:"template_id,omitempty"`
	Artifact      template.ArtifactID `json:"artifact_id,omitempty"`
	Driver        string              `json:"driver,omitempty"`
	InstanceType  string              `json:"instance_type,omitempty"`
	Size          host.Resources      `json:"resources"`
	Labels        map[string]string   `json:"labels,omitempty"`
	Scope         []host.ID           `json:"distribution_scope,omitempty"`
	Terms         []scheduler.Term    `json:"affinity,omitempty"` // a host must match one of them
	Lifetime      time.Duration       `json:"life,omitempty"`     // 0: never terminates
	LifetimeAlias time.Duration       `json:"lifetime,omitempty"` // alternative key; Read moves it to Lifetime
	Deadline      time.Duration       `json:"deadline,omitempty"` // after At; 0: none
	// Rejected is set if the recorded create was not placed, so its lifetime is unknown.
	Rejected bool `json:"refused,omitempty"`
}

// templateIDs returns the event's template and artifact IDs.
func (e *Event) templateIDs() (template.ID, template.ArtifactID) {
	if e.Artifact != "" || e.Template == 0 {
		return e.TemplateID, e.Artifact
	}
	return template.ID(fmt.Sprintf("tpl-%d", e.Template)), template.ArtifactID(artifact(e.Template))
}

// affinity returns the event's validated affinity, or nil if it has none.
func (e *Event) affinity() (*scheduler.Affinity, error) {
	if len(e.Terms) == 0 {
		return nil, nil
	}
	return scheduler.Affinity{Terms: e.Terms}.Checked()
}

// Limits of input files.
const (
	maxEvents   = 2_000_000
	maxHosts    = 100_000
	maxLine     = 1 << 20 // bytes
	maxName     = 256
	maxAmount   = int64(1) << 50
	maxAt       = 31 * 24 * time.Hour // host reports are simulated for the whole span, even if it is idle
	maxLifetime = 10 * 365 * 24 * time.Hour
)

// forEachLine calls do for each non-blank line. Errors are fault.InvalidInput and include the line number.
func forEachLine(r io.Reader, what string, limit int, do func(line []byte) error) error {
	lines := bufio.NewScanner(textfile.NewReader(r))
	lines.Buffer(make([]byte, 0, 64<<10), maxLine)
	n := 1
	for ; lines.Scan(); n++ {
		var err error
		if len(bytes.TrimSpace(lines.Bytes())) > 0 {
			err = do(lines.Bytes())
		}
		if n > limit {
			err = fmt.Errorf("more than %d lines", limit)
		}
		if err != nil {
			return fault.Wrap(fault.InvalidInput, err, "%s, line %d", what, n)
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return fault.New(fault.InvalidInput, "%s, line %d: longer than %d bytes", what, n, maxLine)
	}
	if err := lines.Err(); err != nil {
		return fault.Wrap(fault.InvalidInput, err, "%s, line %d", what, n)
	}
	return nil
}

// decodeStrict decodes one JSON object and rejects unknown fields.
func decodeStrict(line []byte, v any) error {
	if err := input.CheckJSONLine(line); err != nil {
		return err
	}
	d := json.NewDecoder(bytes.NewReader(line))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return input.JSONError(err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("trailing data after the object")
	}
	return nil
}

// Read parses a trace in JSON Lines format. Events must be in chronological order.
func Read(r io.Reader) ([]Event, error) {
	var all []Event
	seen := map[sandbox.ID]bool{}
	return all, forEachLine(r, "trace", maxEvents, func(line []byte) error {
		var e Event
		if err := decodeStrict(line, &e); err != nil {
			return err
		}
		if e.Lifetime != 0 && e.LifetimeAlias != 0 && e.Lifetime != e.LifetimeAlias {
			return errors.New("lifetime conflicts with life; they are the same field, so remove one")
		}
		e.Lifetime, e.LifetimeAlias = cmp.Or(e.Lifetime, e.LifetimeAlias), 0
		if err := e.check(all); err != nil {
			return err
		}
		if seen[e.Sandbox] {
			return fmt.Errorf("duplicate sandbox %.64q", e.Sandbox)
		}
		seen[e.Sandbox] = true
		all = append(all, e)
		return nil
	})
}

func (e *Event) check(before []Event) error {
	switch {
	case e.Sandbox == "":
		return errors.New("no sandbox id")
	case len(before) > 0 && e.At < before[len(before)-1].At || e.At < 0:
		return fmt.Errorf("at %s: goes back in time", e.At)
	case e.At > maxAt:
		return fmt.Errorf("at %s: a trace is at most %s long", e.At, maxAt)
	case e.Lifetime < 0 || e.Deadline < 0 || e.Template < 0 || !inRange(e.Size, 0):
		return errors.New("a value is negative")
	case e.Lifetime > maxLifetime || e.Deadline > maxLifetime || !inRange(e.Size, maxAmount):
		return errors.New("a value is too large")
	case len(e.Sandbox) > maxName || len(e.Tenant) > maxName || len(e.InstanceType) > maxName || len(e.TemplateID) > maxName || len(e.Artifact) > maxName:
		return fmt.Errorf("a name is longer than %d bytes", maxName)
	}
	_, err := e.affinity()
	return err
}

// inRange reports whether all amounts of r are between 0 and limit. A limit of 0 means no upper bound.
func inRange(r host.Resources, limit int64) bool {
	for _, n := range []int64{r.MilliCPU, r.MemBytes, r.DiskBytes, r.Slots} {
		if n < 0 || limit > 0 && n > limit {
			return false
		}
	}
	return true
}

// Write writes a trace in the format of Read.
func Write(w io.Writer, trace []Event) error {
	e := json.NewEncoder(w)
	for i := range trace {
		if err := e.Encode(trace[i]); err != nil {
			return err
		}
	}
	return nil
}

// FillLifetimes gives rejected events the mean lifetime of the others, so that they do not occupy hosts
// forever.
func FillLifetimes(trace []Event) {
	var sum, n time.Duration
	for i := range trace {
		if trace[i].Lifetime > 0 {
			sum, n = sum+trace[i].Lifetime/1000, n+1 // in microseconds, to avoid overflow
		}
	}
	for i := range trace {
		if e := &trace[i]; e.Rejected && e.Lifetime == 0 && n > 0 {
			e.Lifetime = sum / n * 1000
		}
	}
}

// machine is a host in a fleet file. It has no allocations.
type machine struct {
	ID           host.ID           `json:"node_id"`
	InstanceType string            `json:"instance_type,omitempty"`
	Drivers      []string          `json:"drivers,omitempty"`
	Cluster      string            `json:"cluster_label,omitempty"`
	Zone         string            `json:"zone,omitempty"`
	CPUType      string            `json:"cpu_type,omitempty"`
	Labels       map[string]string `json:"labels,omitempty"`
	Capacity     host.Resources    `json:"capacity"`
	Allocatable  host.Resources    `json:"allocatable"`
	Artifacts    []string          `json:"local_templates,omitempty"`
	Ready        bool              `json:"ready"`
	Cordoned     bool              `json:"cordoned,omitempty"`
	MaxSandboxes int64             `json:"max_sandboxes,omitempty"`
	CreateLimit  int64             `json:"create_limit,omitempty"`
}

// ReadFleet parses hosts in JSON Lines format. The hosts start without sandboxes.
func ReadFleet(r io.Reader) ([]host.Record, error) {
	var all []host.Record
	seen := map[host.ID]bool{}
	return all, forEachLine(r, "fleet", maxHosts, func(line []byte) error {
		var m machine
		if err := decodeStrict(line, &m); err != nil {
			return err
		}
		switch {
		case m.ID == "" || len(m.ID) > maxName || seen[m.ID]:
			return fmt.Errorf("node_id %.64q: must be set, unique and at most 256 bytes", m.ID)
		case !inRange(m.Capacity, maxAmount) || !inRange(m.Allocatable, maxAmount) || m.MaxSandboxes < 0 || m.CreateLimit < 0 || m.MaxSandboxes > maxAmount || m.CreateLimit > maxAmount:
			return errors.New("a value is negative or too large")
		}
		seen[m.ID] = true
		all = append(all, host.Record{
			Registration: host.Registration{ID: m.ID, InstanceType: m.InstanceType, Drivers: m.Drivers, ClusterLabel: m.Cluster, Zone: m.Zone, Labels: m.Labels, Capacity: m.Capacity, Allocatable: m.Allocatable},
			Status:       host.Status{Ready: m.Ready, Artifacts: m.Artifacts, Usage: host.Usage{CPUType: m.CPUType, MaxSandboxes: m.MaxSandboxes, CreateLimit: m.CreateLimit}},
			Cordoned:     m.Cordoned, HeartbeatAt: epoch,
		})
		return nil
	})
}

// WriteFleet writes hosts in the format of ReadFleet.
func WriteFleet(w io.Writer, hosts []host.Record) error {
	e := json.NewEncoder(w)
	for _, h := range hosts {
		m := machine{
			ID: h.ID, InstanceType: h.InstanceType, Cluster: h.ClusterLabel, Zone: h.Zone, CPUType: h.Usage.CPUType, Labels: h.Labels, Capacity: h.Capacity, Allocatable: h.Allocatable,
			Drivers: h.Drivers, Artifacts: h.Artifacts, Ready: h.Ready, Cordoned: h.Cordoned, MaxSandboxes: h.Usage.MaxSandboxes, CreateLimit: h.Usage.CreateLimit,
		}
		m.Capacity = cmp.Or(m.Capacity, h.Allocatable)
		if err := e.Encode(m); err != nil {
			return err
		}
	}
	return nil
}
