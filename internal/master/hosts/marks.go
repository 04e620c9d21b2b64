package hosts

import (
	"context"
	"log/slog"
	"slices"

	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// compareMark compares the mark that a host reports with the database, and returns the host's next mark. It must run
// before a registration is stored.
func (svc *Service) compareMark(
	ctx context.Context, tx *store.Tx, id host.ID, from roleapi.HostOrigin,
) (answer roleapi.HostMarkAnswer, err error) {
	name, seen, recognized := installdb.Host(id), installdb.Mark(from.Mark), false
	switch {
	case !from.HasData:
		own, err := installdb.Get(ctx, tx)
		if err != nil {
			return answer, err
		}
		if seen.Installation != own.ID { // The host has nothing to lose, so this installation takes it over.
			seen = installdb.Mark{Installation: own.ID, Name: name}
		}
	case seen.Installation == "": // The host was upgraded, or restored from a backup.
		l, err := installdb.GetLocation(ctx, tx, name)
		if recognized = l.Name != ""; err == nil && !recognized {
			recognized, err = sandboxdb.KnowsHost(ctx, tx, id)
		}
		if err != nil {
			return answer, err
		}
	}
	next, problem, err := installdb.CompareAfter(ctx, tx, name, seen, recognized, from.ComparedUS)
	if err != nil {
		return answer, err
	}
	suspension := installdb.Location{Name: name, Problem: problem, Seen: seen}.Err()
	if suspension == nil {
		svc.suspended.Delete(id)
		return roleapi.HostMarkAnswer{Mark: host.Mark(next), Finalized: true, Without040: true}, nil
	}
	if logged, _ := svc.suspended.Swap(id, problem); logged != problem {
		svc.Log.ErrorContext(ctx, "deletion is suspended", slog.String("host_id", string(id)), logs.Err(suspension))
	}
	return roleapi.HostMarkAnswer{Suspended: suspension.Error(), ComparedUS: tx.Now.UnixMicro()}, nil
}

// suspensionWarnings says why nothing is deleted on a host, given all locations with a problem.
func suspensionWarnings(id host.ID, problems []installdb.Location) []string {
	i := slices.IndexFunc(problems, func(l installdb.Location) bool {
		return l.Problem == installdb.Rewound || l.Name == installdb.Host(id)
	})
	if i < 0 {
		return nil
	}
	return []string{problems[i].Err().Error()}
}
