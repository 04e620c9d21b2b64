package config

import (
	"strconv"
)

// MaxWarmTemplates bounds cubelet.warm.templates: the master resolves each name at every heartbeat.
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

func warmEntry(entry string) (name string, n int, ok bool) {
	name, count, _ := cutLast(entry, "=")
	n, err := strconv.Atoi(count)
	return name, n, err == nil && name != "" && n >= 1 && n <= 1000
}

func (w Warm) checkTemplates(k *checker) {
	const key = "cubelet.warm.templates"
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
	k.require(len(w.Templates) <= MaxWarmTemplates, key, strconv.Itoa(len(w.Templates)), "must have at most 64 entries")
	k.require(sum <= w.MaxTotal, key, strconv.Itoa(sum), "must not add up to more than cubelet.warm.max_total")
	k.require(w.MaxPerTemplate > 0, key, w.Templates[0], "needs warm pools, which cubelet.warm.max_per_template 0 turns off")
}
