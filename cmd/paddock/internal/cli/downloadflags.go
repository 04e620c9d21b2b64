package cli

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

const (
	defaultTask    = "default"
	recordingBytes = 10 << 30 // the size of a volume that --record creates
)

// DownloadFlags make a new sandbox record or replay its downloads.
type DownloadFlags struct {
	record, replay string
	live           []string
}

// AddTo adds --record, --replay and --live.
func (d *DownloadFlags) AddTo(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&d.record, "record", "", "record HTTP and HTTPS downloads in a `VOLUME[:TASK]`, which is created with 10Gi if it is missing; allows all domains, unless you or the template set --allow-out or --allow-internet-access")
	f.StringVar(&d.replay, "replay", "", "answer HTTP and HTTPS requests from a recording, given as `VOLUME[@VERSION][:TASK]`; allows domains as --record does")
	f.StringSliceVar(&d.live, "live", nil, "with --record or --replay, reach this domain as usual and never store its responses")
}

// Mount returns the recording that the flags name, or nil. Its task is empty unless they name that too.
func (d *DownloadFlags) Mount(c *cobra.Command) (*client.NamedVolumeMount, error) {
	records, replays := c.Flags().Changed("record"), c.Flags().Changed("replay")
	switch {
	case records && replays:
		return nil, fault.New(fault.InvalidInput, "--record and --replay cannot be combined")
	case !records && !replays && len(d.live) > 0:
		return nil, fault.New(fault.InvalidInput, "--live needs --record or --replay")
	case !records && !replays:
		return nil, nil
	}
	name, task, named := strings.Cut(cmp.Or(d.record, d.replay), ":")
	name, version, versioned := strings.Cut(name, "@")
	if name == "" || named && task == "" || versioned && (records || version == "") {
		return nil, fault.New(fault.InvalidInput, "write a recording as --record VOLUME[:TASK] or --replay VOLUME[@VERSION][:TASK]")
	}
	if _, err := netpolicy.ParseDownloads(cmp.Or(task, defaultTask), d.live); err != nil {
		return nil, err
	}
	return &client.NamedVolumeMount{Name: name, ReadOnly: replays, Version: version, Downloads: &client.Downloads{Task: task, Live: d.live}}, nil
}

// Apply adds the recording, if any, to a request that already has its volumes.
func (d *DownloadFlags) Apply(c *cobra.Command, r *client.SandboxCreateRequest) error {
	mount, err := d.Mount(c)
	if mount == nil {
		return err
	}
	mount.Downloads.Task = cmp.Or(mount.Downloads.Task, defaultTask)
	mount.Downloads.InternetByDefault = true
	r.NamedVolumes = append(r.NamedVolumes, *mount)
	return nil
}

// CreateVolume creates the volume of --record, unless it exists.
func (d *DownloadFlags) CreateVolume(ctx context.Context, api *client.Client) error {
	if d.record == "" {
		return nil
	}
	name, _, _ := strings.Cut(d.record, ":")
	_, err := api.GetVolume(ctx, name)
	if errors.Is(err, fault.VolumeNotFound) {
		_, err = api.CreateVolume(ctx, client.VolumeCreateRequest{Name: name, SizeBytes: recordingBytes})
	}
	return err
}
