package devcontainer

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/jsonc"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// privileges are the properties with which an image or a feature asks for more than a sandbox has.
var privileges = []string{"privileged", "capAdd", "securityOpt", "mounts"}

var userSpec = regexp.MustCompile(`^\w[\w.@-]{0,63}(:\w[\w.@-]{0,63})?$`)

// image is what a template says about itself.
type image struct {
	client.TemplateImage
	entries     []jsonc.Value // of the label devcontainer.metadata, without those that are malformed
	problem     error         // with the label
	defaultUser string        // if the file has no image, and so no commands that are meant for root
}

func readImage(t client.Template) (im image) {
	if im.TemplateImage = *cmp.Or(t.Image, &client.TemplateImage{}); strings.TrimSpace(im.DevcontainerMetadata) == "" {
		return im
	}
	const name = "the image's label devcontainer.metadata"
	var list []json.RawMessage
	if label := []byte(im.DevcontainerMetadata); len(label) > jsonc.MaxSize || json.Unmarshal(label, &list) != nil {
		list = []json.RawMessage{label} // it is one entry, or Parse has the error
	}
	for _, text := range list {
		if f, err := jsonc.Parse(name, bytes.NewReader(text), fault.DevcontainerInvalid); err == nil {
			im.entries = append(im.entries, f.Root)
		} else {
			im.problem = cmp.Or(im.problem, err)
		}
	}
	return im
}

// origin names the feature or image that an entry of the metadata is from.
func origin(entry jsonc.Value) string {
	id, _ := entry.Get("id").Optional()
	return fault.Clip(cmp.Or(id.Scalar(), "the image"), 200)
}

// optional calls read with a value that a run can do without. A mistake in it is only a
// warning, and the caller then discards what it has read.
func (r *reader) optional(v jsonc.Value, read func(jsonc.Value)) (ok bool) {
	v, problem := v.Optional()
	if read(v); problem() != nil {
		r.warnf("%s; it is ignored", describe(problem()))
	}
	return problem() == nil
}

// account is the user of a dev container's tools.
type account struct {
	remote, container string // names or uids
	root              bool
	// implied means that only the image chooses a user other than root. The creation commands of such a
	// file may expect root.
	implied bool
}

func isRoot(user string) bool { return user == "root" || strings.Trim(user, "0") == "" }

// account chooses the user as the specification does: the last remoteUser, else the last
// containerUser, else the image's USER.
func (r *reader) account(im image) account {
	last := func(property string, entries ...jsonc.Value) (user string) {
		for _, entry := range entries {
			r.optional(entry.Get(property), func(v jsonc.Value) { user = cmp.Or(r.expand(v.Text()), user) })
		}
		return user
	}
	name := func(spec string) string {
		user, _, _ := strings.Cut(cmp.Or(spec, "root"), ":")
		return cmp.Or(user, "root")
	}
	ownRemote, ownContainer := last("remoteUser", r.root), last("containerUser", r.root)
	a := account{container: name(cmp.Or(ownContainer, last("containerUser", im.entries...), im.defaultUser, im.User))}
	a.remote = name(cmp.Or(ownRemote, last("remoteUser", im.entries...), a.container))
	uid, listed := im.Users[a.remote]
	a.root = isRoot(a.remote) || listed && uid == 0
	a.implied = !a.root && im.defaultUser == "" && isRoot(name(cmp.Or(ownRemote, ownContainer)))
	return a
}

// uid returns the id of the remote user in an image, if it knows that.
func (a account) uid(im image) (_ uint32, known bool) {
	if n, err := strconv.ParseUint(a.remote, 10, 32); err == nil {
		return uint32(n), true
	}
	uid, known := im.Users[a.remote]
	return uid, known
}

// problem says why the agent cannot have the account, or returns "".
func (a account) problem(im image) string {
	uid, known := a.uid(im)
	switch _, named := im.Users[a.remote]; {
	case a.root || im.Users == nil:
	case !known:
		return fmt.Sprintf("the image has no user %.64q", a.remote)
	case named && uid != nodelink.AgentUID:
		return fmt.Sprintf("the user %.64q has the uid %d", a.remote, uid)
	}
	return ""
}

// warnOfImage reports what the run does not take from an image's metadata.
func (r *reader) warnOfImage(im image) {
	if im.problem != nil {
		r.warnf("%s; it is ignored", describe(im.problem))
	}
	for _, entry := range im.entries {
		var asked []string
		for _, property := range privileges {
			if v, _ := entry.Get(property).Optional(); !v.IsEmpty() && v.Scalar() != "false" {
				asked = append(asked, property)
			}
		}
		if len(asked) > 0 {
			r.warnf("%s asks for %s, which a run does not grant", origin(entry), strings.Join(asked, ", "))
		}
	}
}

// describe returns an error's text for a warning, which has no code.
func describe(err error) string {
	return fault.Clip(strings.TrimSuffix(err.Error(), ": "+fault.Of(err).Name), 1000)
}
