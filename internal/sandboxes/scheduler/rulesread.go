package scheduler

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/input"
)

// Size limits of a rules document.
const (
	maxRules  = 256 << 10 // bytes
	maxItems  = 1000      // of a list or map
	maxScalar = 1000      // bytes of one value
)

// reader decodes a YAML tree into structs by their yaml tags. It reports every error with its line.
// Fields absent from the tree keep their values.
type reader struct {
	lines      map[string]int // where each key was given
	errs       []lineError
	warnings   []string
	givenAsMap map[string]bool // list-valued keys that the file gives as maps
	// written maps the preferred path of an aliased key to the path that the file used.
	written map[string]string
}

// lineError is a message and its line, or 0 if it has none.
type lineError struct {
	line int
	text string
}

func (p lineError) String() string { return (&input.LineError{Line: p.line, Message: p.text}).Error() }

func (r *reader) errorf(n *input.Node, format string, args ...any) {
	r.errs = append(r.errs, lineError{n.Line, fmt.Sprintf(format, args...)})
}

var (
	durationType = reflect.TypeFor[time.Duration]()
	weightedType = reflect.TypeFor[Weighted]()
)

// read decodes n into v. at is the path of n.
func (r *reader) read(at string, n *input.Node, v reflect.Value) {
	if n.Form == input.Null {
		return // An empty value counts as unset.
	}
	switch {
	case v.Type() == weightedType:
		if name, ok := n.Setting(); ok {
			v.Set(reflect.ValueOf(Weighted{name, 1}))
			return
		}
		v.Field(1).SetFloat(1) // This is the default weight.
		r.readStruct(at, n, v)
	case v.Kind() == reflect.Struct:
		r.readStruct(at, n, v)
	case v.Kind() == reflect.Map:
		r.readMap(at, n, v)
	case v.Kind() == reflect.Slice:
		r.readList(at, n, v)
	default:
		r.readScalar(at, n, v)
	}
}

// pairs returns the entries of a mapping, or records an error if n is not one.
func (r *reader) pairs(at string, n *input.Node) (entries []*input.Node) {
	if n.Form != input.Map {
		r.errorf(n, "%s: must be a mapping of keys to values", cmp.Or(at, "the file"))
		return nil
	}
	if len(n.Items) > maxItems {
		r.errorf(n, "%s has %d keys: the limit is %d", at, len(n.Items), maxItems)
		return nil
	}
	for _, entry := range n.Items {
		if len(entry.Key) > maxScalar {
			r.errorf(entry, "%s: a key has %d bytes: the limit is %d", at, len(entry.Key), maxScalar)
			continue
		}
		r.lines[join(at, entry.Key)] = entry.Line
		entries = append(entries, entry)
	}
	return entries
}

func join(at, key string) string {
	if at == "" {
		return key
	}
	return at + "." + key
}

// readStruct reads a struct. A field with an alias tag has two keys.
func (r *reader) readStruct(at string, n *input.Node, v reflect.Value) {
	fields, preferred := map[string]reflect.Value{}, map[string]string{}
	for i := range v.NumField() {
		key, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("yaml"), ",")
		fields[key] = v.Field(i)
		if name := v.Type().Field(i).Tag.Get("alias"); name != "" {
			fields[name] = v.Field(i)
			preferred[key] = key
			preferred[name] = key
		}
	}
	for _, p := range r.pairs(at, n) {
		key := p.Key
		full := join(at, key)
		if name, ok := preferred[key]; ok {
			r.readAliased(join(at, name), full, p, fields[key])
			continue
		}
		if f, ok := fields[key]; ok && key != "" {
			r.read(full, p, f)
			continue
		}
		switch why := ignoredReason(full); {
		case why != "":
			r.warnings = append(r.warnings, lineError{p.Line, full + " has no effect: " + why}.String())
		default:
			r.errorf(p, "%s: unknown key; valid keys are %s", full, joinKeys(fields))
		}
	}
}

// readAliased reads a scalar that has two keys, and rejects a value that differs from
// the one given under the other key.
func (r *reader) readAliased(preferred, used string, p *input.Node, v reflect.Value) {
	if p.Form == input.Null {
		return // An empty value counts as unset.
	}
	before := v.Interface()
	r.readScalar(used, p, v)
	if other := r.written[preferred]; other != "" && v.Interface() != before {
		r.errorf(p, "%s: conflicts with %s; they are the same setting, so remove one", used, other)
	}
	r.written[preferred] = used
	r.lines[preferred] = p.Line
}

// readMap merges entries into the existing map.
func (r *reader) readMap(at string, n *input.Node, v reflect.Value) {
	for _, p := range r.pairs(at, n) {
		key := p.Key
		elem := reflect.New(v.Type().Elem()).Elem()
		r.read(join(at, key), p, elem)
		if v.IsNil() {
			v.Set(reflect.MakeMap(v.Type()))
		}
		v.SetMapIndex(reflect.ValueOf(key), elem)
	}
}

