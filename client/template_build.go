package client

import (
	"context"
	"net/http"
)

// BuildRequest builds a template from a Dockerfile or a list of steps.
type BuildRequest struct {
	RequestID string    `json:"requestID"`            // an idempotency key: repeating it returns the first result
	Build     BuildSpec `json:"build" api:"required"` // what to build
	// Secrets are the values of RUN --mount=type=secret, by ID. They are never stored or logged.
	Secrets map[string][]byte `json:"secrets,omitempty" max:"64"`
	// The credentials are sent only to Build.Registry, which is required unless all FROM lines name
	// one registry. They are never stored or logged.
	RegistryUsername string `json:"registry_username,omitempty"` // the login for the build's registry
	RegistryPassword string `json:"registry_password,omitempty"` // the password or token of that login; never stored or logged

	// The remaining fields describe the template, as in [FromImageRequest].
	Alias             string             `json:"alias,omitempty"`                             // a name for the template, which moves from any other template when this one is ready
	InstanceType      string             `json:"instance_type,omitempty"`                     // the host type, such as "cubebox"
	Driver            string             `json:"driver,omitempty"`                            // the runtime: runsc, oci or microvm
	WritableLayerSize string             `json:"writable_layer_size,omitempty"`               // each sandbox's disk space, such as "10Gi"; a bare number means Gi
	ExposedPorts      []int              `json:"exposed_ports,omitempty"`                     // ports that the proxy may reach; EXPOSE opens none
	DistributionScope []string           `json:"distribution_scope,omitempty" max:"10000"`    // limits the template to these hosts, by ID or address
	Distribution      string             `json:"distribution,omitempty"`                      // DistributionEager, the default, DistributionOnDemand or DistributionAuto
	Overrides         *ContainerOverride `json:"container_overrides,omitempty"`               // the start command, size and other settings of the template's sandboxes
	Priority          int                `json:"priority,omitempty"`                          // -100 to 100; higher is built first
	WithCubeCA        *bool              `json:"with_cube_ca,omitempty"`                      // install the egress proxy's CA certificates; default true
	Network           *NetworkConfig     `json:"cube_network_config,omitempty" strict:"true"` // the network policy of the template's sandboxes; by default they can open no connection
}

// BuildSpec says what a build does. It has either a Dockerfile, or From and Steps.
type BuildSpec struct {
	Dockerfile string            `json:"dockerfile,omitempty"`      // the file's text
	Target     string            `json:"target,omitempty"`          // the stage to build; default: the last
	Args       map[string]string `json:"args,omitempty" max:"1000"` // values of ARG, which are stored with the job
	// Context lists uploads that are tar archives, plain or gzip. Together they are the
	// build context; later archives replace the entries of earlier ones.
	Context []string `json:"context,omitempty" max:"1000"`
	// WholeContext declares that Context has all files, and not only those that the Dockerfile
	// names. The ONBUILD triggers of a base image may read it only then.
	WholeContext bool `json:"whole_context,omitempty"`
	// AsImage gives a template like that of a converted image. It keeps LABEL, STOPSIGNAL and HEALTHCHECK for clients, and has no probe.
	AsImage bool              `json:"as_image,omitempty"`
	Labels  map[string]string `json:"labels,omitempty" max:"1000"` // with AsImage: added to those of the image

	From  string      `json:"from,omitempty"`             // the base, as after FROM
	Steps []BuildStep `json:"steps,omitempty" max:"1000"` // the steps to apply to From

	StartCommand string `json:"start_command,omitempty"` // a shell command that replaces ENTRYPOINT and CMD
	ReadyCommand string `json:"ready_command,omitempty"` // a shell command that replaces HEALTHCHECK: a create returns once it has succeeded

	NoCache  bool   `json:"no_cache,omitempty"` // run every step, and replace its cached result
	Registry string `json:"registry,omitempty"` // the host that the registry credentials are for

	// Network is the policy of the sandboxes that execute RUN. Internet access is allowed
	// unless [NetworkConfig.AllowInternetAccess] is false.
	Network *NetworkConfig `json:"network,omitempty" strict:"true"`
	CPU     string         `json:"cpu,omitempty"`    // cores of the sandboxes that execute RUN, such as "2" or "500m"
	Memory  string         `json:"memory,omitempty"` // memory of the sandboxes that execute RUN, such as "2Gi"
	Disk    string         `json:"disk,omitempty"`   // how much a stage may write, such as "8Gi"
	// DebugSeconds keeps the sandbox of a failed RUN until it has been idle for
	// that long. The job's error message names it.
	DebugSeconds int64 `json:"debug_seconds,omitempty"`
}

// BuildStep is a step in the format of E2B's SDKs.
type BuildStep struct {
	Type   string   `json:"type"`             // COPY, RUN, ENV, WORKDIR or USER
	Args   []string `json:"args" max:"10000"` // the instruction's operands
	Upload string   `json:"upload,omitempty"` // for COPY: the archive that replaces the build context
	Force  bool     `json:"force,omitempty"`  // ignore the cache from this step on
}

// Prefixes that select the kind of source after FROM and --from. A name without a prefix is a
// stage, then a template's alias or ID, then an image.
const (
	FromTemplatePrefix = "template://"
	FromImagePrefix    = "docker://"
)

// BuildRefPrefix starts the source image reference of a template that a [BuildRequest] made.
const BuildRefPrefix = "build://"

// BuildTemplate submits a build and returns its job without waiting for it. See
// [Client.WaitForJob] and [Client.JobLogs].
func (c *Client) BuildTemplate(ctx context.Context, r BuildRequest) (*Job, error) {
	return c.callForJob(ctx, http.MethodPost, "/cube/template/build", r)
}
