package rig

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/client"
)

// mountDisk mounts a new file system, whose file takes only the space that is written.
func (c *Cluster) mountDisk(dir, size string) {
	const script = `mkdir -p "$0"; truncate -s "$1" "$0.disk"; mke2fs -q -t ext4 -m0 -E lazy_itable_init=1,lazy_journal_init=1 "$0.disk"
mount -o loop,noinit_itable "$0.disk" "$0"; chmod 700 "$0"`
	c.run("sh", "-ec", script, dir, size)
	c.tb.Cleanup(func() { c.Check(unix.Unmount(dir, unix.MNT_DETACH)) })
}

// LimitDisk sets the host's quota of disk space, or removes it if bytes is nil, and waits until the host has applied that.
func (h *Host) LimitDisk(bytes *int64) {
	h.c.tb.Helper()
	h.c.Eventually("a new quota", func() error { return h.RequestDisk(bytes) })
	h.c.Eventually(h.ID+" to apply its quota", func() error {
		shown, err := h.c.API.GetHost(h.c.tb.Context(), h.ID)
		if err == nil && shown.Quota != nil && shown.Quota.Drift {
			err = fmt.Errorf("it has %+v", shown.Quota)
		}
		return err
	})
}

// RequestDisk is one attempt of LimitDisk, without the wait.
func (h *Host) RequestDisk(bytes *int64) error {
	shown, err := h.c.API.GetHost(h.c.tb.Context(), h.ID)
	if err != nil {
		return err
	}
	r := client.HostQuotaRequest{DiskBytes: bytes}
	if shown.Quota != nil {
		r.ExpectedRevision = shown.Quota.Desired.Revision
	}
	_, err = h.c.API.SetHostQuota(h.c.tb.Context(), h.ID, r)
	return err
}

// InMounts runs a command in the host's mount namespace.
func (h *Host) InMounts(command ...string) {
	h.c.tb.Helper()
	h.c.run(append([]string{"nsenter", "--target", h.pid(), "--mount", "--pid"}, command...)...)
}
