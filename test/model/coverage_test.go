package model

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Each line is an action and the cases of it that a full run must reach.
var (
	essentialCases = []string{
		"fault overlap lost_reply rollback store_restart",
		"Wait expired",
		"AcquireLease ok confirmed deposed lease_held",
		"RenewLease ok stale_controller",
		"ReleaseLease ok stale_controller",
		"ClaimOperation none queued running stale_controller",
		"AdvanceOperation ok replayed fenced_replay submission_conflict version_conflict stale_operation",
		"RecordEffectResult ok reconciled replayed",
		"RecordDispatch clone install_plugins replayed dispatch_conflict",
	}
	rareCases = []string{
		"CheckLease ok stale_controller",
		"ClaimOperation retry_wait",
		"ClaimWork ok none stale_controller",
		"Retry ok version_conflict",
		"PlanEffect ok fenced_replay repeated reconcile_required invalid_step invalid_effect_scope stale_operation version_required",
		"RecordEffectResult external_id_required external_binding_conflict external_state_conflict invalid_effect_state",
		"RecordEffectResult invalid_sandbox_evidence termination_unconfirmed",
		"AdvanceOperation create_project create_workspace start restart stop administrative_stop delete_workspace invalid_submission",
		"AdvanceOperation reconcile_required effect_incomplete clone_incomplete plugin_incomplete idle_unconfirmed",
		"DeferOperation retry_wait blocked invalid_operation_state",
		"GetEffectPermit ok stale_effect stale_controller",
		"ListLiveSandboxes ok stale_controller",
		"RegisterNode ok repeated reopened stale_node stale_sandbox execution_closed invalid_node_report",
		"RegisterNode node_identity_mismatch node_already_registered node_capability_conflict",
		"ReportNodeStatus ok reopened stale_node version_conflict invalid_node_state initialization_regression",
		"EndNode ok repeated version_conflict",
		"ReportNodeIdle ok reopened stale_admission operation_required idle_not_requested",
		"RecordDispatch agent_session fenced_replay repeated invalid_dispatch stale_operation",
		"TakeOverNodeEvent clone_ready clone_failed plugins_result plugins_failed agent_session_ended known repeated",
		"TakeOverNodeEvent receipt_conflict fenced_replay result_conflict invalid_receipt invalid_result invalid_plugin_evidence",
		"RecordQueriedResult clone_ready plugins_result known result_conflict invalid_receipt",
		"TakeOverThreadEvents ok repeated receipt_conflict result_conflict invalid_event dispatch_conflict",
		"GetDispatch ok not_found",
		"ListPendingDispatches ok",
	}
)

func everyWrite() (cases []string) {
	for _, action := range writeActions {
		cases = append(cases, action+" replayed submission_conflict stale_controller not_found")
	}
	return cases
}

// coverage counts the cases that histories have reached.
type coverage struct {
	mu     sync.Mutex
	counts map[string]int
}

func (c *coverage) add(cases ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range cases {
		c.counts[name]++
	}
}

// newCoverage reports when the test ends, and fails a full run that missed a case.
func newCoverage(t *testing.T, histories int, full bool, wanted ...[]string) *coverage {
	c := &coverage{counts: map[string]int{}}
	t.Cleanup(func() {
		if t.Failed() {
			return
		}
		answers := 0
		for _, name := range slices.Sorted(maps.Keys(c.counts)) {
			if t.Log(c.counts[name], name); !oneOf(strings.Fields(name)[0], "fault", "Wait") {
				answers += c.counts[name]
			}
		}
		t.Logf("%d histories, %d answers checked", histories, answers)
		for _, line := range slices.Concat(wanted...) {
			words := strings.Fields(line)
			for _, note := range words[1:] {
				if full && c.counts[words[0]+" "+note] == 0 {
					t.Errorf("no history reached %s %s", words[0], note)
				}
			}
		}
	})
	return c
}
