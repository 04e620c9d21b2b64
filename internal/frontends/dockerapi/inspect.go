package dockerapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

// boundPorts returns the ports of a container in that state. Those that are only exposed have no bindings.
func (c *container) boundPorts(state containerlink.State) portMap {
	ports := portMap{}
	if !state.Running {
		return ports
	}
	for name := range c.Config.ExposedPorts {
		ports[name] = nil
	}
	var bound portMap
	_ = json.Unmarshal(state.Ports, &bound) // without them, the ports are only exposed
	// The sandbox could name any address, so only the port's number is taken from it.
	for name, asked := range c.Host.PortBindings {
		name = strconv.Itoa(int(portNumber(name))) + "/tcp"
		for i, b := range bound[name][:min(len(asked), len(bound[name]))] {
			ports[name] = append(ports[name], portBinding{asked[i].address(), strconv.Itoa(int(portNumber(b.HostPort)))})
		}
	}
	return ports
}

// exitCode returns the status of the last run, which Docker shows as 0 during the next.
func exitCode(state containerlink.State) int {
	if state.Running {
		return 0
	}
	return state.ExitCode
}

func (s *Server) inspectContainer(w http.ResponseWriter, r request) error {
	defer s.track()() // A harness may exit as soon as it has given up on this call.
	c, err := s.find(r.Context(), r.ref)
	if err != nil {
		return err
	}
	var state containerlink.State
	if c.failed() == nil {
		if state, err = c.refresh(r.Context()); err != nil {
			c.failIfAbandoned(r)
		} else if !state.Running && state.Exits > 0 { // Some clients take the exit status from here.
			c.trial().check(patience)
		}
	}
	if c.failed() != nil {
		return c.use() // The error ends a `docker exec`, which begins with an inspection.
	}
	if err != nil {
		return err
	}
	command, host := c.Config.command(), c.Host
	host.LogConfig.Type, host.LogConfig.Config = logDriver, map[string]string{}
	config := c.Config
	config.Hostname = c.hostname
	described := object{
		"Status": status(state), "Running": state.Running, "Paused": state.Paused, "Restarting": false, "Dead": false,
		"OOMKilled": state.StraySignal == sigkill, "Pid": state.PID, "ExitCode": exitCode(state), "Error": state.Failure,
		"StartedAt": state.StartedAt, "FinishedAt": state.FinishedAt,
	}
	if state.Health != nil {
		described["Health"] = state.Health
	}
	if state.Interrupted {
		described["Error"] = "the container was stopped, because no `paddock docker` ran for ten minutes"
	}
	return reply(w, http.StatusOK, object{
		"Id": c.id, "Name": "/" + c.name, "Created": c.Created, "Path": command[0], "Args": command[1:], "Image": c.ImageID,
		"Platform": "linux", "RestartCount": 0, "Mounts": c.describeMounts(), "HostConfig": host, "Config": config, "State": described,
		"NetworkSettings": object{"Ports": c.boundPorts(state), "IPAddress": "", "Networks": c.describeNetworks(), "SandboxID": c.sandbox.SandboxID},
	})
}

func (s *Server) listContainers(w http.ResponseWriter, r request) error {
	f, err := readFilters(r, "id", "name", "label", "status", "exited", "ancestor", "health")
	if err != nil {
		return err
	}
	limit, err := strconv.Atoi(r.param("limit"))
	if err != nil && r.param("limit") != "" {
		return invalid("the limit %.30q is not a number", r.param("limit"))
	}
	for i, name := range f["ancestor"] {
		if img, err := s.findImage(r.Context(), name); err == nil {
			f["ancestor"][i] = img.id()
		}
	}
	all, err := s.all(r.Context(), r.flag("all") || limit > 0 || len(f["status"]) > 0)
	if err != nil {
		return err
	}
	list := []object{}
	for _, c := range all {
		state := c.current()
		shown := state.Running || r.flag("all") || limit > 0 || len(f["status"]) > 0
		if shown && c.matches(f, state) && (limit <= 0 || len(list) < limit) {
			list = append(list, c.summary(state))
		}
	}
	return reply(w, http.StatusOK, list)
}

// matches reports whether the container passes a list's filters.
func (c *container) matches(f filters, state containerlink.State) bool {
	return f.passesLabels(c.Config.Labels) && f.passes("id", func(id string) bool { return strings.HasPrefix(c.id, id) }) &&
		f.passes("name", matchesAny(c.name, "/"+c.name)) &&
		f.passes("health", func(name string) bool {
			return name == cmp.Or(state.Health, &containerlink.Health{Status: "none"}).Status
		}) &&
		f.passes("status", func(name string) bool { return name == status(state) }) &&
		f.passes("exited", func(code string) bool { return status(state) == "exited" && code == strconv.Itoa(state.ExitCode) }) &&
		f.passes("ancestor", func(id string) bool { return id == c.ImageID })
}

// summary returns the container's entry in a list.
func (c *container) summary(state containerlink.State) object {
	ports, bound := []object{}, c.boundPorts(state)
	for _, name := range slices.Sorted(maps.Keys(bound)) {
		number, protocol, _ := strings.Cut(name, "/")
		if len(bound[name]) == 0 {
			ports = append(ports, object{"PrivatePort": portNumber(number), "Type": protocol})
		}
		for _, b := range bound[name] {
			ports = append(ports, object{"PrivatePort": portNumber(number), "Type": protocol, "IP": b.HostIP, "PublicPort": portNumber(b.HostPort)})
		}
	}
	command := c.Config.command()
	for i, word := range command {
		if i > 0 && strings.Contains(word, " ") {
			command[i] = "'" + word + "'"
		}
	}
	return object{
		"Id": c.id, "Names": []string{"/" + c.name}, "Image": c.Config.Image, "ImageID": c.ImageID, "Command": strings.Join(command, " "),
		"Created": c.Created.Unix(), "Labels": c.Config.Labels, "State": status(state), "Status": statusText(state), "Ports": ports,
		"HostConfig": object{"NetworkMode": c.Host.NetworkMode}, "NetworkSettings": object{"Networks": c.describeNetworks()}, "Mounts": c.describeMounts(),
	}
}

// statusText returns the column STATUS of `docker ps`.
func statusText(state containerlink.State) string {
	switch status(state) {
	case "paused":
		return "Up " + age(state.StartedAt) + " (Paused)"
	case "running":
		if state.Health != nil {
			return "Up " + age(state.StartedAt) + " (" + strings.Replace(state.Health.Status, "starting", "health: starting", 1) + ")"
		}
		return "Up " + age(state.StartedAt)
	case "exited":
		return fmt.Sprintf("Exited (%d) %s ago", state.ExitCode, age(state.FinishedAt))
	}
	return "Created"
}

func age(since time.Time) string {
	switch d := time.Since(since); {
	case d < time.Second:
		return "Less than a second"
	case d < 2*time.Second:
		return "1 second"
	case d < 2*time.Minute:
		return fmt.Sprintf("%d seconds", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%d minutes", d/time.Minute)
	default:
		return fmt.Sprintf("%d hours", d/time.Hour)
	}
}
