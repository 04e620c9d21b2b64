package templates

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

// credentials are a job's registry credentials and custom guest agent. They exist only in memory,
// and only while the job waits for a builder.
type credentials struct{ username, password, envd string }

// holdCredentials stores a job's credentials, unless its guest agent would exceed the memory limit
// for waiting agents.
func (svc *Service) holdCredentials(id template.JobID, c credentials) error {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	size := len(c.envd)
	for other, o := range svc.credentials {
		if other != id {
			size += len(o.envd)
		}
	}
	if most := svc.MaxEnvdMiB; c.envd != "" && !template.RoomForGuests(size, most) {
		return fault.New(fault.TooManyWaiting, "envd: queued builds would hold %d bytes of guest agents in memory; the limit is %d", size, template.GuestsHeld*most<<20)
	}
	svc.credentials[id] = c
	return nil
}

func (svc *Service) credentialsFor(id template.JobID) (credentials, bool) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	c, ok := svc.credentials[id]
	return c, ok
}

func (svc *Service) dropCredentials(id template.JobID) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	delete(svc.credentials, id)
}

// pruneCredentials drops the credentials of jobs that have left the queue.
func (svc *Service) pruneCredentials(ctx context.Context) error {
	svc.mu.Lock()
	ids := slices.Collect(maps.Keys(svc.credentials))
	svc.mu.Unlock()
	return svc.DB.View(ctx, func(tx *store.Tx) error {
		for _, id := range ids {
			j, err := templatedb.GetJob(ctx, tx, id)
			switch {
			case errors.Is(err, fault.JobNotFound): // its submission is not committed yet
			case err != nil:
				return err
			case j.State != template.JobQueued:
				svc.dropCredentials(id)
			}
		}
		return nil
	})
}
