package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"mime/multipart"
	"net/http"
)

// FromImageRequest builds a template from a container image.
type FromImageRequest struct {
	RequestID         string             `json:"requestID"`                                   // an idempotency key: repeating it returns the first result
	SourceImageRef    string             `json:"source_image_ref" api:"required"`             // the container image, such as "registry.example/app:1"
	RegistryUsername  string             `json:"registry_username,omitempty"`                 // the login for a private image
	RegistryPassword  string             `json:"registry_password,omitempty"`                 // the password or token of that login; never stored or logged
	Alias             string             `json:"alias,omitempty"`                             // a name for the template, which moves from any other template when this one is ready
	DisplayName       string             `json:"display_name,omitempty"`                      // legacy name of Alias
	InstanceType      string             `json:"instance_type,omitempty"`                     // the host type; default "cubebox"
	Driver            string             `json:"driver,omitempty"`                            // sandbox runtime; by default, that of each host
	NetworkType       string             `json:"network_type,omitempty"`                      // only "tap", the default, is supported
	WritableLayerSize string             `json:"writable_layer_size"`                         // each sandbox's disk space, such as "10Gi"; a bare number means Gi
	ExposedPorts      []int              `json:"exposed_ports,omitempty"`                     // ports that the proxy may reach
	DistributionScope []string           `json:"distribution_scope,omitempty" max:"10000"`    // limits the hosts that receive the template
	Distribution      string             `json:"distribution,omitempty"`                      // DistributionEager, the default, DistributionOnDemand or DistributionAuto
	Overrides         *ContainerOverride `json:"container_overrides,omitempty"`               // the start command, size and other settings of the template's sandboxes
	Priority          int                `json:"priority,omitempty"`                          // -100 to 100; higher is built first
	Envd              string             `json:"-"`                                           // contents of a guest agent binary that replaces the default
	EnvdSHA256        string             `json:"envd_sha256,omitempty"`                       // digest of a custom guest, set by the server
	WithCubeCA        *bool              `json:"with_cube_ca,omitempty"`                      // install the egress proxy's CA certificates; default true
	Network           *NetworkConfig     `json:"cube_network_config,omitempty" strict:"true"` // the network policy of the template's sandboxes; by default they can open no connection
	LegacyNetwork     *NetworkConfig     `json:"cubevs_context,omitempty" strict:"true"`      // legacy name of Network
	Backend           string             `json:"backend,omitempty"`                           // only "xfs", the default, is supported
	EnableIvshmem     *bool              `json:"enable_ivshmem,omitempty"`                    // true is rejected
	TemplateID        string             `json:"template_id,omitempty"`                       // rejected: the server assigns the ID
	Wait              bool               `json:"wait,omitempty"`                              // ignored: poll the job instead
	Build             *BuildSpec         `json:"build,omitempty"`                             // set by the server for a BuildRequest; rejected in a request
	Commit            *CommitImage       `json:"commit,omitempty"`                            // set by the server for a CommitRequest; rejected in a request
	BuildSecrets      map[string][]byte  `json:"-"`                                           // set by the server from BuildRequest.Secrets
}

// How a template reaches its hosts.
const (
	// DistributionEager copies a template to all of its hosts, which keep it.
	DistributionEager = "eager"
	// DistributionOnDemand tries a template on one host. Hosts fetch it at first use and may evict it.
	DistributionOnDemand = "on_demand"
	// DistributionAuto is the same as DistributionOnDemand.
	DistributionAuto = "auto"
)

// SnapshotRefPrefix, followed by a snapshot's ID, is the source image reference
// of a template that was committed from that snapshot.
const SnapshotRefPrefix = "snapshot://"

// CreateTemplateFromImage submits a build and returns its job without waiting
// for it. See [Client.WaitForJob].
func (c *Client) CreateTemplateFromImage(ctx context.Context, r FromImageRequest) (*Job, error) {
	const path = "/cube/template/from-image"
	if r.Envd == "" {
		return c.callForJob(ctx, http.MethodPost, path, r)
	}
	body := &bytes.Buffer{}
	form := multipart.NewWriter(body)
	part, err := form.CreateFormField("request")
	if err == nil {
		err = json.NewEncoder(part).Encode(r)
	}
	if err == nil {
		part, err = form.CreateFormFile("envd", "envd")
	}
	if err == nil {
		_, err = io.WriteString(part, r.Envd)
	}
	if err = errors.Join(err, form.Close()); err != nil {
		return nil, err
	}
	var resp JobResponse
	err = c.caller.Send(ctx, http.MethodPost, path, body, form.FormDataContentType(), &resp)
	return resp.Job, callError(ctx, err)
}

