package dockerapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
)

const (
	logWait = 10 * time.Second // of a long poll for a job's log
	shortID = 12               // digits
)

// checkBuilder refuses the image in which Buildx would start BuildKit.
func checkBuilder(ref string) error {
	if strings.HasPrefix(normalize(ref), "moby/buildkit:") {
		return refuse("Buildx", useClassic)
	}
	return nil
}

// readBuild translates the parameters of a build, apart from its Dockerfile and context.
func (s *Server) readBuild(r request) (req client.BuildRequest, names []string, _ error) {
	spec := client.BuildSpec{
		AsImage: true, WholeContext: true, Target: r.param("target"), NoCache: r.flag("nocache"), CPU: s.CPU, Memory: s.Memory, Disk: s.Disk,
		Network: &client.NetworkConfig{AllowInternetAccess: s.Network.AllowInternetAccess, AllowOut: s.Network.AllowOut, DenyOut: s.Network.DenyOut},
	}
	refused := s.checkPlatform(r.param("platform"))
	switch mode := r.param("networkmode"); {
	case r.param("version") == "2":
		return req, nil, refuse("BuildKit", useClassic)
	case mode == "none":
		spec.Network = &client.NetworkConfig{AllowInternetAccess: new(false), DenyOut: []string{netpolicy.Everything}}
	case !isBuiltInNetwork(mode):
		refused = append(refused, unsupported{field: "NetworkMode", value: mode, instead: useNetwork})
	}
	var args map[string]*string
	if cmp.Or(json.Unmarshal([]byte(cmp.Or(r.param("buildargs"), "{}")), &args), json.Unmarshal([]byte(cmp.Or(r.param("labels"), "{}")), &spec.Labels)) != nil {
		return req, nil, invalid("buildargs and labels must be JSON objects whose values are strings")
	}
	spec.Args = map[string]string{}
	for name, value := range args {
		if value != nil { // Otherwise the client's environment lacks the variable.
			spec.Args[name] = *value
		}
	}
	for _, ref := range without(r.URL.Query()["t"], "") {
		name, err := parseName(ref)
		if err != nil {
			return req, nil, err
		}
		names = append(names, name)
	}
	req = client.BuildRequest{RequestID: "docker-" + randomID()[:32], Build: spec, Distribution: client.DistributionOnDemand}
	return req, names, s.refuseOptions(refused)
}

// completeBases replaces each image ID after FROM with its template, and adds a login.
func (s *Server) completeBases(r request, req *client.BuildRequest) error {
	plan, err := buildplan.Parse(req.Build)
	if err != nil {
		return nil //nolint:nilerr // the server reports it, for its own architecture
	}
	for _, stage := range plan.Stages {
		ref := stage.From.Ref
		if len(ref) < shortID || !imageIDPattern.MatchString(ref) {
			continue
		}
		img, err := s.findImage(r.Context(), ref)
		if err != nil {
			return err
		}
		req.Build.Dockerfile = strings.ReplaceAll(req.Build.Dockerfile, ref, img.TemplateID)
		for name, value := range req.Build.Args {
			req.Build.Args[name] = strings.ReplaceAll(value, ref, img.TemplateID)
		}
	}
	return addLogin(r, plan, req)
}

// addLogin gives a build the client's login for the first registry of its FROM lines that has one.
func addLogin(r request, plan *buildplan.Plan, req *client.BuildRequest) error {
	var logins map[string]registryLogin
	if err := readHeader(r, "X-Registry-Config", &logins); err != nil {
		return err
	}
	for _, stage := range plan.Stages {
		registry, _, hasPath := strings.Cut(stage.From.Ref, "/")
		if !hasPath || !strings.ContainsAny(registry, ".:") && registry != "localhost" {
			registry = "docker.io"
		}
		for address, login := range logins {
			host, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://"), "/")
			if stage.From.Ref != "" && login.Password != "" && strings.TrimPrefix(host, "index.") == strings.TrimPrefix(registry, "index.") {
				req.Build.Registry, req.RegistryUsername, req.RegistryPassword = registry, login.Username, login.Password
				return nil
			}
		}
	}
	return nil
}

