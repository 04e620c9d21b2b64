package templatedb

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const definitionColumns = `id, alias, instance_type, state, version, artifact_id, job_id, image_ref, digest, request, error, created_us, changed_us, tenant, shared, on_demand`

// AddDefinition stores a new template in its initial state, without an alias:
// ClaimAlias gives it one.
func AddDefinition(ctx context.Context, tx *store.Tx, d template.Definition) (template.Definition, error) {
	d.State, d.Version, d.Alias, d.CreatedAt, d.ChangedAt = template.Definitions.Initial(), 1, "", tx.Now, tx.Now
	err := tx.Insert(ctx, fault.New(fault.AlreadyExists, "template %s", d.ID),
		`INSERT INTO definition (`+definitionColumns+`) VALUES (?, NULL, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
		string(d.ID), []byte(d.InstanceType), string(d.State), d.Version, string(d.ArtifactID), string(d.JobID), []byte(d.ImageRef), []byte(d.Digest), store.NotNull(d.Request), []byte(d.Error), d.CreatedAt.UnixMicro(), d.ChangedAt.UnixMicro(), []byte(d.Tenant), d.Shared, d.OnDemand)
	if err != nil {
		return d, err
	}
	countChange(tx, d.Tenant)
	return d, addTemplateEvent(ctx, tx, d, "")
}

func scanDefinition(r store.Scanner) (d template.Definition, err error) {
	var alias sql.NullString
	var failure []byte
	var created, changed int64
	err = r.Scan(&d.ID, &alias, &d.InstanceType, &d.State, &d.Version, &d.ArtifactID, &d.JobID, &d.ImageRef, &d.Digest, &d.Request, &failure, &created, &changed, &d.Tenant, &d.Shared, &d.OnDemand)
	d.Alias, d.Error, d.CreatedAt, d.ChangedAt = alias.String, string(failure), time.UnixMicro(created), time.UnixMicro(changed)
	return d, err
}

// GetDefinition returns a template, or fault.TemplateNotFound.
func GetDefinition(ctx context.Context, tx *store.Tx, id template.ID) (template.Definition, error) {
	d, err := store.Memoize(tx, id, func() (template.Definition, error) {
		d, _, err := store.First(ctx, tx, scanDefinition, `SELECT `+definitionColumns+` FROM definition WHERE id = ?`, string(id))
		return d, err
	})
	if err == nil && (id == "" || d.ID != id) { // MySQL ignores trailing spaces
		err = NoTemplate(string(id))
	}
	return d, err
}

// DeletedAmong returns the IDs that have neither an active job nor a template that is not being deleted.
// ids must not be empty.
func DeletedAmong(ctx context.Context, tx *store.Tx, ids []string) (deleted []string, _ error) {
	args := append([]any{string(template.Deleting)}, store.Strings(ids)...)
	live, err := store.Collect(ctx, tx, store.ScanValue[string], `SELECT id FROM definition WHERE state <> ? AND `+in("id", len(ids)), args...)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		if slices.Contains(live, id) {
			continue
		}
		if _, active, err := ActiveJob(ctx, tx, template.ID(id)); err != nil {
			return nil, err
		} else if !active {
			deleted = append(deleted, id)
		}
	}
	return deleted, nil
}

// NoTemplate is the error for a template that is missing or hidden from the caller.
func NoTemplate(name string) error {
	return &fault.Error{Code: fault.TemplateNotFound, Message: fmt.Sprintf("template %.128q", name), Remedy: template.StarterRemedy(name)}
}

// DefinitionByAlias returns the template that has an alias in a tenant.
func DefinitionByAlias(ctx context.Context, tx *store.Tx, tenant, alias string) (template.Definition, bool, error) {
	return store.First(ctx, tx, scanDefinition, `SELECT `+definitionColumns+` FROM definition WHERE alias = ? AND tenant = ?`, []byte(alias), []byte(tenant))
}

// SharedByAlias returns the shared template that has an alias. Should there be two, the
// operator's wins.
func SharedByAlias(ctx context.Context, tx *store.Tx, alias string) (template.Definition, bool, error) {
	return store.First(ctx, tx, scanDefinition, `SELECT `+definitionColumns+` FROM definition WHERE shared = 1 AND alias = ? ORDER BY tenant LIMIT 1`, []byte(alias))
}

// Resolve returns the template with the alias name in a tenant, else the shared one with that
// alias, else the template of any tenant with that id, or fault.TemplateNotFound. A name of the
// form NAME:TAG is a tag of the tenant.
func Resolve(ctx context.Context, tx *store.Tx, tenant, name string) (template.Definition, error) {
	if base, tag, ok := strings.CutLast(name, ":"); ok {
		return definitionByTag(ctx, tx, Tag{Tenant: tenant, Name: base, Tag: tag})
	}
	if strings.HasPrefix(name, template.IDPrefix) { // no alias has this prefix
		return GetDefinition(ctx, tx, template.ID(name))
	}
	d, ok, err := DefinitionByAlias(ctx, tx, tenant, name)
	if err == nil && !ok {
		d, ok, err = SharedByAlias(ctx, tx, name)
	}
	if err != nil || ok {
		return d, err
	}
	return GetDefinition(ctx, tx, template.ID(name))
}

// SetShared shares a template with all tenants, or stops sharing it.
func SetShared(ctx context.Context, tx *store.Tx, d template.Definition, shared bool) (template.Definition, error) {
	d, err := TouchDefinition(ctx, tx, d)
	if err != nil {
		return d, err
	}
	d.Shared = shared
	_, err = tx.Exec(ctx, `UPDATE definition SET shared = ? WHERE id = ?`, shared, string(d.ID))
	return d, err
}

// MoveDefinition is the only function that changes a template's state. It also writes the artifact, job and
// error of d, but not the alias.
func MoveDefinition(ctx context.Context, tx *store.Tx, d template.Definition, on template.Event) (template.Definition, error) {
	to, err := template.Definitions.Step(d.State, on, fsm.None{})
	if err != nil {
		return d, fmt.Errorf("template %s: %w", d.ID, err)
	}
	err = tx.ExecVersioned(ctx, `UPDATE definition SET state = ?, version = version + 1, artifact_id = ?, job_id = ?, error = ?, changed_us = ? WHERE id = ? AND state = ? AND version = ?`,
		string(to), string(d.ArtifactID), string(d.JobID), []byte(d.Error), tx.Now.UnixMicro(), string(d.ID), string(d.State), d.Version)
	if err != nil {
		return d, fmt.Errorf("template %s: %s: %w", d.ID, on, err)
	}
	tx.LogTransition("template", string(d.ID), string(on), string(d.State), string(to))
	countChange(tx, d.Tenant)
	from := d.State
	d.State, d.Version, d.ChangedAt = to, d.Version+1, tx.Now
	return d, addTemplateEvent(ctx, tx, d, from)
}

// ClaimAlias assigns an alias to d and returns its previous holder, if any, as from. The latest request
// wins, regardless of which build finishes first: if the holder requested the alias after requestedAt,
// ClaimAlias returns fault.AliasTaken.
func ClaimAlias(ctx context.Context, tx *store.Tx, d template.Definition, alias string, requestedAt time.Time) (named template.Definition, from template.ID, err error) {
	other, held, err := DefinitionByAlias(ctx, tx, d.Tenant, alias)
	if err != nil {
		return d, "", err
	}
	if held && other.ID != d.ID {
		var last int64
		if _, err := tx.Row(ctx, `SELECT asked_us FROM alias_claim WHERE alias = ? AND tenant = ?`, []any{[]byte(alias), []byte(d.Tenant)}, &last); err != nil {
			return d, "", err
		}
		if last > requestedAt.UnixMicro() {
			return d, other.ID, fault.New(fault.AliasTaken, "alias %q, given to %s by a later request", alias, other.ID)
		}
		if _, err := ClearAlias(ctx, tx, other); err != nil {
			return d, "", err
		}
		if err := MarkSuperseded(ctx, tx, other.Tenant, other.ID); err != nil {
			return d, "", err
		}
		from = other.ID
	}
	if d.Alias != "" && d.Alias != alias {
		if err := deleteClaim(ctx, tx, d.Tenant, d.Alias); err != nil {
			return d, "", err
		}
	}
	if d, err = writeAlias(ctx, tx, d, alias, []byte(alias)); err != nil {
		return d, "", err
	}
	if err := deleteClaim(ctx, tx, d.Tenant, alias); err != nil {
		return d, "", err
	}
	return d, from, tx.Insert(ctx, fault.VersionConflict, `INSERT INTO alias_claim (alias, tenant, asked_us) VALUES (?, ?, ?)`, []byte(alias), []byte(d.Tenant), requestedAt.UnixMicro())
}

// ClearAlias removes d's alias.
func ClearAlias(ctx context.Context, tx *store.Tx, d template.Definition) (template.Definition, error) {
	if err := deleteClaim(ctx, tx, d.Tenant, d.Alias); err != nil {
		return d, err
	}
	return writeAlias(ctx, tx, d, "", nil)
}

func deleteClaim(ctx context.Context, tx *store.Tx, tenant, alias string) error {
	_, err := tx.Exec(ctx, `DELETE FROM alias_claim WHERE alias = ? AND tenant = ?`, []byte(alias), []byte(tenant))
	return err
}

func writeAlias(ctx context.Context, tx *store.Tx, d template.Definition, alias string, value any) (template.Definition, error) {
	n, err := tx.ExecUnique(ctx, fault.VersionConflict, // claimed concurrently; the caller retries
		`UPDATE definition SET alias = ?, superseded_us = 0, version = version + 1, changed_us = ? WHERE id = ? AND version = ?`, value, tx.Now.UnixMicro(), string(d.ID), d.Version)
	if err == nil && n == 0 {
		err = fmt.Errorf("template %s: alias: %w", d.ID, fault.VersionConflict)
	}
	if err != nil {
		return d, err
	}
	d.Alias, d.Version, d.ChangedAt = alias, d.Version+1, tx.Now
	return d, nil
}

// RemoveDefinition completes a template's deletion by removing its row, replicas and jobs.
func RemoveDefinition(ctx context.Context, tx *store.Tx, d template.Definition) error {
	d, err := MoveDefinition(ctx, tx, d, template.OnRemoved)
	if err != nil {
		return err
	}
	for _, q := range []string{`DELETE FROM replica WHERE template_id = ?`, `DELETE FROM definition WHERE id = ?`} {
		if _, err := tx.Exec(ctx, q, string(d.ID)); err != nil {
			return err
		}
	}
	return DeleteJobs(ctx, tx, d.ID)
}

const replicaColumns = `template_id, host_id, state, version, artifact_id, job_id, error, created_us, changed_us, phase`

func scanReplica(r store.Scanner) (p template.Replica, err error) {
	var failure []byte
	var created, changed int64
	err = r.Scan(&p.TemplateID, &p.HostID, &p.State, &p.Version, &p.ArtifactID, &p.JobID, &failure, &created, &changed, &p.Phase)
	p.Error, p.CreatedAt, p.ChangedAt = string(failure), time.UnixMicro(created), time.UnixMicro(changed)
	return p, err
}

// AddReplica stores a new replica in its initial state, which is not ready.
func AddReplica(ctx context.Context, tx *store.Tx, p template.Replica) (template.Replica, error) {
	p.State, p.Version, p.CreatedAt, p.ChangedAt = template.Replicas.Initial(), 1, tx.Now, tx.Now
	return p, tx.Insert(ctx, fault.New(fault.AlreadyExists, "replica of %s on %s", p.TemplateID, p.HostID),
		`INSERT INTO replica (`+replicaColumns+`) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
		string(p.TemplateID), []byte(p.HostID), string(p.State), p.Version, string(p.ArtifactID), string(p.JobID), []byte(p.Error), p.CreatedAt.UnixMicro(), p.ChangedAt.UnixMicro(), string(p.Phase))
}

