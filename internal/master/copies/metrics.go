package copies

import (
	"context"
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/fault"
)

func newUploadCounter() *prometheus.CounterVec {
	c := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "paddock_durable_uploads_total",
		Help: "Uploads of saved state: success, failed, or skipped because of a quota, a cancellation or a change of the object.",
	}, []string{"result"})
	for _, result := range []string{"success", "failed", "skipped"} {
		c.WithLabelValues(result) // Prometheus would miss the first increase of a series that did not exist before.
	}
	return c
}

// Metrics returns the collector of the service's counters.
func (svc *Service) Metrics() prometheus.Collector { return svc.uploadResults }

// countUpload counts the result of an upload. Only what an operator has to repair counts as failed.
func (svc *Service) countUpload(ctx context.Context, err error) {
	result := "failed"
	switch code := fault.Of(err); {
	case err == nil:
		result = "success"
	case errors.Is(ctx.Err(), context.Canceled), code == fault.QuotaExceeded, code == fault.Unsupported,
		code == fault.StateConflict, code == fault.VersionConflict, code == fault.StaleGeneration, code == fault.SandboxNotReady,
		code == fault.SandboxNotFound, code == fault.SnapshotNotFound, code == fault.VolumeNotFound:
		result = "skipped"
	}
	svc.uploadResults.WithLabelValues(result).Inc()
}
