package templates

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// templateSizes resolves the sizes of a template's request. It returns nil for a
// request without valid sizes.
func templateSizes(r cubeapi.FromImageRequest) *cubeapi.TemplateResources {
	disk, err := sandbox.Bytes(r.WritableLayerSize, "Gi")
	res, resErr := spec.Resources(r.Overrides, nil, disk)
	shm, shmErr := spec.ShmSize(r.Overrides, nil)
	if cmp.Or(err, resErr, shmErr) != nil {
		return nil
	}
	return &cubeapi.TemplateResources{MilliCPU: res.MilliCPU, MemBytes: res.MemBytes, DiskBytes: disk, ShmBytes: cmp.Or(shm, spec.DefaultShmBytes)}
}

// sizeWarnings describes what is probably unintended in the sizes of a stored
// template request: a bare number of GiB, or more than any host offers.
func (svc *Service) sizeWarnings(ctx context.Context, stored []byte) (list []string) {
	k, _ := spec.DecodeTemplate(stored) // an undecodable request has no sizes
	size := templateSizes(k.FromImageRequest)
	if size == nil {
		return nil
	}
	if !sandbox.HasUnit(k.WritableLayerSize) {
		list = append(list, fmt.Sprintf("the writable layer size %s has no unit and counts in GiB: each sandbox gets %s", k.WritableLayerSize, sandbox.FormatBytes(size.DiskBytes)))
	}
	var hosts []host.Facts
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		hosts, err = sandboxdb.ListHosts(ctx, tx)
		return err
	})
	if err != nil { // a missing warning must not fail the request
		svc.Log.WarnContext(ctx, "template sizes were not compared with the hosts", slog.String("error", err.Error()))
	}
	hosts = slices.DeleteFunc(hosts, func(f host.Facts) bool {
		if scope := k.DistributionScope; len(scope) > 0 {
			return !slices.Contains(scope, string(f.ID)) && !slices.Contains(scope, f.IP)
		}
		return f.InstanceType != k.InstanceType || !f.Offers(k.Driver)
	})
	if w := oversizeWarning(*size, hosts); w != "" {
		list = append(list, w)
	}
	return list
}

// oversizeWarning explains why not even an empty host could run a sandbox of this
// size. It returns "" if one could, or if there are no hosts to compare with.
func oversizeWarning(size cubeapi.TemplateResources, hosts []host.Facts) string {
	var nearest []string
	var name host.ID
	for _, f := range hosts {
		has := f.Allocatable
		var lacks []string
		if size.MilliCPU > has.MilliCPU {
			lacks = append(lacks, fmt.Sprintf("%s, not %s", sandbox.FormatCPU(has.MilliCPU), sandbox.FormatCPU(size.MilliCPU)))
		}
		if size.MemBytes > has.MemBytes {
			lacks = append(lacks, fmt.Sprintf("%s of memory, not %s", sandbox.FormatBytes(has.MemBytes), sandbox.FormatBytes(size.MemBytes)))
		}
		if size.DiskBytes > has.DiskBytes {
			lacks = append(lacks, fmt.Sprintf("%s of disk, not %s", sandbox.FormatBytes(has.DiskBytes), sandbox.FormatBytes(size.DiskBytes)))
		}
		if lacks == nil {
			return ""
		}
		if nearest == nil || len(lacks) < len(nearest) {
			nearest, name = lacks, f.ID
		}
	}
	if nearest == nil {
		return ""
	}
	return fmt.Sprintf("no host can fit a sandbox of this template: host %s offers %s", name, strings.Join(nearest, "; "))
}