// GetReplica returns a template's replica on one host.
func GetReplica(ctx context.Context, tx *store.Tx, id template.ID, h host.ID) (template.Replica, bool, error) {
	return store.First(ctx, tx, scanReplica, `SELECT `+replicaColumns+` FROM replica WHERE template_id = ? AND host_id = ?`, string(id), []byte(h))
}

// ListReplicas returns a template's replicas by host.
func ListReplicas(ctx context.Context, tx *store.Tx, id template.ID) ([]template.Replica, error) {
	return store.Collect(ctx, tx, scanReplica, `SELECT `+replicaColumns+` FROM replica WHERE template_id = ? ORDER BY host_id`, string(id))
}

// MoveReplica is the only function that changes a replica's state.
func MoveReplica(ctx context.Context, tx *store.Tx, p template.Replica, on template.ReplicaEvent) (template.Replica, error) {
	to, err := template.Replicas.Step(p.State, on, fsm.None{})
	if err != nil {
		return p, fmt.Errorf("replica of %s on %s: %w", p.TemplateID, p.HostID, err)
	}
	if to == template.ReplicaReady {
		p.Phase = ""
	}
	err = tx.ExecVersioned(ctx, `UPDATE replica SET state = ?, version = version + 1, artifact_id = ?, job_id = ?, error = ?, changed_us = ?, phase = ? WHERE template_id = ? AND host_id = ? AND state = ? AND version = ?`,
		string(to), string(p.ArtifactID), string(p.JobID), []byte(p.Error), tx.Now.UnixMicro(), string(p.Phase), string(p.TemplateID), []byte(p.HostID), string(p.State), p.Version)
	if err != nil {
		return p, fmt.Errorf("replica of %s on %s: %s: %w", p.TemplateID, p.HostID, on, err)
	}
	tx.LogTransition("replica", string(p.TemplateID)+"@"+string(p.HostID), string(on), string(p.State), string(to))
	p.State, p.Version, p.ChangedAt = to, p.Version+1, tx.Now
	return p, nil
}

