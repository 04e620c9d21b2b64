package combined

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/fakehost"
)

const (
	webPort, extraPort, closedPort = fakehost.Port, 8001, 9000

	privateNetwork = "10.99.0.0/24" // only named in policies
	capability     = "CAP_SYS_NICE"
	zoneLabel      = "topology.kubernetes.io/zone"
)

// draft is a create request, and the sandbox that it must result in.
type draft struct {
	sandbox
	request client.SandboxCreateRequest
}

func (d *draft) container() *client.Container { return &d.request.Containers[0] }

func (d *draft) security() *client.SecurityContext {
	d.container().Security = cmp.Or(d.container().Security, &client.SecurityContext{})
	return d.container().Security
}

func (d *draft) network() *client.NetworkConfig {
	d.request.Network = cmp.Or(d.request.Network, &client.NetworkConfig{})
	return d.request.Network
}

// An option changes a create request, and records its effect.
type option struct {
	oneIn int // how often a create draws it; 0: only on demand
	apply func(*world, *draft)
	// has reports whether a sandbox has the option, so that an operation can pick one that does.
	has func(*sandbox) bool
}

// plainOptions suit every create, including batches and those that wait in the background.
var plainOptions = []option{
	idlePause,
	{oneIn: 3, apply: func(_ *world, d *draft) { d.units, d.container().Resources = 2, sizeOf(2) }},
	{oneIn: 2, apply: drawTimeout},
	{oneIn: 5, apply: func(_ *world, d *draft) { d.request.WritableLayerSize, d.diskBytes = "32Mi", 32<<20 }},
	{oneIn: 4, apply: func(_ *world, d *draft) { d.request.Ports, d.extraPort = []int32{webPort, extraPort}, true }},
	{oneIn: 3, apply: func(w *world, d *draft) {
		d.label = w.unique("label")
		d.request.Labels = map[string]string{"mark": d.label}
	}},
	{oneIn: 4, apply: func(w *world, d *draft) {
		r := &d.request
		r.Namespace, r.InstanceType, r.Driver, r.Secure, r.Envs = "agents", "cubebox", "runsc", new(w.oneIn(2)), map[string]string{"A": "1"}
	}},
	{oneIn: 4, apply: func(_ *world, d *draft) {
		c := d.container()
		c.Name, c.WorkingDir, c.Envs, c.RLimit = "main", "/tmp", []client.KeyValue{{Key: "B", Value: "2"}}, &client.RLimit{NoFile: 4096}
		c.Hostname, c.Tmpfs, c.MaxProcesses = "my_box", map[string]string{"/scratch": "size=1m"}, 500
		c.Resources.DefaultCPU, c.Resources.DefaultMem, c.Resources.DefaultDisk = true, true, true
		c.Resources.Shm, c.Resources.Limit = "16Mi", &client.ResourceLimit{CPU: c.Resources.CPU, Mem: c.Resources.Mem}
		c.DNS = &client.DNSConfig{Searches: []string{"example.test"}, Options: []string{"ndots:2"}}
	}},
	{oneIn: 4, apply: func(_ *world, d *draft) { d.security().NoNewPrivs = true }},
	{oneIn: 8, apply: func(_ *world, d *draft) { d.security().ReadonlyRootfs, d.readOnlyRoot = true, true }},
	{oneIn: 5, apply: func(w *world, d *draft) {
		if s := d.security(); w.oneIn(2) {
			s.RunAsUsername = "root"
		} else {
			s.RunAsUser, s.RunAsGroup = &client.IntValue{Value: 1000}, &client.IntValue{Value: 1000}
		}
	}},
	{oneIn: 4, apply: func(_ *world, d *draft) {
		n := d.network()
		n.AllowInternetAccess, n.AllowPublicTraffic, n.DenyOut, n.MaskRequestHost = new(false), new(false), []string{"192.0.2.0/24"}, "localhost:${PORT}"
		d.request.Secure = nil
	}},
	{oneIn: 8, apply: func(_ *world, d *draft) {
		d.network().AllowOut = []string{"example.test"}
		d.network().Inject = []client.InjectRule{{Domain: "example.test", Header: "X-Api-Key", Value: "literal", Methods: []string{"GET"}, Paths: []string{"/*"}}}
	}},
	{oneIn: 5, apply: func(w *world, d *draft) {
		d.e2b = &client.E2BOptions{CubeSandbox: w.oneIn(2), InternetByDefault: true, PauseFilesOnly: true, HTTPSPorts: []int32{extraPort}}
		d.request.E2B = d.e2b
	}},
}

// singleOptions limit the hosts, need a grant, or do not suit a batch.
var singleOptions = []option{
	withName, withPrivateNetwork, withCapability, withHostMount, withGPU,
	{oneIn: 4, apply: drawHosts},
	{oneIn: 4, apply: func(_ *world, d *draft) { d.request.Wait = client.MaxWait }},
	{oneIn: 12, apply: func(w *world, d *draft) {
		r := &d.request
		r.TemplateID, r.Image, r.RegistryUsername, r.RegistryPassword = "", w.image, "user", "password"
		r.WritableLayerSize, r.Wait = cmp.Or(r.WritableLayerSize, "64Mi"), client.MaxWait
	}},
}

