package dockerapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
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
	Binds   []bind `json:",omitempty"`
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
	unknown, err := readOptions(r, &body)
	if err = cmp.Or(err, checkBuilder(body.Image)); err != nil {
		return err
	}
	if err := s.refuseOptions(slices.Concat(unknown, body.unsupported(), s.checkPlatform(r.param("platform")))); err != nil {
		return err
	}
	if body.Labels[labelReplaces] != "" { // Compose would remove the old container before it finds that this one cannot be renamed.
		return refuse("replacing the container of a service that has changed", "run `docker compose down` first")
	}
	if err := body.check(); err != nil {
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
	s.hold(ctx, img)
	member, joined, err := s.join(ctx, name, body)
	if err != nil {
		return nil, err
	}
	defer joined()
	spec, tmpfs, err := body.spec(img)
	if err != nil {
		return nil, err
	}
	id, req := digest(spec.Details), s.sandboxRequest(body, img, tmpfs)
	req.RequestID = "docker-" + id[:32]
	req.Name = sandboxName(name)
	req.Labels = map[string]string{labelKind: kindCreating, labelID: id, labelName: name, labelImage: fault.Clip(body.Image, maxNameLength-len("..."))}
	if member != "" {
		req.Labels[labelNetwork] = member
	}
	if spec.Lasting {
		req.Annotations = detailsAnnotations(spec.Details)
	}
	var part string
	defer func() {
		if c == nil {
			s.deletePart(part)
		}
	}()
	if req.NamedVolumes, part, err = s.recordingFor(body, img); err != nil {
		return nil, err
	}
	created, err := retry(ctx, max(patience, s.Wait), func() (client.SandboxResponse, error) {
		created, err := s.API.CreateSandbox(ctx, req)
		if errors.Is(err, fault.AlreadyExists) && s.deleteUnlisted(ctx, req.Name) {
			return s.API.CreateSandbox(ctx, req)
		}
		return created, err
	})
	if err != nil {
		if ctx.Err() != nil || transient(err) {
			s.revoke(ctx, req.RequestID)
		}
		return nil, s.explainCreate(ctx, err, name, body)
	}
	created.Sandbox.Labels[labelKind] = kindContainer
	c = s.newContainer(created.Sandbox)
	err = c.connect(ctx, containerlink.PathCreate, spec)
	if own := req.Containers[0]; err == nil && (len(spec.Hosts)+len(spec.Mounts)+len(own.Tmpfs) > 0 || own.MaxProcesses > 0 || spec.Check != nil) {
		err = c.guest.call(ctx, containerlink.PathRest, containerlink.Rest{}, nil) // A host of 0.6.0 ignores those options, and lacks this call.
	}
	if len(c.Binds) > 0 {
		c.mirrors = &mirrors{skipped: map[string]bool{}}
	}
	if err == nil { // From now on, other servers list and renew the container.
		c = s.register(c)
		_, err = retry(ctx, patience, func() (*client.Sandbox, error) {
			return s.API.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: created.SandboxID, Labels: c.labels(false)})
		})
	}
	if err != nil {
		c.forget()
		s.revoke(ctx, req.RequestID)
		return nil, err
	}
	s.beginTrial(c, part)
	return c, c.use()
}

// spec completes the options from the image. It returns the container for the guest, and the options of each tmpfs.
func (b *createBody) spec(img image) (spec containerlink.Spec, tmpfs map[string]string, err error) {
	if spec, err = b.inherit(img.config); err != nil {
		return spec, nil, err
	}
	h := &b.HostConfig
	d := details{Nonce: rand.Text(), Created: time.Now().UTC(), ImageID: img.id(), Config: b.containerConfig, Host: *h}
	if d.Binds, tmpfs, err = h.resolveMounts(); err != nil {
		return spec, nil, err
	}
	spec.Scratch = slices.Sorted(maps.Keys(tmpfs))
	for _, m := range d.Binds {
		spec.Mounts = append(spec.Mounts, m.Mount)
		writable := slices.AppendSeq([]string{"/tmp", "/run"}, maps.Keys(tmpfs))
		switch {
		case !h.ReadonlyRootfs:
		case !m.File:
			tmpfs[m.Target] = "exec"
		case !slices.ContainsFunc(writable, func(dir string) bool { return strings.HasPrefix(m.Target, dir+"/") }):
			return spec, nil, refuse("mounting the single file "+m.Target+" with --read-only", "mount its directory, or put it below /tmp, /run or another mount")
		}
	}
	spec.OpenFiles, spec.Size = h.openFiles(), containerlink.Size{Rows: h.ConsoleSize[0], Columns: h.ConsoleSize[1]}
	spec.Shielded, spec.Lasting = h.Init == nil || !*h.Init, !h.AutoRemove
	if spec.Hosts, err = b.hosts(); err == nil {
		spec.Details, err = json.Marshal(d)
	}
	return spec, tmpfs, err
}

// deleteUnlisted deletes the sandbox with a name if it was abandoned and no list shows it, and reports whether it did.
func (s *Server) deleteUnlisted(ctx context.Context, name string) bool {
	other, err := s.API.FindSandbox(ctx, name)
	return err == nil && isAsleep(other) && (other.Labels[labelKind] == kindCreating || sharedFailure(other) != nil) && s.API.DeleteSandbox(ctx, other.SandboxID) == nil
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
		return refusal{errorf(http.StatusForbidden, "%v; if the container does not need what it adds, run `paddock docker --ignore-cap %s`", err, strings.Join(added, ","))}
	}
	return err
}
