package config

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// FileVariable is the environment variable that names the configuration file if no flag does.
const FileVariable = "PADDOCK_CONFIG"

// nonSettingVars have the prefix of settings but are read elsewhere.
var nonSettingVars = []string{
	FileVariable, "CUBE_TEMPLATE_ID", "PADDOCK_ADDRESS", "PADDOCK_CA_FILE", "PADDOCK_CLIENT_PROXY", "PADDOCK_CLOUD_ADDRESS", "PADDOCK_CONTROLLER_ID", "PADDOCK_EPOCH", "PADDOCK_FAILPOINTS", "PADDOCK_OUTPUT", "PADDOCK_TENANT", "PADDOCK_USER_PATH",
	// The Python SDK's backends for evaluations read these.
	"PADDOCK_EVAL_DEFAULT_CPUS", "PADDOCK_EVAL_DEFAULT_MEMORY_MB", "PADDOCK_EVAL_DEFAULT_STORAGE_MB", "PADDOCK_EVAL_DRIVER",
	"PADDOCK_EVAL_DIRECTORIES", "PADDOCK_EVAL_VARIABLES",
}

// rename maps a legacy variable to its current name. If their units differ, the legacy value is divided by
// divisor.
type rename struct {
	old, new string
	divisor  int64
}

// legacy lists old variable names. They still work and produce a notice, but the new name takes precedence.
// If two old names of one variable are set, the first in this list wins. renames adds CUBE_TC_X for every
// CUBE_TEMPLATE_CENTER_X.
var legacy = []rename{
	{old: "CUBE_TC_CALLBACK_TOKEN", new: "CUBE_TEMPLATE_CALLBACK_TOKEN"},
	{old: "CUBE_TC_ADDR", new: "CUBE_TEMPLATE_CENTER_ADDR"},
	{old: "CUBE_TEMPLATE_CENTER_MASTER_ENDPOINT", new: "CUBE_MASTER_ADDR"},
	{old: "CUBE_MASTER_ENDPOINT", new: "CUBE_MASTER_ADDR"},
	{old: "CUBE_TEMPLATE_CENTER_CONFIG_PATH", new: FileVariable},
	{old: "CUBE_MASTER_CONFIG_PATH", new: FileVariable},
	{old: "CUBEMASTER_ROOTFS_ARTIFACT_STORE_DIR", new: "CUBE_TEMPLATE_CENTER_ARTIFACT_STORE_DIR"},
	{old: "CUBEMASTER_ROOTFS_ARTIFACT_DIR", new: "CUBE_TEMPLATE_CENTER_ARTIFACT_WORK_DIR"},
	{old: "CUBE_TEMPLATE_CENTER_RECONCILE_STALE_AFTER", new: "CUBE_TEMPLATE_CENTER_RECONCILE_PENDING_STALE_AFTER"},
	{old: "CUBE_TEMPLATE_CENTER_RECONCILE_STALE_AFTER", new: "CUBE_TEMPLATE_CENTER_RECONCILE_PULLING_STALE_AFTER"},
	{old: "CUBE_TEMPLATE_CENTER_RECONCILE_STALE_AFTER", new: "CUBE_TEMPLATE_CENTER_RECONCILE_RUNNING_STALE_AFTER"},
	{old: "CUBE_TEMPLATECENTER_LAYER_CACHE_DIR", new: "PADDOCK_LAYER_CACHE_DIR"},
	{old: "CUBE_TEMPLATECENTER_LAYER_CACHE_QUOTA_BYTES", new: "PADDOCK_LAYER_CACHE_QUOTA_MIB", divisor: 1 << 20},
}

// ignoredVars maps the CubeSandbox variables that Paddock does not use to the reason. Setting one produces
// a notice.
var ignoredVars = map[string]string{
	"CUBE_TEMPLATE_CENTER_LOOP_MOUNT_EXT4_ENABLED": "images are built without loop devices",
	"CUBEMASTER_LOOP_MOUNT_EXT4_ENABLED":           "images are built without loop devices",
	"CUBE_TEMPLATE_CENTER_RECONCILE_DISABLED":      "stalled jobs are always reconciled",
	"CUBE_MASTER_IMAGE_JOB_RECONCILE_DISABLED":     "stalled jobs are always reconciled",
	"CUBEMASTER_NATIVE_ROOTFS_EXPORT_ENABLED":      "there is only one image builder",
	"CUBEMASTER_NATIVE_ROOTFS_EXPORT_JOBS":         "there is only one image builder",
	"CUBEMASTER_EXT4_OVERHEAD_PERCENT":             "images are sized from their entries",
	"CUBEMASTER_EXT4_FIXED_OVERHEAD_MIB":           "images are sized from their entries",
	"CUBE_TEMPLATE_CENTER_NODE_IP":                 "set templatecenter.listen instead",
	"CUBE_SANDBOX_NODE_IP":                         "set cubelet.host_ip or templatecenter.listen instead",
}

