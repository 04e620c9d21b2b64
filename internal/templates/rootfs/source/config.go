package source

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	maxPath = 4096 // bytes in a working directory or volume path
	maxName = 256  // bytes in a user or port
)

// imageConfig is a parsed image config.
type imageConfig struct {
	Config
	platform platform
	diffIDs  []string
}

func readConfig(raw []byte, l Limits) (imageConfig, error) {
	const what = "config"
	m, err := parseObject(what, raw, "os", "architecture", "variant", "config", "rootfs")
	if err != nil {
		return imageConfig{}, err
	}
	p, err := readPlatformFields(what, m)
	if err != nil {
		return imageConfig{}, err
	}
	c := imageConfig{platform: *p}
	if c.diffIDs, err = readDiffIDs(m, l); err != nil {
		return c, err
	}
	run, err := nestedObject("config.config", m, "config", "Entrypoint", "Cmd", "Env", "WorkingDir", "User", "ExposedPorts", "Volumes", "Labels")
	if err != nil {
		return c, err
	}
	c.Config, err = readRuntimeConfig(run, l)
	return c, err
}

func readDiffIDs(m map[string]json.RawMessage, l Limits) ([]string, error) {
	fs, err := nestedObject("rootfs", m, "rootfs", "type", "diff_ids")
	if err != nil {
		return nil, err
	}
	ids, err := decodeField[[]string]("rootfs", fs, "diff_ids")
	if err != nil {
		return nil, err
	}
	if len(ids) > l.Layers {
		return nil, fault.New(fault.ImageInvalid, "its config lists %d layers, the limit is %d", len(ids), l.Layers)
	}
	for i, id := range ids {
		if !digestPattern.MatchString(id) {
			return nil, fault.New(fault.ImageInvalid, "its config lists layer %d as %.200q, which is not a sha256 digest", i+1, id)
		}
	}
	return ids, nil
}

const maxHealthCheck = 64 << 10 // bytes

// readRuntimeConfig parses the image's execution parameters.
func readRuntimeConfig(m map[string]json.RawMessage, l Limits) (Config, error) {
	var c Config
	for _, f := range []struct {
		name string
		to   *[]string
	}{{"Entrypoint", &c.Entrypoint}, {"Cmd", &c.Cmd}, {"Env", &c.Env}} {
		list, err := decodeField[[]string]("config", m, f.name)
		if err == nil {
			err = l.checkList(f.name, list)
		}
		if err != nil {
			return c, err
		}
		*f.to = list
	}
	if err := l.checkList("Entrypoint and Cmd", slices.Concat(c.Entrypoint, c.Cmd)); err != nil {
		return c, err
	}
	for _, f := range []struct {
		name   string
		to     *string
		maxLen int
	}{{"WorkingDir", &c.WorkingDir, maxPath}, {"User", &c.User, maxName}} {
		s, err := decodeField[string]("config", m, f.name)
		if err != nil {
			return c, err
		}
		if len(s) > f.maxLen || strings.ContainsRune(s, 0) {
			return c, fault.New(fault.ImageConfigRefused, "its %s %.200q (%d bytes) exceeds %d bytes or contains a NUL", f.name, s, len(s), f.maxLen)
		}
		*f.to = s
	}
	var err error
	if c.ExposedPorts, err = readSet(m, "ExposedPorts", "port", maxName, l); err != nil {
		return c, err
	}
	if c.Volumes, err = readSet(m, "Volumes", "volume", maxPath, l); err != nil {
		return c, err
	}
	c.Other = otherFields(m)
	if slices.Contains(c.Other, "Healthcheck") {
		c.HealthCheck = string(m["Healthcheck"])
	}
	if len(c.HealthCheck) > maxHealthCheck {
		return c, fault.New(fault.ImageConfigRefused, "its Healthcheck has %d bytes, the limit is %d", len(c.HealthCheck), maxHealthCheck)
	}
	if json.Unmarshal(m["StopSignal"], &c.StopSignal) != nil || len(c.StopSignal) > maxName { // No sandbox needs it.
		c.StopSignal = ""
	}
	err = c.readLabels(m, l)
	return c, err
}