var (
	idlePause = option{2, func(_ *world, d *draft) { d.request.IdlePauseMS, d.idlePauseMS = 100, 100 }, func(s *sandbox) bool { return s.idlePauseMS > 0 }}

	noIdlePause = option{0, func(_ *world, d *draft) { d.request.IdlePauseMS, d.idlePauseMS = 0, 0 }, func(s *sandbox) bool { return s.idlePauseMS == 0 }}

	withPrivateNetwork = option{6, func(_ *world, d *draft) {
		d.network().AllowOut, d.privateNetwork = append(without(d.network().AllowOut, privateNetwork), privateNetwork), true
	}, func(s *sandbox) bool { return s.privateNetwork }}

	withCapability = option{6, func(_ *world, d *draft) {
		d.security().Capabilities, d.capability = &client.Capabilities{Add: []string{capability}, Drop: []string{"MKNOD"}, RunscOnly: true}, true
	}, func(s *sandbox) bool { return s.capability }}

	withHostMount = option{12, func(w *world, d *draft) {
		d.container().VolumeMounts, d.hostMount = []client.VolumeMount{{Name: "host", HostPath: w.hostDir, ContainerPath: "/host", ReadOnly: true}}, true
	}, func(s *sandbox) bool { return s.hostMount }}

	// Each host has a card for each of its slots.
	withGPU = option{5, func(_ *world, d *draft) { d.gpus = 1 }, func(s *sandbox) bool { return s.gpus > 0 }}

	// The volume decides the host.
	withVolume = option{0, func(w *world, d *draft) {
		anyHost(d)
		d.volume = w.freeVolume()
		d.request.NamedVolumes = append(d.request.NamedVolumes, client.NamedVolumeMount{Name: d.volume.name, Path: "/data"})
	}, (*sandbox).seesVolume}

	noVolume = option{0, func(*world, *draft) {}, func(s *sandbox) bool { return s.volume == nil }}
	small    = option{0, func(_ *world, d *draft) { d.units, d.container().Resources = 1, sizeOf(1) }, func(s *sandbox) bool { return s.units == 1 }}

	portable = option{0, func(_ *world, d *draft) {
		anyHost(d)
		d.container().VolumeMounts, d.hostMount = nil, false
	}, func(s *sandbox) bool { return !s.pinned && !s.hostMount }}
)

func sizeOf(units int64) *client.ResourceSpec {
	return &client.ResourceSpec{CPU: fmt.Sprint(units*unitCPU, "m"), Mem: fmt.Sprint(units*unitBytes>>20, "Mi")}
}

// longTimeout returns one that never expires during the test.
func (w *world) longTimeout() int64 { return oneOf[int64](w, -1, 20_000, 30_000) }

func (w *world) timeoutAction() (onTimeout string, autoResume bool) {
	if w.oneIn(3) {
		return client.OnTimeoutKill, false
	}
	return client.OnTimeoutPause, !w.oneIn(3)
}

func drawTimeout(w *world, d *draft) {
	d.timeout = w.longTimeout()
	d.onTimeout, d.autoResume = w.timeoutAction()
	d.request.Timeout, d.request.OnTimeout, d.request.AutoResume = new(d.timeout), d.onTimeout, d.autoResume
	if d.onTimeout == client.OnTimeoutPause && w.rng.IntN(2) == 0 {
		d.request.PausedRetention = 24 * 60 * 60
	}
}

func drawHosts(w *world, d *draft) {
	r, id := &d.request, oneOf(w, hostIDs...)
	switch d.pinned = true; w.rng.IntN(3) {
	case 0:
		r.Scope = without(hostIDs, id)
	case 1:
		r.InsID, r.Annotations = id, map[string]string{client.AnnotationDebug: "true"}
	default:
		term := []client.LabelRequirement{{Key: zoneLabel, Operator: "NotIn", Values: []string{id}}}
		r.Affinity = &client.Affinity{
			Required: [][]client.LabelRequirement{term}, Preferred: []client.PreferredTerm{{Weight: 1, Term: term}},
			Spread: []client.SpreadConstraint{{Key: zoneLabel, MaxSkew: hostSlots, Hard: true, Labels: map[string]string{"mark": "none"}}},
		}
	}
}

func anyHost(d *draft) {
	d.request.Scope, d.request.InsID, d.request.Affinity, d.pinned = nil, "", nil, false
}

// draw returns a create with some options of the table, and then all that are required.
func (w *world) draw(table []option, required ...option) *draft {
	d := &draft{sandbox: sandbox{tenant: w.tenant, requestID: w.unique("create")}}
	d.settings = settings{units: 1, diskBytes: layerBytes, timeout: -1, onTimeout: client.OnTimeoutKill}
	d.request = client.SandboxCreateRequest{
		RequestID: d.requestID, TemplateID: template, Ports: []int32{webPort},
		Containers: []client.Container{{Command: []string{"httpd"}, Args: []string{"-f", "-p", fmt.Sprint(webPort), "-h", "/tmp"}, Resources: sizeOf(1)}},
	}
	for _, o := range slices.Concat(filter(table, func(o option) bool { return w.oneIn(o.oneIn) }), required) {
		o.apply(w, d)
	}
	if d.gpus > 0 { // last, because other options replace the resources
		d.container().Resources.GPU = &client.GPUSpec{Count: d.gpus, Types: []string{"A100", "H100"}}
	}
	if d.e2b != nil && d.idlePauseMS > 0 { // these exclude each other
		d.e2b.PauseFilesOnly = false
	}
	return d
}
