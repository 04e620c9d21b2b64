package lifecycle

import (
	"context"
	"fmt"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// CheckNotBuilding keeps all but the operator out of a sandbox that a build is using, because it may contain the
// build's secrets, and its files go into the tenant's cache. Its owner can still see and delete it.
func CheckNotBuilding(ctx context.Context, s sandbox.Sandbox) error {
	if s.Metadata[spec.LabelBuildRunning] == "" || auth.PrincipalOf(ctx).IsOperator() {
		return nil
	}
	return &fault.Error{
		Code:    fault.PermissionDenied,
		Message: fmt.Sprintf("sandbox %s is in use by the build of job %.100s", s.ID, s.Metadata[spec.LabelBuildJob]),
		Remedy:  "build with --debug to get the sandbox of a step that fails",
	}
}