// otherFields lists the fields that are set and have no member in Config.
func otherFields(m map[string]json.RawMessage) (names []string) {
	read := []string{"Entrypoint", "Cmd", "Env", "WorkingDir", "User", "ExposedPorts", "Volumes"}
	for name, raw := range m {
		if !slices.Contains(read, name) && !isDefault(name, raw) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// isDefault reports whether a field is empty, or is a health check that is
// turned off.
func isDefault(name string, raw json.RawMessage) bool {
	var check struct{ Test []string }
	if name == "Healthcheck" && json.Unmarshal(raw, &check) == nil {
		return len(check.Test) == 0 || check.Test[0] == "NONE"
	}
	var compact bytes.Buffer
	return json.Compact(&compact, raw) == nil && slices.Contains([]string{"null", "false", "0", `""`, "[]", "{}"}, compact.String())
}

// checkList enforces the limits on a list of strings that will be passed to a program.
func (l Limits) checkList(what string, list []string) error {
	if len(list) > l.ConfigItems {
		return fault.New(fault.ImageConfigRefused, "its %s has %d items, the limit is %d", what, len(list), l.ConfigItems)
	}
	var bytes int64
	for _, s := range list {
		bytes += int64(len(s))
		if strings.ContainsRune(s, 0) {
			return fault.New(fault.ImageConfigRefused, "its %s has %.200q, which contains a NUL", what, s)
		}
	}
	if bytes > l.ConfigBytes {
		return fault.New(fault.ImageConfigRefused, "its %s has %d bytes, the limit is %d", what, bytes, l.ConfigBytes)
	}
	return nil
}

// readSet reads a field whose values are the member names of an object.
func readSet(m map[string]json.RawMessage, field, item string, maxLen int, l Limits) ([]string, error) {
	members, err := nestedObject("config."+field, m, field)
	if err != nil {
		return nil, err
	}
	var list []string
	for name := range members {
		if len(name) > maxLen {
			return nil, fault.New(fault.ImageConfigRefused, "its %s %.200q has %d bytes, the limit is %d", item, name, len(name), maxLen)
		}
		list = append(list, name)
	}
	slices.Sort(list)
	return list, l.checkList(field, list)
}

// readLabels enforces the limits on labels, and reads those whose values are text.
func (c *Config) readLabels(m map[string]json.RawMessage, l Limits) error {
	labels, err := nestedObject("config.Labels", m, "Labels")
	if err != nil {
		return err
	}
	if len(labels) > l.ConfigItems {
		return fault.New(fault.ImageConfigRefused, "the image has %d labels, the limit is %d", len(labels), l.ConfigItems)
	}
	if n := int64(len(m["Labels"])); n > l.ConfigBytes {
		return fault.New(fault.ImageConfigRefused, "its labels have %d bytes, the limit is %d", n, l.ConfigBytes)
	}
	if len(labels) > 0 {
		_ = json.Unmarshal(m["Labels"], &c.Labels) // it goes on after a value of another type
	}
	if json.Unmarshal(labels[DevcontainerLabel], &c.Devcontainer) == nil && len(labels) == 1 {
		c.Other = slices.DeleteFunc(c.Other, func(field string) bool { return field == "Labels" })
	}
	return nil
}

// checkPlatform rejects an image for another platform. Some tools omit the platform, so missing fields
// match anything.
func (c imageConfig) checkPlatform(want platform) error {
	have := c.platform
	have.os = cmp.Or(have.os, want.os)
	if have.arch == "" {
		have.arch, have.variant = want.arch, want.variant
	}
	if matchScore(want, have) == 0 {
		return fault.New(fault.ImagePlatform, "the image is for %s, not for %s", sanitize(have.String()), want)
	}
	return nil
}
