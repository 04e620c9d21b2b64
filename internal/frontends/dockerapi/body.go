package dockerapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
)

const maxBody = 2 << 20 // bytes

// readBody decodes a request's JSON into the struct at v, and refuses each option that the struct lacks.
func readBody(r request, v any) error {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	switch {
	case err != nil:
		return invalid("read the request: %v", err)
	case len(body) > maxBody:
		return invalid("the request is larger than %d MiB", maxBody>>20)
	case len(bytes.TrimSpace(body)) == 0:
		return nil
	}
	var fields object
	if err := cmp.Or(json.Unmarshal(body, &fields), json.Unmarshal(body, v)); err != nil {
		return invalid("invalid JSON: %v", err)
	}
	return refuseUnknown(fields, reflect.TypeOf(v).Elem())
}

// refuseUnknown refuses the first field that has a value, and that the struct type t lacks. Clients send most of
// Docker's options with empty values, which ask for nothing.
func refuseUnknown(fields object, t reflect.Type) error {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		field, known := t.FieldByNameFunc(func(own string) bool { return strings.EqualFold(own, name) })
		nested, isObject := fields[name].(object)
		switch {
		case !known && !isEmpty(fields[name]), fields[name] != nil && (name == "MaskedPaths" || name == "ReadonlyPaths"): // For those two, an empty list lifts the default.
			return refuseOption(name)
		case known && isObject && field.Type.Kind() == reflect.Struct:
			if err := refuseUnknown(nested, field.Type); err != nil {
				return err
			}
		}
	}
	return nil
}

func isEmpty(value any) bool {
	switch v := value.(type) {
	case []any:
		return len(v) == 0
	case object:
		// An empty object as a value is a member of a set, as in the option Volumes.
		for name, member := range v {
			if !isEmpty(member) || strings.HasPrefix(name, "/") {
				return false
			}
		}
		return true
	}
	return value == nil || reflect.ValueOf(value).IsZero()
}

// optionAlternatives says what to use in place of options that are refused.
var optionAlternatives = []struct{ names, flags, instead string }{
	{"Binds Mounts Volumes VolumesFrom VolumeDriver", "-v, --mount", useCopy},
	{"Tmpfs", "--tmpfs", "use /dev/shm, and set its size with --shm-size"},
	{"Privileged", "--privileged", "add single capabilities with --cap-add"},
	{"Devices DeviceCgroupRules", "--device", "use --gpus for a GPU, and a real Docker engine for any other device"},
	{"Hostname Domainname", "--hostname, --domainname", "leave it out; a container has the name of its sandbox"},
	{"ExtraHosts", "--add-host", "append to /etc/hosts in the container"},
	{"Links MacAddress NetworkingConfig", "--link, --network and addresses", useNetwork},
	{"PublishAllPorts", "-P", "name each port with -p"},
	{"Healthcheck", "--health-cmd", "run the check with `docker exec`"},
	{"Runtime", "--runtime", "pass --driver to `paddock docker`"},
	{"StorageOpt", "--storage-opt", "pass --disk to `paddock docker`"},
	{"CpuShares CpusetCpus CpusetMems CpuCount CpuPercent", "--cpu-shares, --cpuset-cpus", "use --cpus"},
	{"MemoryReservation", "--memory-reservation", "use --memory, all of which is reserved"},
	{"GroupAdd", "--group-add", "use --user USER:GROUP, or add the user to the group in the image"},
}

func refuseOption(name string) error {
	for _, a := range optionAlternatives {
		if slices.Contains(strings.Fields(strings.ToLower(a.names)), strings.ToLower(name)) {
			return refuse("the option "+name+" ("+a.flags+")", a.instead)
		}
	}
	return refuse("the option "+name[:min(len(name), 100)], "leave it out, or use a real Docker engine")
}

// words is a command, which a client may also send as one string.
type words []string

func (w *words) UnmarshalJSON(data []byte) error {
	if !bytes.HasPrefix(data, []byte(`"`)) {
		return json.Unmarshal(data, (*[]string)(w))
	}
	*w = words{""}
	return json.Unmarshal(data, &(*w)[0])
}

// filters are the values of a list's filters, by name.
type filters map[string][]string

// readFilters reads the parameter "filters", and refuses those that are not among the supported names.
func readFilters(r request, supported ...string) (filters, error) {
	text, f := []byte(cmp.Or(r.param("filters"), "{}")), filters{}
	var sets map[string]map[string]bool
	if json.Unmarshal(text, &sets) == nil {
		for name, set := range sets {
			f[name] = slices.Collect(maps.Keys(set))
		}
	} else if err := json.Unmarshal(text, &f); err != nil {
		return nil, invalid("invalid filter: %v", err)
	}
	for name := range f {
		if !slices.Contains(supported, name) {
			return nil, refuse("the filter "+name, "use one of "+strings.Join(supported, ", "))
		}
	}
	return f, nil
}

// passes reports whether a filter is absent, or one of its values matches.
func (f filters) passes(name string, matches func(value string) bool) bool {
	return len(f[name]) == 0 || slices.ContainsFunc(f[name], matches)
}