// Pin keeps a template's row from changing until the transaction ends, so that a concurrent delete sees
// the rows that the transaction adds. Pins do not wait for each other. It returns fault.TemplateNotReady unless the
// template is ready or partially ready.
func Pin(ctx context.Context, tx *store.Tx, d template.Definition) error {
	found, err := tx.Row(ctx, `SELECT 1 FROM definition`+tx.ByKey("definition")+` WHERE id = ? AND state IN (?, ?)`+tx.ForShare(),
		[]any{string(d.ID), string(template.Ready), string(template.PartiallyReady)}, new(int))
	if err == nil && !found {
		err = fault.New(fault.TemplateNotReady, "template %s", d.ID)
	}
	return err
}

// DefinitionsIn returns up to limit templates in a state, starting with the least recently
// changed.
func DefinitionsIn(ctx context.Context, tx *store.Tx, state template.State, limit int) ([]template.Definition, error) {
	return store.Collect(ctx, tx, scanDefinition, `SELECT `+definitionColumns+` FROM definition`+tx.ByIndex("definition_changed")+` WHERE state = ? ORDER BY changed_us, id LIMIT ?`, string(state), limitOf(limit))
}

// RemoveReplicas deletes the replica rows of a template.
func RemoveReplicas(ctx context.Context, tx *store.Tx, id template.ID) error {
	_, err := tx.Exec(ctx, `DELETE FROM replica WHERE template_id = ?`, string(id))
	return err
}
