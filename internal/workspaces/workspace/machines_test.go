package workspace_test

import (
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/platform/fsm/fsmtest"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

func diagram[S, E ~string, F any](t *testing.T, m *fsm.Machine[S, E, F]) {
	t.Helper()
	fsmtest.Diagram(t, m, "../../../docs/machines/"+m.Name()+".md")
}

func TestDiagrams(t *testing.T) {
	diagram(t, workspace.Projects)
	diagram(t, workspace.Workspaces)
	diagram(t, workspace.DesiredStates)
	diagram(t, workspace.Sandboxes)
	diagram(t, workspace.Operations)
	diagram(t, workspace.Effects)
	diagram(t, workspace.Nodes)
	diagram(t, workspace.Executions)
	diagram(t, workspace.Controls)
	diagram(t, workspace.ForceStops)
	diagram(t, workspace.Runs)
	diagram(t, workspace.Setups)
	diagram(t, workspace.Checks)
	diagram(t, workspace.Threads)
	diagram(t, workspace.Commands)
	diagram(t, workspace.Deliveries)
	diagram(t, workspace.Publications)
}
