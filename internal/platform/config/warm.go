package config

import (
	"maps"
	"slices"
	"strconv"
)

// MaxWarmTemplates bounds Warm.Names: the master resolves each name at every heartbeat.
const MaxWarmTemplates = 64

// Minimums returns the minimum pool size by template alias or id. Malformed entries are left out.
func (w Warm) Minimums() map[string]int {
	sizes := map[string]int{}
	for _, entry := range w.Templates {
		if name, n, ok := warmEntry(entry); ok {
			sizes[name] = n
		}
	}
	return sizes
}

// Names returns every template that the settings name, once.
func (w Warm) Names() []string {
	names := slices.AppendSeq(slices.Clone(w.CheckpointTemplates), maps.Keys(w.Minimums()))
	slices.Sort(names)
	return slices.Compact(names)
}

func warmEntry(entry string) (name string, n int, ok bool) {
	name, count, _ := cutLast(entry, "=")
	n, err := strconv.Atoi(count)
	return name, n, err == nil && name != "" && n >= 1 && n <= 1000
}

func (w Warm) checkTemplates(k *checker) {
	const key = "cubelet.warm.templates"
	named := len(w.Names())
	k.require(named <= MaxWarmTemplates, key, strconv.Itoa(named), "must name at most 64 templates, including checkpoint_templates")
	if len(w.Templates) == 0 {
		return
	}
	for _, entry := range w.Templates {
		_, _, ok := warmEntry(entry)
		k.require(ok, key, entry, "must be TEMPLATE=COUNT with a count of 1 to 1000, such as python=8")
	}
	sum := 0
	for _, n := range w.Minimums() {
		sum += n
	}
	k.require(sum <= w.MaxTotal, key, strconv.Itoa(sum), "must not add up to more than cubelet.warm.max_total")
	k.require(w.MaxPerTemplate > 0, key, w.Templates[0], "requires warm pools, which are disabled because cubelet.warm.max_per_template is 0")
}
