package buildplan

import (
	"slices"
	"time"
)

// ImageHealthcheck is a HEALTHCHECK as an image's configuration and Docker's API spell it.
type ImageHealthcheck struct {
	Test                                          []string      `json:",omitempty"`
	Interval, Timeout, StartPeriod, StartInterval time.Duration `json:",omitempty"`
	Retries                                       int           `json:",omitempty"`
}

// Parse returns nil if h runs no check. h may be nil.
func (h *ImageHealthcheck) Parse() *Healthcheck {
	if h == nil || len(h.Test) < 2 {
		return nil
	}
	check := &Healthcheck{Command: h.Test[1:], Interval: h.Interval, Timeout: h.Timeout, StartPeriod: h.StartPeriod, StartInterval: h.StartInterval, Retries: h.Retries}
	if h.Test[0] == "CMD-SHELL" {
		check.Command = slices.Concat([]string{"/bin/sh", "-c"}, h.Test[1:])
	}
	return check
}

// ImageConfig is the object "config" of an image's configuration.
type ImageConfig struct {
	Entrypoint, Cmd, Env         []string            `json:",omitempty"`
	User, WorkingDir, StopSignal string              `json:",omitempty"`
	Labels                       map[string]string   `json:",omitempty"`
	ExposedPorts                 map[string]struct{} `json:",omitempty"`
	Healthcheck                  *ImageHealthcheck   `json:",omitempty"`
}

// Image returns all that an image keeps of c.
func (c Config) Image() ImageConfig {
	image := ImageConfig{
		Entrypoint: c.Entrypoint, Cmd: c.Cmd, Env: c.Env, User: c.User, WorkingDir: c.WorkingDir, StopSignal: c.StopSignal, Labels: c.Labels,
		ExposedPorts: map[string]struct{}{},
	}
	for _, port := range c.ExposedPorts {
		image.ExposedPorts[port] = struct{}{}
	}
	if h := c.Healthcheck; h != nil && h.Probe == nil {
		image.Healthcheck = &ImageHealthcheck{append([]string{"CMD"}, h.Command...), h.Interval, h.Timeout, h.StartPeriod, h.StartInterval, h.Retries}
	}
	return image
}
