package cloud

import (
	"context"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// ChangeModelRules sets or removes rules of a model. They apply to sessions that start afterwards.
type ChangeModelRules struct {
	Name               string
	Drop, Pass, Remove []string
}

func (ChangeModelRules) access() access { return accessAdmin }

func (c ChangeModelRules) run(ctx context.Context, t *txn) (*workspace.Model, error) {
	m, err := registered(ctx, t, workspacedb.Models, "model", t.caller.Tenant, c.Name)
	if err != nil {
		return nil, err
	}
	rules, err := m.Change(c.Drop, c.Pass, c.Remove)
	if err != nil {
		return nil, err
	}
	m.ModelRules, m.Updated = rules, t.Now
	detail := map[string]string{}
	for verb, elements := range map[string][]string{"drop": c.Drop, "pass": c.Pass, "remove": c.Remove} {
		if len(elements) > 0 {
			detail[verb] = strings.Join(elements, " ")
		}
	}
	if t.person != "" {
		detail["person"] = t.person
	}
	shown := *m
	shown.Key.Data = nil
	return &shown, templatedb.AddAudit(ctx, t.tx, template.AuditEntry{
		Tenant: t.s.Operator.OwnerOf(string(m.Tenant)), Actor: "user " + string(t.caller.User), Action: "model.rule", Subject: m.Name, Detail: detail,
	})
}

// RecordPassed audits the elements of a pending session's model request that only a rule allows.
type RecordPassed struct {
	Execution workspace.ExecutionID
	Elements  []string
}

func (RecordPassed) class() class { return classWrite }

func (c RecordPassed) run(ctx context.Context, t *txn) (None, error) {
	if len(c.Elements) == 0 || len(c.Elements) > workspace.MaxModelRules || slices.ContainsFunc(c.Elements, func(e string) bool { return !workspace.ValidElement(e) }) {
		return None{}, fault.New(fault.InvalidInput, "the passed elements must be 1 to %d fields or types", workspace.MaxModelRules)
	}
	a, e, err := lockOwned(ctx, t, workspacedb.Executions, c.Execution)
	if err != nil {
		return None{}, err
	}
	name, err := a.ModelOf(e)
	if err != nil {
		return None{}, err
	}
	return None{}, templatedb.AddAudit(ctx, t.tx, template.AuditEntry{
		Tenant: t.s.Operator.OwnerOf(string(a.W.Tenant)), Actor: "gateway", Action: "model.pass", Subject: name,
		Detail: map[string]string{"run": string(a.Run.ID), "pass": strings.Join(c.Elements, " ")},
	})
}
