package e2b

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"uuid"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// imageRequest is CubeSandbox's request for a template from an image.
type imageRequest struct {
	Image             string   `json:"image"`
	Name              string   `json:"name"`
	RegistryUsername  string   `json:"registryUsername"`
	RegistryPassword  string   `json:"registryPassword"`
	InstanceType      string   `json:"instanceType"`
	Nodes             []string `json:"nodes"`
	MilliCPU          *int64   `json:"cpu"`
	MemoryMiB         *int64   `json:"memory"`
	WritableLayerSize string   `json:"writableLayerSize"`
	EnableIvshmem     *bool    `json:"enableIvshmem"`

	Command   []string `json:"command"`
	Args      []string `json:"args"`
	Env       []string `json:"env" max:"10000"`
	ProbePort int      `json:"probePort"`
	ProbePath string   `json:"probePath"`

	NetworkType  string   `json:"networkType"`
	ExposedPorts []int    `json:"exposedPorts"`
	DNS          []string `json:"dns"`
	Internet     *bool    `json:"allowInternetAccess"`
	AllowOut     []string `json:"allowOut" max:"256"`
	DenyOut      []string `json:"denyOut" max:"256"`
}

func (in imageRequest) overrides() (*client.ContainerOverride, error) {
	o := &client.ContainerOverride{Command: in.Command, Args: in.Args, Resources: &client.ResourceSpec{}}
	for i, pair := range in.Env {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, fault.New(fault.InvalidInput, "env[%d]: must be NAME=VALUE", i)
		}
		o.Envs = append(o.Envs, client.KeyValue{Key: key, Value: value})
	}
	if in.MilliCPU != nil {
		o.Resources.CPU = fmt.Sprintf("%dm", *in.MilliCPU)
	}
	if in.MemoryMiB != nil {
		o.Resources.Mem = fmt.Sprintf("%dMi", *in.MemoryMiB)
	}
	if in.ProbePort != 0 || in.ProbePath != "" {
		o.Probe = &client.Probe{Handler: client.ProbeHandler{HTTPGet: &client.HTTPGetProbe{Port: in.ProbePort, Path: in.ProbePath}}}
	}
	if len(in.DNS) > 0 {
		o.DNS = &client.DNSConfig{Servers: in.DNS}
	}
	return o, nil
}

// jobProgress holds CubeSandbox's additions to the status of a build.
type jobProgress struct {
	Phase        string `json:"phase,omitempty"`
	Progress     int    `json:"progress"`
	ErrorMessage string `json:"errorMessage,omitempty"`
}

func progressOf(j *client.Job) jobProgress {
	return jobProgress{j.Phase, j.Progress, printable(j.ErrorMessage)}
}

func (c *call) replyJob(j *client.Job) error {
	return c.reply(http.StatusAccepted, struct {
		JobID      string `json:"jobID"`
		TemplateID string `json:"templateID"`
		Status     string `json:"status"`
		jobProgress
	}{j.JobID, j.TemplateID, j.Status, progressOf(j)})
}

// buildFromImage shares its route with E2B's oldest builds, which name no image.
func (c *call) buildFromImage() error {
	var in imageRequest
	if err := c.read(&in); in.Image == "" && !c.cube {
		return notImplemented(oldBuilds)(c)
	} else if err != nil {
		return err
	}
	overrides, err := in.overrides()
	if err != nil {
		return err
	}
	r := client.FromImageRequest{
		RequestID: uuid.New().String(), SourceImageRef: in.Image, Alias: name{base: strings.ToLower(in.Name)}.alias(), Overrides: overrides,
		RegistryUsername: in.RegistryUsername, RegistryPassword: in.RegistryPassword,
		InstanceType: in.InstanceType, DistributionScope: in.Nodes, Distribution: c.cfg.Distribution,
		WritableLayerSize: cmp.Or(in.WritableLayerSize, fmt.Sprintf("%dMi", c.cfg.BuildDiskMiB)),
		NetworkType:       in.NetworkType, ExposedPorts: in.ExposedPorts, EnableIvshmem: in.EnableIvshmem,
	}
	if in.Internet != nil || len(in.AllowOut)+len(in.DenyOut) > 0 {
		r.Network = netpolicy.AllowFirst(&client.NetworkConfig{AllowInternetAccess: in.Internet, AllowOut: in.AllowOut, DenyOut: in.DenyOut})
	}
	j, err := c.api.CreateTemplateFromImage(c.ctx, r)
	if err != nil {
		return c.unrepeatable(err)
	}
	return c.replyJob(j)
}

// rebuild submits a redo. E2B's oldest builds use the same route, with fields in the body.
func (c *call) rebuild() error {
	if err := c.read(&struct{}{}); err != nil && !c.cube {
		return notImplemented(oldBuilds)(c)
	} else if err != nil {
		return err
	}
	n, err := parseName(c.r.PathValue("name"))
	if err != nil {
		return err
	}
	redo, err := c.api.RedoTemplate(c.ctx, client.RedoRequest{RequestID: uuid.New().String(), TemplateID: n.template()})
	if err != nil {
		return orTemplateNotFound(n.base, err)
	}
	return c.replyJob(redo.Job)
}

func (c *call) setAlias() error {
	var in client.AliasRequest
	n, err := parseName(c.r.PathValue("name"))
	if err := cmp.Or(err, c.read(&in)); err != nil {
		return err
	}
	t, err := c.api.SetTemplateAlias(c.ctx, n.template(), in.Alias)
	if err != nil {
		return orTemplateNotFound(n.base, err)
	}
	return c.reply(http.StatusOK, templateOf(t))
}