// readList replaces a list. A list of named items may also be written as a map keyed by name.
func (r *reader) readList(at string, n *input.Node, v reflect.Value) {
	items, byName := n.Items, n.Form == input.Map && hasName(v.Type().Elem())
	if byName {
		r.givenAsMap[at] = true
		items = r.pairs(at, n)
	} else if n.Form != input.List {
		r.errorf(n, "%s: must be a list", at)
		return
	}
	if len(items) > maxItems {
		r.errorf(n, "%s has %d items: the limit is %d", at, len(items), maxItems)
		return
	}
	if len(items) == 0 {
		v.SetZero()
		return
	}
	all := reflect.MakeSlice(v.Type(), len(items), len(items))
	for i, item := range items {
		key := fmt.Sprintf("%s[%d]", at, i)
		r.lines[key] = item.Line
		r.read(key, item, all.Index(i))
		if byName {
			if own := all.Index(i).Field(0); own.String() == "" {
				own.SetString(item.Key)
			} else if own.String() != item.Key {
				r.errorf(item, "%s.name %q: differs from its key %q", key, own, item.Key)
			}
		}
	}
	v.Set(all)
}

// hasName reports whether t is a struct whose first field is a name that can serve as a map key.
func hasName(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t != weightedType && t.Field(0).Tag.Get("yaml") == "name"
}

func (r *reader) readScalar(at string, n *input.Node, v reflect.Value) {
	text, ok := n.Setting()
	if !ok {
		r.errorf(n, "%s: must be a single scalar value", at)
		return
	}
	if len(text) > maxScalar {
		r.errorf(n, "%s has %d bytes: the limit is %d", at, len(text), maxScalar)
		return
	}
	wants := func(what string) { r.errorf(n, "%s %.40q: must be %s", at, text, what) }
	switch {
	case v.Type() == durationType:
		d, err := input.Duration(text)
		if err != nil {
			r.errorf(n, "%s %.40q: %v", at, text, err)
			return
		}
		v.SetInt(int64(d))
	case v.Kind() == reflect.String:
		v.SetString(text)
	case v.Kind() == reflect.Bool:
		b, err := input.Bool(text)
		if err != nil {
			wants("true or false")
			return
		}
		v.SetBool(b)
	case v.CanInt():
		i, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			wants("a whole number")
			return
		}
		v.SetInt(i)
	default:
		x, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(x) || math.IsInf(x, 0) {
			wants("a number")
			return
		}
		v.SetFloat(x)
	}
}

// ignoredKeys are keys of other systems that have no effect here. A * matches one path segment, and a key
// covers its children.
var ignoredKeys = []struct{ key, why string }{
	{"scheduler.stale_after", "set master.host_stale_after in the master's configuration"},
	{"scheduler.pre_select_num", "every host is considered"},
	{"scheduler.in_backoff_mode", "only soft filters can be relaxed: set scheduler.filter.relax"},
	{"scheduler.backoff", "only soft filters can be relaxed: set scheduler.filter.relax"},
	{"scheduler.disable_circuit_filter", "set scheduler.breaker.max_share to 0, or remove breaker from scheduler.prefilters"},
	{"scheduler.disable_backoff_filter_instance_type", "only soft filters can be relaxed: set scheduler.filter.relax"},
	{"scheduler.score.score_interval", "scores are computed for each decision"},
	{"scheduler.filter.sync_meta_data_interval", "set scheduler.filter.metadata_timeout"},
	{
		"scheduler.overcommit_ratio",
		"hosts report their allocatable resources: set cubelet.cpu_overcommit and cubelet.mem_overcommit on each host",
	},
	{"scheduler.affinityconf.*.disable_vm_cgroup", "each sandbox always has its own resource limits"},
	{"scheduler.affinityconf.*.disable_host_cgroup", "each sandbox always has its own resource limits"},
	{"scheduler.instance_type_conf", "each host reports its own instance type"},
	{"cubelet_conf.common_timeout_insec", "set master.create_timeout in the master's configuration"},
	{"cubelet_conf.create_timeout_insec", "set master.create_timeout in the master's configuration"},
	{"cubelet_conf.create_image_timeout_insec", "set master.distribute_timeout in the master's configuration"},
	{"cubelet_conf.default_timeout_insec", "sandboxes have no default timeout"},
	{"cubelet_conf.retry_code", "background work is retried until it succeeds"},
	{"cubelet_conf.grpc", "each host registers its own port"},
	{"cubelet_conf.exposed_port_list", "ports are exposed per template or sandbox"},
	{"cubelet_conf.enable_exposed_port", "ports are exposed per template or sandbox"},
	{"cubelet_conf.async_flows", "background work runs through the outbox"},
	{"async_flows", "background work runs through the outbox"},
	{"instance_type_conf", "each host reports its own instance type"},
	{"req_template_conf", "create templates with paddock tpl"},
	{"whitelist_req_tag", "templates and requests are merged by fixed rules"},
	{"overhead", "hosts report their allocatable resources"},
}

// ignoredReason returns why a key is ignored, or "" if it is not in ignoredKeys.
func ignoredReason(key string) string {
	segments := strings.Split(key, ".")
	for _, u := range ignoredKeys {
		if slices.EqualFunc(strings.Split(u.key, "."), segments, func(a, b string) bool { return a == "*" || a == b }) {
			return u.why
		}
	}
	return ""
}
