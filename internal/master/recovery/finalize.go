package recovery

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

const (
	// maxOutdatedWait stays below the timeouts of load balancers.
	maxOutdatedWait = 28 * time.Second
	outdatedPoll    = 250 * time.Millisecond
	maxNamed        = 10 // processes in an error
)

func (svc *Service) serveFinalize(r *http.Request) (client.InstallationResponse, error) {
	err := svc.Versions.awaitOutdated(r.Context())
	if err == nil {
		err = Finalize(r.Context(), svc.DB.Store)
	}
	if err != nil {
		return client.InstallationResponse{}, err
	}
	return svc.serveGet(r)
}

// ignoredSecurityStep is repeated for the sandboxes that masters of 0.6.0 have created since it was applied.
const ignoredSecurityStep = 50

// Finalize lets the installation write the latest format, and keeps earlier versions from starting.
func Finalize(ctx context.Context, db *store.Store) error {
	return db.Update(ctx, func(tx *store.Tx) error {
		was, err := installdb.Get(ctx, tx)
		if err == nil && was.FinalizedStep < ignoredSecurityStep {
			err = tx.RepeatStep(ctx, ignoredSecurityStep)
		}
		if err != nil {
			return err
		}
		if changed, err := installdb.Finalize(ctx, tx); !changed {
			return err
		}
		return audit.Record(ctx, tx, audit.ActionUpgradeFinalize, "format "+strconv.Itoa(installdb.Latest))
	})
}

// awaitOutdated returns fault.OlderVersionRunning if an outdated process is running. One that was just
// killed looks the same, so it waits until each has reported again or timed out.
func (v Versions) awaitOutdated(ctx context.Context) error {
	var began time.Time
	for {
		var now time.Time
		outdated, err := store.Read(ctx, v.DB, func(tx *store.Tx) ([]process, error) {
			now = tx.Now
			list, err := v.running(ctx, tx)
			return slices.DeleteFunc(list, func(p process) bool { return !p.Outdated }), err
		})
		if err != nil || len(outdated) == 0 {
			return err
		}
		if began.IsZero() {
			began = now
		}
		if now.Sub(began) > maxOutdatedWait || slices.ContainsFunc(outdated, func(p process) bool { return p.heardAt.After(began) }) {
			return &fault.Error{Code: fault.OlderVersionRunning, Message: "the upgrade was not finalized: " + describe(outdated)}
		}
		if err := backoff.Sleep(ctx, outdatedPoll); err != nil {
			return err
		}
	}
}

func describe(list []process) string {
	var parts []string
	for _, p := range list[:min(len(list), maxNamed)] {
		parts = append(parts, strings.TrimSpace(p.Role+" "+p.Name)+" runs "+p.Version)
	}
	if more := len(list) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(parts, ", ")
}