// environment is the process environment with legacy names resolved.
type environment struct {
	vars       map[string]string // set variables, by their new names
	legacyName map[string]string // new name -> the old name that gave its value
	notices    []string
}

// readEnviron parses KEY=value pairs. An empty value counts as unset.
func readEnviron(environ []string, fields []field) *environment {
	e := &environment{vars: map[string]string{}, legacyName: map[string]string{}}
	for _, kv := range environ {
		if k, v, ok := strings.Cut(kv, "="); ok && v != "" {
			e.vars[k] = v
		}
	}
	for _, r := range renames(fields) {
		e.rename(r)
	}
	e.reportUnused(fields)
	return e
}

// renames returns all legacy names, including the CUBE_TC_ abbreviations.
func renames(fields []field) []rename {
	all := slices.Clone(legacy)
	for _, f := range fields {
		if rest, ok := strings.CutPrefix(f.env, "CUBE_TEMPLATE_CENTER_"); ok {
			if r := (rename{old: "CUBE_TC_" + rest, new: f.env}); !slices.Contains(all, r) {
				all = append(all, r)
			}
		}
	}
	return all
}

func (e *environment) rename(r rename) {
	old, ok := e.vars[r.old]
	if !ok {
		return
	}
	if r.divisor > 0 {
		n, err := strconv.ParseInt(old, 10, 64)
		if err != nil || n < r.divisor {
			e.notice("%s has no effect: %.40q is not an integer of at least %d; set %s instead", r.old, old, r.divisor, r.new)
			return
		}
		old = strconv.FormatInt(n/r.divisor, 10)
	}
	switch now, both := e.vars[r.new]; {
	case !both:
		e.vars[r.new], e.legacyName[r.new] = old, r.old
		e.notice("%s is the old name of %s: rename it", r.old, r.new)
	case now != old:
		winner := cmp.Or(e.legacyName[r.new], r.new)
		e.notice("%s is ignored: %s has a different value and takes precedence", r.old, winner)
	default:
		e.notice("%s is the old name of %s and has the same value: remove it", r.old, r.new)
	}
}

// reportUnused adds a notice for each variable that looks like a setting but has no effect, so that typos
// do not go unnoticed.
func (e *environment) reportUnused(fields []field) {
	known := slices.Clone(nonSettingVars)
	for _, f := range fields {
		known = append(known, f.env)
	}
	for _, r := range renames(fields) {
		known = append(known, r.old)
	}
	var unused []string
	for k := range e.vars {
		if why, ok := ignoredVars[k]; ok {
			unused = append(unused, fmt.Sprintf("%s has no effect: %s", k, why))
		} else if !slices.Contains(known, k) && hasSettingPrefix(k) {
			unused = append(unused, fmt.Sprintf("%s is not a setting and has no effect; did you mean %s?", k, nearest(k, slices.Clone(known))))
		}
	}
	slices.Sort(unused)
	e.notices = append(e.notices, unused...)
}

func hasSettingPrefix(name string) bool {
	return slices.ContainsFunc([]string{"PADDOCK_", "CUBE_TEMPLATE_", "CUBE_TEMPLATECENTER_", "CUBE_TC_", "CUBE_S3_", "CUBE_MASTER_", "CUBEMASTER_", "CUBE_ARTIFACT_"}, func(p string) bool { return strings.HasPrefix(name, p) })
}

func (e *environment) notice(format string, args ...any) {
	e.notices = append(e.notices, fmt.Sprintf(format, args...))
}

// apply sets each field whose variable is set.
func (e *environment) apply(fields []field, from sources) []error {
	var errs []error
	for _, f := range fields {
		text, ok := e.vars[f.env]
		if !ok || f.env == "" {
			continue
		}
		name := cmp.Or(e.legacyName[f.env], f.env)
		before := f.raw()
		if err := f.set(text); err != nil {
			errs = append(errs, fmt.Errorf("%s, from %s: %w", f.key, name, err))
			continue
		}
		if other, ok := strings.CutPrefix(from[f.aliasKey], "environment "); ok && f.raw() != before {
			errs = append(errs, fmt.Errorf("%s: conflicts with %s; they are the same setting, so unset one", name, other))
			continue
		}
		from.record(f, "environment "+name)
	}
	return errs
}
