package rootfs

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/templates/rootfs/source"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// maxListed bounds how many values of an image one warning shows.
const maxListed = 8

// runConfig normalizes the fields that take effect in a sandbox.
func runConfig(c source.Config) template.ImageConfig {
	run := template.ImageConfig{Entrypoint: c.Entrypoint, Cmd: c.Cmd, Env: c.Env, User: c.User, Devcontainer: c.Devcontainer, HealthCheck: c.HealthCheck}
	run.StopSignal, run.Labels = c.StopSignal, c.Labels
	if slices.Equal(c.Entrypoint, []string{""}) { // resets the entrypoint of a base image
		run.Entrypoint = nil
	}
	if c.WorkingDir != "" {
		run.WorkingDir = path.Join("/", c.WorkingDir)
	}
	return run
}

// inertFields have no effect on a container that Docker runs from the image:
// they serve builds or Windows, or Docker takes them from the command line only.
var inertFields = []string{
	"ArgsEscaped", "AttachStderr", "AttachStdin", "AttachStdout", "Domainname", "Hostname", "Image", "MacAddress", "OpenStdin", "Shell", "StdinOnce", "Tty",
}

// unappliedFields explains the known fields that sandboxes do not apply.
var unappliedFields = map[string]string{
	"Healthcheck":     "HEALTHCHECK is not run, except by evaluations and paddock docker; to wait until a sandbox is ready, give the template a probe (--probe)",
	"StopSignal":      "STOPSIGNAL is not sent; deleting a sandbox kills its processes at once",
	"StopTimeout":     "deleting a sandbox kills its processes at once",
	"OnBuild":         "ONBUILD triggers are not run",
	"Labels":          "they are not copied to the template or its sandboxes; set labels with --label when you create a sandbox",
	"Memory":          "set the limit with --memory",
	"MemorySwap":      "set the limit with --memory",
	"CpuShares":       "set the limit with --cpu",
	"Cpuset":          "set the limit with --cpu",
	"NetworkDisabled": "the network policy of the template and the sandbox applies instead",
}

// Warnings describes each part of the image's configuration that a template
// with the given exposed ports does not apply as Docker does.
func (im *Image) Warnings(exposed []int) (list []string) {
	c := im.src.Config
	warn := func(format string, args ...any) { list = append(list, "image config: "+fmt.Sprintf(format, args...)) }
	var tcp, other []string
	for _, p := range c.ExposedPorts {
		number, protocol, _ := strings.Cut(strings.ToLower(p), "/")
		if n, err := strconv.Atoi(number); protocol != "" && protocol != "tcp" {
			other = append(other, p)
		} else if err != nil || !slices.Contains(exposed, n) {
			tcp = append(tcp, p)
		}
	}
	if len(tcp) > 0 {
		warn("ExposedPorts %s: EXPOSE opens no port; to serve one through the proxy, pass --expose-port, or ask for its URL", quoteList(tcp))
	}
	if len(other) > 0 {
		warn("ExposedPorts %s: only TCP ports are reachable from outside a sandbox", quoteList(other))
	}
	if len(c.Volumes) > 0 {
		warn("Volumes %s: a VOLUME is an ordinary directory here; it counts toward the writable layer and is deleted with the sandbox", quoteList(c.Volumes))
	}
	if bad := slices.DeleteFunc(slices.Clone(c.Env), func(kv string) bool { return strings.Index(kv, "=") > 0 }); len(bad) > 0 {
		warn("Env %s: ignored, not of the form NAME=VALUE", quoteList(bad))
	}
	var unknown []string
	for _, field := range c.Other {
		if why, ok := unappliedFields[field]; ok {
			warn("%s ignored: %s", field, why)
		} else if !slices.Contains(inertFields, field) {
			unknown = append(unknown, field)
		}
	}
	if len(unknown) > 0 {
		warn("unknown fields ignored: %s", quoteList(unknown))
	}
	return list
}

// quoteList quotes the first few values, which are untrusted.
func quoteList(values []string) string {
	var shown []string
	for _, v := range values[:min(len(values), maxListed)] {
		shown = append(shown, fmt.Sprintf("%.64q", v))
	}
	if more := len(values) - len(shown); more > 0 {
		shown = append(shown, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(shown, ", ")
}
