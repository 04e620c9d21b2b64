package runcmd

import (
	"fmt"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/fault"
)

// stallAttempts is how often a delivery fails in its sandbox before a command stops waiting for it.
const stallAttempts = 3

// repairable reports whether the latest attempt to deliver failed inside the run's sandbox, which
// still has the work. Unlike an outage of the store, that rarely passes by itself.
func repairable(run workspaces.Run) bool {
	code := run.Delivery.ErrorCode
	return run.Phase == "delivering" && code != "" && code != "upload_failed" && code != "verification_failed"
}

// stalled returns an error if a repairable delivery has failed repeatedly, and once more since
// before. So a wait that follows a repair sees the next attempt.
func stalled(before, now workspaces.Run) error {
	if attempts := now.Delivery.Attempts; !repairable(now) || attempts <= stallAttempts || attempts == before.Delivery.Attempts {
		return nil
	}
	code, cause := fault.DeliveryFailed, now.Delivery.ErrorCode
	if now.Error != nil {
		code, cause = explanation(now.Error)
	}
	return &fault.Error{
		Code: code, Message: "the work of run " + now.ID + " is not saved yet: " + cause,
		Remedy: fmt.Sprintf("saving is retried for two hours, and the sandbox is kept meanwhile: repair the checkout or copy files out with "+
			"`paddock run shell %[1]s`, then `paddock run wait %[1]s`; `paddock run delete --force %[1]s` discards the work", now.ID),
	}
}
