package templates

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"runtime"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// readFromImage reads a build request: either JSON, or a multipart form with the JSON and a custom
// guest agent. It also returns the unknown JSON fields.
func (svc *Service) readFromImage(w http.ResponseWriter, r *http.Request) (req client.FromImageRequest, err error) {
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) // an invalid type is treated as JSON
	if kind != "multipart/form-data" {
		err = httpapi.Strict.Read(r.Body, &req)
		if err == nil && req.EnvdSHA256 != "" {
			err = fault.New(fault.InvalidInput, "envd_sha256 is set by the server: upload the program as the envd part of a form")
		}
		return req, err
	}
	done, err := svc.beginUpload(w, r)
	if err != nil {
		return req, err
	}
	defer func() { err = errors.Join(err, done(err == nil)) }()
	limit := int64(svc.MaxEnvdMiB) << 20
	// Limit the whole body, including the data between parts.
	r.Body = http.MaxBytesReader(nil, r.Body, limit+2*httpapi.MaxBodyBytes)
	form, err := r.MultipartReader()
	if err != nil {
		return req, fault.Wrap(fault.InvalidInput, err, "form")
	}
	var program, sum string
	seen := map[string]bool{}
	for {
		part, err := form.NextPart()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return req, fault.Wrap(fault.InvalidInput, err, "form")
		}
		name := part.FormName()
		if seen[name] {
			return req, fault.New(fault.InvalidInput, "form: duplicate part %.100q", name)
		}
		seen[name] = true
		switch name {
		case "request":
			err = httpapi.Strict.Read(part, &req)
		case "envd":
			program, sum, err = readEnvd(part, limit)
		default:
			err = fault.New(fault.InvalidInput, "form: unknown part %.100q; expected request (JSON) and envd", name)
		}
		if err != nil {
			return req, err
		}
	}
	if !seen["request"] || !seen["envd"] {
		return req, fault.New(fault.InvalidInput, "form: the parts request (JSON) and envd are required")
	}
	if err := template.CheckGuest(strings.NewReader(program), runtime.GOARCH); err != nil {
		return req, err
	}
	req.Envd, req.EnvdSHA256 = program, sum // overrides the client's value
	return req, nil
}

// beginUpload waits for an upload slot and sets a read deadline, because an agent is large and its
// sender may be slow. The caller must call done. After a rejection the deadline stays in place, to
// bound draining the rest of the body.
func (svc *Service) beginUpload(w http.ResponseWriter, r *http.Request) (done func(complete bool) error, err error) {
	serve.AllowIdle(r) // otherwise every read would replace the deadlines set here
	c := http.NewResponseController(w)
	if err := c.SetReadDeadline(time.Now().Add(svc.Timings.GuestUploadWait + svc.Timings.GuestUploadTimeout)); err != nil {
		return nil, fault.Wrap(fault.Internal, err, "failed to set the form's read deadline")
	}
	timeout := time.NewTimer(svc.Timings.GuestUploadWait)
	defer timeout.Stop()
	select {
	case svc.uploadSlots <- struct{}{}:
	case <-timeout.C:
		return nil, fault.New(fault.TooManyWaiting, "envd: the limit of %d concurrent uploads has been reached", template.MaxBufferedGuests)
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	if err := c.SetReadDeadline(time.Now().Add(svc.Timings.GuestUploadTimeout)); err != nil {
		<-svc.uploadSlots
		return nil, fault.Wrap(fault.Internal, err, "failed to set the form's read deadline")
	}
	return func(complete bool) error {
		<-svc.uploadSlots
		if !complete {
			return nil
		}
		return c.SetReadDeadline(time.Time{})
	}, nil
}

func readEnvd(part *multipart.Part, limit int64) (program, sum string, err error) {
	var b strings.Builder // String does not copy
	h := sha256.New()
	n, err := io.Copy(io.MultiWriter(&b, h), io.LimitReader(part, limit+1))
	switch {
	case err != nil:
		return "", "", fault.Wrap(fault.InvalidInput, err, "envd")
	case n > limit:
		return "", "", fault.New(fault.InvalidInput, "envd: larger than %d MiB, the limit set by templatecenter.max_envd_mib", limit>>20)
	}
	return b.String(), hex.EncodeToString(h.Sum(nil)), nil
}
