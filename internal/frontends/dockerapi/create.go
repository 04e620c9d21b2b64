package dockerapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

const (
	maxNameLength = 255 // a name must fit in a label
	// revokeTimeout bounds the removal of a sandbox whose create was abandoned. Otherwise the sandbox expires.
	revokeTimeout = 10 * time.Second
)

var namePattern = lazyregexp.New(`^[a-zA-Z0-9][a-zA-Z0-9_.-]+$`)

// details is what a create has fixed about a container. The guest keeps it for other servers. Its hash is the
// container's ID, so a sandbox cannot change it, for example to publish another port on the user's machine.
type details struct {
	Nonce   string
	Created time.Time
	ImageID string
	Config  containerConfig
	Host    hostConfig
}

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

func randomID() string { return digest([]byte(rand.Text())) }

func (s *Server) createContainer(w http.ResponseWriter, r request) error {
	name := strings.TrimPrefix(cmp.Or(r.param("name"), "container_"+randomID()[:12]), "/")
	if !namePattern.MatchString(name) || len(name) > maxNameLength {
		return invalid("Invalid container name (%.300s), only 2 to %d of [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed", name, maxNameLength)
	}
	var body createBody
	if err := readBody(r, &body); err != nil {
		return err
	}
	if err := cmp.Or(body.check(), s.checkPlatform(r.param("platform"))); err != nil {
		return err
	}
	defer s.track()()
	c, err := s.create(r.Context(), name, &body)
	if err != nil {
		if status, _ := describe(err); status == http.StatusInternalServerError {
			s.blame(r.Context(), name, err)
		}
		return err
	}
	return reply(w, http.StatusCreated, object{"Id": c.id, "Warnings": []string{}})
}

// create makes a sandbox, and has its guest hold the container.
func (s *Server) create(ctx context.Context, name string, body *createBody) (c *container, err error) {
	img, err := s.findImage(ctx, body.Image)
	if err != nil {
		return nil, err
	}
	spec, err := body.inherit(img.config)
	if err != nil {
		return nil, err
	}
	req, err := s.sandboxRequest(body, img)
	if err != nil {
		return nil, err
	}
	d := details{Nonce: rand.Text(), Created: time.Now().UTC(), ImageID: img.id(), Config: body.containerConfig, Host: body.HostConfig}
	spec.OpenFiles = d.Host.openFiles()
	spec.Size = containerlink.Size{Rows: d.Host.ConsoleSize[0], Columns: d.Host.ConsoleSize[1]}
	if spec.Details, err = json.Marshal(d); err != nil {
		return nil, err
	}
	id := digest(spec.Details)
	req.RequestID = "docker-" + id[:32]
	req.Name = sandboxName(name)
	req.Labels = map[string]string{labelKind: kindCreating, labelID: id, labelName: name}
	var part string
	defer func() {
		if c == nil {
			s.deletePart(part)
		}
	}()
	if req.NamedVolumes, part, err = s.recordingFor(body, img); err != nil {
		return nil, err
	}
	created, err := retry(ctx, max(patience, s.Wait), func() (client.SandboxResponse, error) { return s.API.CreateSandbox(ctx, req) })
	if err != nil {
		if ctx.Err() != nil || transient(err) {
			s.revoke(ctx, req.RequestID)
		}
		return nil, s.explainCreate(ctx, err, name, body)
	}
	created.Sandbox.Labels[labelKind] = kindContainer
	c = s.newContainer(created.Sandbox)
	err = c.connect(ctx, containerlink.PathCreate, spec)
	if err == nil { // From now on, other servers list and renew the container.
		_, err = retry(ctx, patience, func() (*client.Sandbox, error) {
			return s.API.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: created.SandboxID, Labels: c.labels(false)})
		})
	}
	if err != nil {
		c.cancel()
		s.revoke(ctx, req.RequestID)
		return nil, err
	}
	c = s.register(c)
	s.beginTrial(c, part)
	return c, c.use()
}

// revoke removes the sandbox of a create that did not finish, even if that sandbox has yet to be made.
func (s *Server) revoke(ctx context.Context, requestID string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), revokeTimeout)
	defer cancel()
	_ = s.API.DeleteSandboxByRequestID(ctx, requestID) // otherwise it expires
}

// explainCreate translates the error of a sandbox's create.
func (s *Server) explainCreate(ctx context.Context, err error, name string, body *createBody) error {
	added := s.addedCaps(&body.HostConfig)
	switch {
	case errors.Is(err, fault.AlreadyExists):
		holder := "unknown"
		if other, err := s.API.FindSandbox(ctx, sandboxName(name)); err == nil {
			holder = other.Labels[labelID]
		}
		return conflict(`Conflict. The container name "/%s" is already in use by container "%s". Remove that container, or choose another name.`, name, holder)
	case errors.Is(err, fault.TemplateNotFound):
		return noSuchImage(body.Image)
	case len(added) > 0 && (errors.Is(err, fault.CapabilityDenied) || errors.Is(err, fault.PermissionDenied) || errors.Is(err, fault.NoHost)):
		return errorf(http.StatusForbidden, "%v; if the container does not need what it adds, run `paddock docker --ignore-cap %s`", err, strings.Join(added, ","))
	}
	return err
}
