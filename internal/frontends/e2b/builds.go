package e2b

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"uuid"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	buildRequestPrefix = "e2b-build:" // followed by the build's UUID in the master's request ID
	maxBuildTags       = 20
	// automaticReady is what the SDKs send for a Dockerfile's CMD. E2B waits once, during the
	// build; here it would delay every create.
	automaticReady = "sleep 20"
)

// buildOptions are given when a build is requested, and needed when it starts. Nothing is stored
// in between: they travel in the build's ID, after its UUID.
type buildOptions struct {
	Tags     []string `json:"tags,omitempty" max:"20"`
	CPUCount int64    `json:"cpuCount,omitempty"`
	MemoryMB int64    `json:"memoryMB,omitempty"`
	DiskMB   int64    `json:"minFreeDiskMb,omitempty"`

	MaxCPUCount int64 `json:"maxCpuCount,omitempty"`
	MaxMemoryMB int64 `json:"maxMemoryMB,omitempty"`
}

func (o buildOptions) newID() (string, error) {
	text, err := json.Marshal(o)
	if string(text) == "{}" {
		return uuid.New().String(), err
	}
	return uuid.New().String() + "." + base64.RawURLEncoding.EncodeToString(text), err
}

func (o buildOptions) check(alias string) error {
	switch {
	case len(o.Tags) > maxBuildTags:
		return fault.New(fault.InvalidInput, "a build has at most %d tags", maxBuildTags)
	case o.CPUCount < 0 || o.MemoryMB < 0 || o.DiskMB < 0:
		return fault.New(fault.InvalidInput, "cpuCount, memoryMB and minFreeDiskMb must not be negative")
	case o.MaxCPUCount != 0 && o.MaxCPUCount < o.CPUCount, o.MaxMemoryMB != 0 && o.MaxMemoryMB < o.MemoryMB:
		return fault.New(fault.InvalidInput, "maxCpuCount must be at least cpuCount, and maxMemoryMB at least memoryMB")
	}
	return template.CheckTags(alias, o.Tags)
}

func parseBuildID(id string) (requestID string, o buildOptions, err error) {
	first, rest, hasOptions := strings.Cut(id, ".")
	parsed, err := uuid.Parse(first)
	if err == nil && hasOptions {
		var text []byte
		if text, err = base64.RawURLEncoding.DecodeString(rest); err == nil {
			err = json.Unmarshal(text, &o)
		}
	}
	if err != nil {
		return "", o, fault.New(fault.JobNotFound, "build %.128q", id)
	}
	return buildRequestPrefix + parsed.String(), o, nil
}

// requestBuild chooses the IDs of a build. As on E2B, all builds of a name have one template ID:
// here, the name itself.
func (c *call) requestBuild() error {
	var in struct {
		buildOptions
		Name   string `json:"name"`
		Alias  string `json:"alias"` // the older form of Name
		TeamID string `json:"teamID"`
	}
	if err := cmp.Or(c.authenticate(), c.read(&in)); err != nil {
		return err
	}
	n, err := parseName(cmp.Or(in.Name, in.Alias))
	if err != nil {
		return err
	}
	if n.tag != "" {
		in.Tags = append(in.Tags, n.tag)
	}
	in.Tags = normalTags(in.Tags)
	if err := in.check(n.alias()); err != nil {
		return err
	}
	id, err := in.newID()
	if err != nil {
		return err
	}
	if len(in.Tags) == 0 {
		in.Tags = []string{defaultTag}
	}
	return c.reply(http.StatusAccepted, map[string]any{
		"templateID": n.alias(), "buildID": id, "public": false, "names": []string{n.base}, "aliases": []string{n.base}, "tags": in.Tags,
	})
}

type startRequest struct {
	FromImage    string `json:"fromImage"`
	FromTemplate string `json:"fromTemplate"`
	Registry     struct {
		Type               string `json:"type"`
		Username           string `json:"username"`
		Password           string `json:"password"`
		ServiceAccountJSON string `json:"serviceAccountJson"`
		AWSKeyID           string `json:"awsAccessKeyId"`
		AWSSecret          string `json:"awsSecretAccessKey"`
		AWSRegion          string `json:"awsRegion"`
	} `json:"fromImageRegistry"`
	Steps []struct {
		Type      string   `json:"type"`
		Args      []string `json:"args" max:"10000"`
		FilesHash string   `json:"filesHash"`
		Force     bool     `json:"force"`
		// The SDKs also send their own options for the upload.
		ForceUpload     bool `json:"forceUpload"`
		ResolveSymlinks bool `json:"resolveSymlinks"`
		Gzip            bool `json:"gzip"`
	} `json:"steps" max:"1000"`
	StartCmd string `json:"startCmd"`
	ReadyCmd string `json:"readyCmd"`
	Force    bool   `json:"force"`
}

