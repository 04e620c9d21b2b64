package dockerapi

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
)

const progressInterval = time.Second

// Pull makes an image ready for containers, and returns its digest. The digest is empty if the name is a template's.
// While the image is converted, Pull calls progress with its job about once a second.
func (s *Server) Pull(ctx context.Context, r client.PullRequest, progress func(*client.Job)) (string, error) {
	named, err := retry(ctx, patience, func() (client.Template, error) { return s.namedTemplate(ctx, r.Image) })
	r.Image = normalize(r.Image)
	replaces := err == nil && named.IsImage && slices.Contains(named.Tags, r.Image) // as a pull takes a local tag in Docker
	if !replaces && !errors.Is(err, fault.TemplateNotFound) {
		return "", err
	}
	var jobID string
	defer periodic.Start(ctx, progressInterval, func(ctx context.Context) {
		if jobID == "" {
			jobID = s.findBuild(ctx, r.Image)
		}
		if jobID == "" {
			return
		}
		job, _ := s.API.GetJob(ctx, jobID) // the pull reports its own errors
		if job == nil || job.Status == client.StatusFailed {
			jobID = "" // A build that a restart interrupts is replaced.
			return
		}
		progress(job)
	})()
	t, err := retry(ctx, patience, func() (client.Template, error) { return s.API.PullImage(ctx, r) })
	if err == nil && replaces {
		err = s.untag(ctx, r.Image)
	}
	if err == nil {
		s.holds.setName(r.Image, t.TemplateID)
		s.hold(ctx, image{Template: t})
	}
	_, sum, _ := strings.Cut(t.ImageInfo, "@")
	return sum, err
}

// findBuild returns the job that is converting an image, or "".
func (s *Server) findBuild(ctx context.Context, ref string) string {
	name, rest, _ := strings.Cut(ref, "@")
	if strings.Contains(rest, "/") { // A password precedes the @, and must stay out of URLs.
		return ""
	}
	list, _, _ := s.API.ListTemplatesPage(ctx, client.TemplateQuery{Status: "CREATING", Image: name + "@", Pulled: true}) // the pull reports its own errors
	for _, t := range list {
		if strings.HasPrefix(t.ImageInfo, name+"@") {
			return t.JobID
		}
	}
	return ""
}

type registryLogin struct{ Username, Password, IdentityToken, RegistryToken string }

// readHeader decodes a header that has JSON in base64, if it is there.
func readHeader(r request, name string, v any) error {
	if header := strings.TrimRight(r.Header.Get(name), "="); header != "" {
		decoded, err := base64.RawURLEncoding.DecodeString(header)
		if err != nil || json.Unmarshal(decoded, v) != nil {
			return invalid("the header %s is malformed", name)
		}
	}
	return nil
}

// messages is the response to a pull or a build.
type messages struct {
	w     http.ResponseWriter
	begun bool
}

func (m *messages) send(message object) {
	m.begun = true
	m.w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(m.w).Encode(message) // the client may have left
	_ = http.NewResponseController(m.w).Flush()
}

// fail returns err if the response has not begun, and otherwise ends the response with it.
func (m *messages) fail(err error) error {
	if !m.begun {
		return err
	}
	_, message := describe(err)
	m.send(object{"error": message, "errorDetail": object{"message": message}})
	return nil
}

// readPull returns the image and the login that a request names.
func readPull(r request) (pull client.PullRequest, _ error) {
	pull.Image = r.param("fromImage")
	if pull.Image == "" {
		return pull, invalid("the parameter fromImage is missing")
	}
	name, _, _ := strings.Cut(pull.Image, "@")
	switch repository, ownTag := splitTag(name); {
	case strings.Contains(r.param("tag"), ":"):
		pull.Image = repository + "@" + r.param("tag")
	case r.param("tag") != "":
		pull.Image = repository + ":" + r.param("tag")
	case ownTag == "" && name == pull.Image:
		return pull, refuse("pulling all tags of an image", "name one tag")
	}
	var login registryLogin
	if err := readHeader(r, "X-Registry-Auth", &login); err != nil {
		return pull, err
	}
	if login.Password == "" && login.IdentityToken+login.RegistryToken != "" {
		return pull, refuse("a registry login with an identity token", "log in with a user name and a password or an access token")
	}
	pull.RegistryUsername = login.Username
	pull.RegistryPassword = login.Password
	return pull, nil
}

// pullImage begins its response only when a conversion has begun, so that a missing image gets its 404.
func (s *Server) pullImage(w http.ResponseWriter, r request) error {
	pull, err := readPull(r)
	if err = cmp.Or(err, checkBuilder(pull.Image), s.refuseOptions(s.checkPlatform(r.param("platform")))); err != nil {
		return err
	}
	defer s.track()()
	out := &messages{w: w}
	send := out.send
	sum, err := s.Pull(r.Context(), pull, func(job *client.Job) {
		send(object{
			"id": "convert", "status": fmt.Sprintf("%d%% %s", job.Progress, strings.ToLower(job.Phase)),
			"progressDetail": object{"current": job.PullDoneBytes, "total": job.PullTotalBytes},
		})
	})
	name := normalize(pull.Image)
	if err != nil && (transient(err) || fault.Of(err).Class == fault.ClassInternal || r.Context().Err() != nil) {
		s.blame(r.Context(), "(pull of "+name+")", err) // docker-py discards the error of a pull that has begun.
	}
	if errors.Is(err, fault.ImageNotFound) || errors.Is(err, fault.ImageDenied) {
		err = errorf(http.StatusNotFound, "pull access denied for %s, repository does not exist or may require a login: %v", name, err)
	}
	switch {
	case err != nil:
		return out.fail(err)
	case sum == "":
		send(object{"status": "Status: " + name + " is a template of Paddock, which needs no pull"})
	default:
		send(object{"status": "Digest: " + sum})
		send(object{"status": "Status: Image is up to date for " + name})
	}
	return nil
}