// TemplateCreateRequest creates a template from an existing artifact. The server
// rejects unknown fields and settings that it would not apply.
type TemplateCreateRequest struct {
	RequestID    string              `json:"requestID"`                                // an idempotency key: repeating it returns the first result
	Alias        string              `json:"alias,omitempty"`                          // a name for the template, which moves from any other template when this one is ready
	DisplayName  string              `json:"display_name,omitempty"`                   // legacy name of Alias
	InstanceType string              `json:"instance_type,omitempty"`                  // the host type, such as "cubebox"
	Driver       string              `json:"driver,omitempty"`                         // sandbox runtime; by default, that of each host
	NetworkType  string              `json:"network_type,omitempty"`                   // only "tap", the default, is supported
	Scope        []string            `json:"distribution_scope,omitempty" max:"10000"` // limits the template to these hosts, by ID or address
	Distribution string              `json:"distribution,omitempty"`                   // DistributionEager, the default, DistributionOnDemand or DistributionAuto
	Containers   []TemplateContainer `json:"containers" api:"required"`                // exactly one entry, with the artifact and its settings
	Volumes      []Volume            `json:"volumes,omitempty"`                        // at most the writable layer, VolumeRootfs
	// Annotations may include AnnotationPorts and AnnotationWritable. Those of other
	// tools are stored and returned.
	Annotations   map[string]string `json:"annotations,omitempty"`
	Labels        map[string]string `json:"labels,omitempty"`                            // applied to every sandbox
	Network       *NetworkConfig    `json:"cube_network_config,omitempty" strict:"true"` // the network policy of the template's sandboxes; by default they can open no connection
	LegacyNetwork *NetworkConfig    `json:"cubevs_context,omitempty" strict:"true"`      // legacy name of Network

	Timeout        *int64 `json:"timeout,omitempty"`         // rejected: set it when creating a sandbox
	SnapshotDir    string `json:"snapshot_dir,omitempty"`    // not supported; the server rejects it
	InsID          string `json:"ins_id,omitempty"`          // rejected: use Scope
	InsIP          string `json:"ins_ip,omitempty"`          // rejected: use Scope
	RuntimeHandler string `json:"runtime_handler,omitempty"` // empty or "cube"
	Namespace      string `json:"namespace,omitempty"`       // empty or "default"
}

// Names in a [TemplateCreateRequest].
const (
	VolumeRootfs       = "cube_rootfs_rw"                         // the volume that is the writable layer
	AnnotationPorts    = "com.exposed_ports"                      // exposed ports, such as "80:443"
	AnnotationWritable = "cube.master.rootfs.writable_layer_size" // size of the writable layer
)

// TemplateContainer is the artifact and the container settings of a template.
type TemplateContainer struct {
	Name  string         `json:"name,omitempty"`       // a name for the container, which does not affect the sandbox
	Image ContainerImage `json:"image" api:"required"` // the artifact to use
	ContainerOverride
}

// ContainerImage identifies an artifact.
type ContainerImage struct {
	Image             string            `json:"image" api:"required"`          // the artifact's ID
	StorageMedia      string            `json:"storage_media,omitempty"`       // empty or "ext4"
	WritableLayerSize string            `json:"writable_layer_size,omitempty"` // each sandbox's disk space, such as "10Gi"; a bare number means Gi
	Annotations       map[string]string `json:"annotations,omitempty"`         // may state the artifact's ID, digest and size, which must match, and AnnotationWritable
}

// Volume declares a volume in a [TemplateCreateRequest].
type Volume struct {
	Name   string                     `json:"name"`                    // must be VolumeRootfs
	Source map[string]json.RawMessage `json:"volume_source,omitempty"` // the key "empty_dir" holds an object whose "size_limit" is the size of the writable layer
}

// EmptyDir is the source of a volume that starts empty.
type EmptyDir struct {
	Medium    int    `json:"medium,omitempty"`
	SizeLimit string `json:"size_limit,omitempty"`
}

// CreateTemplate creates a template from an existing artifact and waits until it
// has been distributed to its hosts.
func (c *Client) CreateTemplate(ctx context.Context, r TemplateCreateRequest) (TemplateResponse, error) {
	return callFor[TemplateResponse](ctx, c, http.MethodPost, "/cube/template", r)
}

// CreateTemplateRaw is [Client.CreateTemplate] for a request given as a JSON
// object, such as one read from a file.
func (c *Client) CreateTemplateRaw(ctx context.Context, r map[string]any) (TemplateResponse, error) {
	return callFor[TemplateResponse](ctx, c, http.MethodPost, "/cube/template", r)
}