// native returns the master's form of the request, without its name and sizes.
func (in startRequest) native(resolve func(name) (string, error)) (r client.BuildRequest, err error) {
	r.Build = client.BuildSpec{From: client.FromImagePrefix + in.FromImage, StartCommand: in.StartCmd, NoCache: in.Force}
	if in.ReadyCmd != automaticReady {
		r.Build.ReadyCommand = in.ReadyCmd
	}
	if (in.FromImage == "") == (in.FromTemplate == "") {
		return r, fault.New(fault.InvalidInput, "a build needs either fromImage or fromTemplate")
	}
	if in.FromTemplate != "" {
		n, err := parseName(in.FromTemplate)
		if err != nil {
			return r, err
		}
		base, err := resolve(n)
		if err != nil {
			return r, err
		}
		r.Build.From = client.FromTemplatePrefix + base
	}
	switch in.Registry.Type {
	case "", "registry":
		r.RegistryUsername, r.RegistryPassword = in.Registry.Username, in.Registry.Password
	case "gcp":
		r.RegistryUsername, r.RegistryPassword = "_json_key", in.Registry.ServiceAccountJSON
	default:
		return r, fault.New(fault.Unsupported, "the registry type %.32q is not supported: pass a user name and password, for ECR those of `aws ecr get-login-password`", in.Registry.Type)
	}
	for i, s := range in.Steps {
		step := client.BuildStep{Type: s.Type, Args: s.Args, Force: s.Force}
		if strings.EqualFold(s.Type, "COPY") {
			if step.Upload, err = uploadName(s.FilesHash); err != nil {
				return r, fmt.Errorf("step %d: %w", i+1, err)
			}
		}
		r.Build.Steps = append(r.Build.Steps, step)
	}
	return r, nil
}

// startBuild submits the job. A repeated request finds the same job by its request ID.
func (c *call) startBuild() error {
	var in startRequest
	if err := cmp.Or(c.authenticate(), c.read(&in)); err != nil {
		return err
	}
	n, nameErr := parseName(c.r.PathValue("name"))
	requestID, o, idErr := parseBuildID(c.r.PathValue("build"))
	r, err := in.native(c.resolve)
	if err := cmp.Or(nameErr, idErr, o.check(n.alias()), err); err != nil {
		return err
	}
	r.RequestID, r.Distribution = requestID, c.cfg.Distribution
	tags, isDefault := withoutDefault(o.Tags)
	if isDefault || len(tags) == 0 {
		r.Alias = n.alias()
	}
	if in.FromImage != "" { // a template passes on its own size
		r.WritableLayerSize = fmt.Sprintf("%dMi", c.cfg.BuildDiskMiB)
	}
	o.setSizes(&r)
	if !c.cfg.InternetAccess {
		r.Build.Network = &client.NetworkConfig{AllowInternetAccess: new(false)}
	}
	j, err := c.api.BuildTemplate(c.ctx, r)
	if err == nil && len(tags) > 0 {
		err = c.api.TagTemplate(c.ctx, client.TagRequest{Name: n.alias(), Tags: tags, TemplateID: j.TemplateID})
	}
	if errors.Is(err, fault.TemplateNotFound) && in.FromTemplate != "" {
		return templateNotFound(in.FromTemplate, err)
	}
	if err == nil {
		c.w.WriteHeader(http.StatusAccepted)
	}
	return err
}

func (o buildOptions) setSizes(r *client.BuildRequest) {
	var size client.ResourceSpec
	size.CPU, size.Mem = quantities(o.CPUCount, o.MemoryMB)
	if o.MemoryMB > 2048 { // on E2B, asking for more memory is how a build gets more
		r.Build.Memory = size.Mem
	}
	if size != (client.ResourceSpec{}) {
		r.Overrides = &client.ContainerOverride{Resources: &size}
	}
	if cpu, mem := quantities(o.MaxCPUCount, o.MaxMemoryMB); cpu != "" || mem != "" {
		r.Overrides = cmp.Or(r.Overrides, &client.ContainerOverride{})
		r.Overrides.MaxResources = &client.ResourceLimit{CPU: cpu, Mem: mem}
	}
	if o.DiskMB > 0 {
		r.WritableLayerSize = fmt.Sprintf("%dMi", max(o.DiskMB, 1024))
	}
}

func normalTags(given []string) []string {
	tags := make([]string, len(given))
	for i, tag := range given {
		tags[i] = strings.ToLower(tag)
	}
	slices.Sort(tags)
	return slices.Compact(tags)
}

// withoutDefault separates the default tag, which is the template's alias, from the others.
func withoutDefault(tags []string) (others []string, found bool) {
	others = slices.DeleteFunc(slices.Clone(tags), func(tag string) bool { return tag == defaultTag })
	return others, len(others) < len(tags)
}
