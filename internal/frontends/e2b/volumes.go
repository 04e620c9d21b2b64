package e2b

import (
	"cmp"
	"errors"
	"net/http"
	"uuid"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// volumeInfo is E2B's volume. Its ID is its name, since a volume has no other until it is placed.
type volumeInfo struct {
	VolumeID string `json:"volumeID"`
	Name     string `json:"name"`
	Token    string `json:"token,omitempty"`
}

func (c *call) replyVolume(status int, v *client.NamedVolume) error {
	return c.reply(status, volumeInfo{v.Name, v.Name, c.tokens.seal(c.key, v)})
}

func (c *call) createVolume() error {
	var in struct {
		Name string `json:"name"`
	}
	if err := c.read(&in); err != nil {
		return err
	}
	in.Name = cmp.Or(in.Name, uuid.New().String())
	// The master would return an existing volume of the same size, data included.
	if _, err := c.api.GetVolume(c.ctx, in.Name); err == nil {
		return fault.New(fault.AlreadyExists, "volume %s already exists", in.Name)
	} else if !errors.Is(err, fault.VolumeNotFound) {
		return err
	}
	v, err := c.api.CreateVolume(c.ctx, client.VolumeCreateRequest{Name: in.Name, SizeBytes: int64(c.cfg.VolumeSizeMiB) << 20})
	if err != nil {
		return c.unrepeatable(err)
	}
	return c.replyVolume(http.StatusCreated, v)
}

func (c *call) listVolumes() error {
	all, err := c.api.ListOwnVolumes(c.ctx)
	if err != nil {
		return err
	}
	list := []volumeInfo{}
	for _, v := range all {
		if v.Status != client.VolumeDeleting {
			list = append(list, volumeInfo{VolumeID: v.Name, Name: v.Name})
		}
	}
	return c.reply(http.StatusOK, list)
}

// volumeName returns the name in the path. A malformed one names no volume.
func (c *call) volumeName() (string, error) {
	name := c.r.PathValue("id")
	if sandbox.CheckVolumeName(name) != nil {
		return "", fault.New(fault.VolumeNotFound, "volume %.128q not found", name)
	}
	return name, nil
}

func (c *call) getVolume() error {
	name, err := c.volumeName()
	if err != nil {
		return err
	}
	writer := c.api.With(client.WithRequestHook(func(r *http.Request) {
		roleapi.Propagate(r)
		r.Header.Set(roleapi.HeaderRequireWrite, "true")
	}))
	v, err := writer.GetVolume(c.ctx, name)
	if errors.Is(err, fault.PermissionDenied) { // a read-only key gets no token
		if v, err = c.api.GetVolume(c.ctx, name); err == nil {
			return c.reply(http.StatusOK, volumeInfo{VolumeID: v.Name, Name: v.Name})
		}
	}
	if err != nil {
		return err
	}
	return c.replyVolume(http.StatusOK, v)
}

func (c *call) deleteVolume() error {
	name, err := c.volumeName()
	if err != nil {
		return err
	}
	return c.done(c.api.DeleteVolume(c.ctx, name))
}
