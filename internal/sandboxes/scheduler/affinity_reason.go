package scheduler

import (
	"fmt"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// whyUnselected names the first requirement of each term that the host does not
// meet, and what it has instead.
func whyUnselected(c *cycle, i int) string {
	labels := map[string]string{}
	for _, t := range tagsOf(c.p.hosts[i]) {
		if t.kind == tagLabel {
			labels[t.key] = t.value
		}
	}
	var missing []string
	for _, term := range c.req.Affinity.Terms {
		for k := range term {
			if r := &term[k]; !r.matches(c.p.hosts[i], labels) {
				missing = append(missing, r.text()+", but the host "+describeLabel(labels, r.Key))
				break
			}
		}
	}
	return "needs " + strings.Join(missing, "; or ")
}

func describeLabel(labels map[string]string, key string) string {
	if value, ok := labels[key]; ok {
		return fmt.Sprintf("has %.80s", value)
	}
	return "has none"
}

func (r *Requirement) text() string {
	return strings.TrimSpace(fmt.Sprintf("%.80s %s %.120s", r.Key, r.Operator, strings.Join(r.Values, "|")))
}

// matches reports whether one host, with the given labels, satisfies the requirement.
func (r *Requirement) matches(h *host.Record, labels map[string]string) bool {
	value, ok := labels[r.Key]
	listed := false
	for _, v := range r.Values {
		listed = listed || ok && v == value
	}
	switch r.Operator {
	case In:
		return listed
	case NotIn:
		return !listed
	case Exists:
		return ok
	case DoesNotExist:
		return !ok
	case Gt, Lt:
		n := h.Allocatable.MemBytes
		if r.Key == LabelCores {
			n = h.Allocatable.MilliCPU
		}
		return r.Operator == Gt && n >= r.amount || r.Operator == Lt && n <= r.amount
	}
	return false
}