func (s *Server) buildImage(w http.ResponseWriter, r request) error {
	defer s.track()()
	out := &messages{w: w}
	req, names, err := s.readBuild(r)
	var img image
	if err == nil {
		img, err = s.build(r, req, names, func(line string) {
			if !r.flag("q") {
				out.send(object{"stream": line + "\n"})
			}
		})
	}
	if err != nil {
		if s.blameJob(r, "(build of "+cmp.Or(strings.Join(names, ", "), "an image")+")", err); out.begun {
			s.noteRefusal(r.Request, err)
		}
		return out.fail(err)
	}
	if r.flag("q") {
		out.send(object{"stream": img.id() + "\n"})
		return nil
	}
	out.send(object{"aux": object{"ID": img.id()}})
	out.send(object{"stream": "Successfully built " + img.id()[len("sha256:"):][:shortID] + "\n"})
	for _, name := range names {
		out.send(object{"stream": "Successfully tagged " + name + "\n"})
	}
	return nil
}

// blameJob records the error of a build or a commit, unless its cause is in the request, such as a step that fails.
func (s *Server) blameJob(r request, name string, err error) {
	status, _ := describe(err)
	if _, inDockersTerms := errors.AsType[*statusError](err); !inDockersTerms && status == http.StatusInternalServerError && fault.Of(err).Class != fault.ClassNotFound {
		s.blame(r.Context(), name, err)
	}
}

// build completes a request from the body of the call, and runs it.
func (s *Server) build(r request, req client.BuildRequest, names []string, log func(line string)) (_ image, err error) {
	ctx := r.Context()
	var files buildContext
	defer files.discard()
	if err := spoolArchive(&files.spool, r.Body); err != nil {
		return image{}, err
	}
	var excluded map[string]bool
	if req.Build.Dockerfile, excluded, err = files.dockerfile(r.param("dockerfile")); err != nil {
		return image{}, err
	}
	ref, err := files.upload(ctx, s.API, excluded)
	if err = cmp.Or(err, s.completeBases(r, &req)); err != nil {
		return image{}, err
	}
	req.Build.Context = []string{ref}
	return s.runJob(ctx, func() (*client.Job, error) { return s.API.BuildTemplate(ctx, req) }, names, log)
}

// runJob submits a job that makes an image, follows its log, and names the image. If the tenant has that image already, the new template is deleted.
func (s *Server) runJob(ctx context.Context, submit func() (*client.Job, error), names []string, log func(line string)) (image, error) {
	job, err := retry(ctx, patience, submit)
	if err != nil {
		return image{}, err
	}
	id := job.JobID
	for part := (client.JobLogResponse{}); !part.Ended && err == nil; {
		after := part.Next
		part, err = retry(ctx, patience, func() (client.JobLogResponse, error) { return s.API.JobLogs(ctx, id, after, logWait) })
		for _, line := range part.Lines {
			log(line.Line)
		}
	}
	if err != nil { // As in Docker, a build ends with its client.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), revokeTimeout)
		defer cancel()
		_, _ = s.API.CancelJob(ctx, id) // it may have finished
		return image{}, err
	}
	if job, err = s.API.WaitForJob(ctx, id); err != nil {
		return image{}, err
	}
	t, err := retry(ctx, patience, func() (client.Template, error) { return s.API.GetTemplate(ctx, job.TemplateID) })
	if err != nil {
		return image{}, err
	}
	s.holds.changing.Lock()
	defer s.holds.changing.Unlock()
	twins, err := s.twins(ctx, image{Template: t})
	if err != nil {
		return image{}, err
	}
	img := twins[len(twins)-1]
	s.hold(ctx, img)
	for _, name := range names {
		if err := s.tag(ctx, img, name); err != nil {
			return image{}, err
		}
	}
	if img.TemplateID != t.TemplateID {
		done := s.track()
		go func() {
			defer done()
			_ = s.API.DeleteTemplate(context.WithoutCancel(ctx), t.TemplateID) // it shares its files with the other
		}()
	}
	s.imageIDs.Store(img.id(), img)
	return img, nil
}
