package imagebuild

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/source"
)

// Docker's defaults for a HEALTHCHECK.
const (
	healthInterval = 30 * time.Second
	healthTimeout  = 30 * time.Second
	healthRetries  = 3
)

// A probe only waits for the first success, so it polls more often than a health check.
const probePeriod = 200 * time.Millisecond

// ConfigOf returns the configuration that a stage inherits from an image.
func ConfigOf(im *source.Image) (buildplan.Config, error) {
	var file struct {
		Config struct {
			Shell, OnBuild []string
			Healthcheck    buildplan.ImageHealthcheck
		}
	}
	if err := json.Unmarshal(im.RawConfig, &file); err != nil {
		return buildplan.Config{}, fault.Wrap(fault.ImageConfigRefused, err, "image %.200q", im.Reference)
	}
	c := buildplan.Config{
		Entrypoint: im.Config.Entrypoint, Cmd: im.Config.Cmd, Env: im.Config.Env, Shell: file.Config.Shell, OnBuild: file.Config.OnBuild,
		WorkingDir: im.Config.WorkingDir, User: im.Config.User, ExposedPorts: im.Config.ExposedPorts, Devcontainer: im.Config.Devcontainer,
		Labels: im.Config.Labels, StopSignal: im.Config.StopSignal,
	}
	c.Healthcheck = file.Config.Healthcheck.Parse()
	return c, nil
}

// withCommands applies a build's start and ready commands to the configuration of its result.
func withCommands(c buildplan.Config, spec client.BuildSpec, t *tree) buildplan.Config {
	shell := []string{"/bin/sh", "-c"}
	var prelude string
	if _, bash, _ := t.resolve("bin/bash", true); bash != nil {
		shell = []string{"/bin/bash", "-l", "-c"}
		for _, kv := range c.Env {
			if value, ok := strings.CutPrefix(kv, "PATH="); ok && kv != defaultPath { // /etc/profile resets it
				prelude = "PATH='" + strings.ReplaceAll(value, "'", `'\''`) + `':"$PATH"; `
			}
		}
	}
	if c.WorkingDir == "" && spec.Dockerfile == "" { // as for the steps
		prelude += "cd 2>/dev/null; "
	}
	if spec.StartCommand != "" {
		// An inherited check would wait for another program.
		c.Entrypoint, c.Cmd, c.Healthcheck = nil, append(slices.Clone(shell), prelude+spec.StartCommand), nil
	}
	if spec.ReadyCommand != "" {
		c.Healthcheck = &buildplan.Healthcheck{Command: append(shell, prelude+spec.ReadyCommand), Timeout: sandbox.MaxProbeTime, StartPeriod: sandbox.MaxProbeTime}
	}
	return c
}

// Probe returns the image's health check as a readiness probe, or nil. The probe waits for as long
// as Docker would before it called the container unhealthy.
func (im *Image) Probe() *client.Probe {
	h := im.Config.Healthcheck
	if h == nil {
		return nil
	}
	if h.Probe != nil {
		return h.Probe
	}
	bound := func(d time.Duration) time.Duration { return min(max(d, time.Second), sandbox.MaxProbeTime) }
	retries := min(max(cmp.Or(h.Retries, healthRetries), 1), 1000)
	attempt := bound(cmp.Or(h.Timeout, healthTimeout))
	total := bound(max(bound(h.StartPeriod)+time.Duration(retries)*bound(cmp.Or(h.Interval, healthInterval)), attempt))
	return &client.Probe{
		Handler:   client.ProbeHandler{Exec: &client.ExecProbe{Command: h.Command}},
		TimeoutMS: total.Milliseconds(), ProbeTimeoutMS: attempt.Milliseconds(), PeriodMS: probePeriod.Milliseconds(),
	}
}
