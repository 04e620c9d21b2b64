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

// credentials of a registry, and an agent of the job's own, are kept in memory,
// for as long as their job waits for a builder. Nothing else keeps them.
type credentials struct{ username, password, envd string }

// lend keeps the credentials of a job, unless its agent and those of others fill
// the memory that is given to them.
func (svc *Service) lend(id template.JobID, c credentials) error {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	size := len(c.envd)
	for other, o := range svc.credentials {
		if other != id {
			size += len(o.envd)
		}
	}
	if most := svc.MaxEnvdMiB; c.envd != "" && !template.RoomForGuests(size, most) {
		return fault.New(fault.TooManyWaiting, "envd: with it, %d bytes would wait for builders in memory, of at most %d", size, template.GuestsHeld*most<<20)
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

func (svc *Service) forget(id template.JobID) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	delete(svc.credentials, id)
}

// forgetBegun drops the credentials of jobs that a builder has begun.
func (svc *Service) forgetBegun(ctx context.Context) error {
	svc.mu.Lock()
	ids := slices.Collect(maps.Keys(svc.credentials))
	svc.mu.Unlock()
	return svc.DB.View(ctx, func(tx *store.Tx) error {
		for _, id := range ids {
			j, err := templatedb.GetJob(ctx, tx, id)
			switch {
			case errors.Is(err, fault.JobNotFound): // it is being submitted now
			case err != nil:
				return err
			case j.State != template.JobQueued:
				svc.forget(id)
			}
		}
		return nil
	})
}
