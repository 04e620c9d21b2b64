package scale

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	numbers = 20_000 // rows of the table scale_number, and so of one statement
	hourUS  = int64(time.Hour / time.Microsecond)
	dayUS   = 24 * hourUS
)

// asBytes matches an expression in braces, which SQLite must store as bytes.
var asBytes = regexp.MustCompile(`\{\{(.*?)\}\}`)

// Exec runs a statement in a transaction of its own.
func (in *Installation) Exec(ctx context.Context, query string, args ...any) error {
	cast := "$1"
	if in.DB.Dialect() == "sqlite" {
		cast = "CAST($1 AS BLOB)"
	}
	return in.DB.Update(ctx, func(tx *store.Tx) error {
		_, err := tx.Exec(ctx, asBytes.ReplaceAllString(query, cast), args...)
		return err
	})
}

// rows are the rows with the numbers i from first to before end. values alternates columns and expressions, which
// may use the row p of the optional query prototype.
type rows struct {
	table      string
	first, end int
	prototype  string
	values     []string
}

func (in *Installation) insert(ctx context.Context, all ...rows) error {
	for _, r := range all {
		var columns, values []string
		for i := 0; i < len(r.values); i += 2 {
			columns, values = append(columns, r.values[i]), append(values, r.values[i+1])
		}
		for first := r.first; first < r.end; first += numbers {
			from := fmt.Sprintf("(SELECT n + %d AS i FROM scale_number WHERE n < %d) numbered", first, r.end-first)
			if r.prototype != "" {
				from = "(" + r.prototype + " LIMIT 1) p CROSS JOIN " + from
			}
			if err := in.Exec(ctx, "INSERT INTO "+r.table+" ("+strings.Join(columns, ", ")+") SELECT "+strings.Join(values, ", ")+" FROM "+from); err != nil {
				return fmt.Errorf("fill %s: %w", r.table, err)
			}
		}
	}
	return nil
}

// same returns the values that set columns to one expression, or with "p." to those of the prototype.
func same(expression, columns string, more ...string) (values []string) {
	for column := range strings.FieldsSeq(columns) {
		if values = append(values, column, expression); expression == "p." {
			values[len(values)-1] += column
		}
	}
	return append(values, more...)
}

func (in *Installation) ownerSQL() string {
	text := fmt.Sprintf("CASE i %% %d", tenantShares)
	for share := range tenantShares {
		text += fmt.Sprintf(" WHEN %d THEN '%s'", share, in.owners[TenantOf(share)])
	}
	return text + " END"
}

func (in *Installation) hostSQL() string {
	return fmt.Sprintf("{{CONCAT('host-', SUBSTR(1000 + i %% %d, 2))}}", in.Hosts)
}

// spread returns the times of n rows, evenly from one age to a lesser one.
func spread(n int, oldest, newest int64) string {
	return fmt.Sprintf("(%d + i * %d)", time.Now().UnixMicro()-oldest, max(1, (oldest-newest)/int64(max(n, 1))))
}

func (in *Installation) addTemplates(ctx context.Context) error {
	statements := []string{`CREATE TABLE scale_number (n BIGINT NOT NULL PRIMARY KEY)`, `INSERT INTO scale_number (n) VALUES (0)`}
	for n := 1; n < numbers; n *= 2 {
		statements = append(statements, fmt.Sprintf(`INSERT INTO scale_number (n) SELECT n + %d FROM scale_number WHERE n + %[1]d < %d`, n, numbers))
	}
	// The lease keeps masters from sending the queued jobs to a template center.
	statements = append(statements, fmt.Sprintf(`INSERT INTO lease (subject, holder, epoch, until_us) VALUES ({{'%s'}}, {{'scale'}}, 1, %d)`, template.CentersSubject, time.Now().UnixMicro()+dayUS))
	for _, statement := range statements {
		if err := in.Exec(ctx, statement); err != nil {
			return err
		}
	}
	at, image, owner := spread(in.Templates+in.Queued, 20*dayUS, hourUS), "{{CONCAT('registry.invalid/image:', i)}}", "{{"+in.ownerSQL()+"}}"
	const request = `{{'{"writable_layer_size":"64Mi","distribution":"on-demand"} '}}`
	job := func(first, end int, state, phase, artifact string) rows {
		return rows{"job", first, end, "", same("{{''}}", "alias error result digest spec", same("0", "progress expected_hosts ready_hosts failed_hosts priority private",
			"id", idSQL("job-", "i"), "template_id", idSQL("tpl-", "i"), "request_id", "{{CONCAT('build-', i)}}", "operation", "'create'", "attempt_no", "1", "retry_of", "''",
			"state", state, "version", "1", "phase", phase, "error_code", "''", "request", request, "plan", "{{'null'}}", "pull", "{{'null'}}", "phase_times", "{{'null'}}", "image_ref", image,
			"artifact_id", artifact, "created_us", at, "changed_us", at, "tenant", owner, "requester", owner)...)}
	}
	cached := fmt.Sprintf("(i - i %% %d) / %[1]d", in.Hosts) // which of its host's templates a placement is
	if in.DB.Dialect() == "mysql" {
		cached = fmt.Sprintf("(i DIV %d)", in.Hosts)
	}
	return in.insert(ctx,
		rows{"artifact", 0, in.Templates, "", same("{{''}}", "digest sha256 token error", "id", idSQL("rfs-", "i"), "content_key", "{{CONCAT('key-', i)}}", "state", "'ready'", "version", "2",
			"image_ref", image, "size_bytes", fmt.Sprint(artifactBytes), "backend", "'dir'", "location", "{{'store'}}", "image_config", "{{'null'}}", "created_us", at, "changed_us", at)},
		rows{"definition", 0, in.Templates, "", same("{{''}}", "digest error", "id", idSQL("tpl-", "i"), "instance_type", "{{'cubebox'}}", "state", "'ready'", "version", "2",
			"artifact_id", idSQL("rfs-", "i"), "job_id", idSQL("job-", "i"), "image_ref", image, "request", request, "created_us", at, "changed_us", at, "on_demand", "1",
			"tenant", fmt.Sprintf("{{CASE WHEN i < %d THEN '' ELSE %s END}}", popular, in.ownerSQL()), "shared", fmt.Sprintf("i < %d", popular))},
		job(0, in.Templates, "'ready'", "'ready'", idSQL("rfs-", "i")),
		job(in.Templates, in.Templates+in.Queued, "'queued'", "'pulling'", "''"),
		rows{"placement", 0, in.Hosts * in.Cached, "", []string{
			"host_id", in.hostSQL(), "created_us", fmt.Sprint(time.Now().UnixMicro() - dayUS), "artifact_id",
			idSQL("rfs-", fmt.Sprintf("CASE WHEN %s < %d THEN %[1]s ELSE %[2]d + (i %% %d * %d + %[1]s) %% %[5]d END", cached, popular, in.Hosts, in.Cached, in.Templates-popular)),
		}})
}

// Fill adds the sandboxes and the history, and writes the durable copies to stateDir. No master may be running. The
// sandboxes are numbered from 0: the terminated ones, then those that sleep, then those that run.
func (in *Installation) Fill(ctx context.Context, stateDir string) error {
	stored := make(chan error, 1)
	go func() { stored <- in.writeCopies(ctx, stateDir) }()
	err := in.addRows(ctx)
	if errStore := <-stored; err != nil || errStore != nil {
		return fmt.Errorf("rows: %w; store: %w", err, errStore)
	}
	// The database may have the schema of an earlier release, which sandboxdb cannot read.
	size := &hostpb.Resources{Slots: 1}
	err = in.DB.View(ctx, func(tx *store.Tx) error {
		_, err := tx.Row(ctx, `SELECT milli_cpu, mem_bytes, disk_bytes FROM sandbox WHERE id = ?`, []any{in.prototype}, &size.MilliCpu, &size.MemBytes, &size.DiskBytes)
		return err
	})
	for i := in.History; i < in.History+in.Sleeping+in.Running; i++ {
		box := &hostpb.Sandbox{
			SandboxId: ID("i", i), TemplateId: ID("tpl-", i%popular), ArtifactId: ID("rfs-", i%popular), Resources: size, Generation: 1, Driver: "runsc",
			State: hostpb.SandboxState_SANDBOX_STATE_RUNNING, Ip: "10.0.0.2",
		}
		if i < in.History+in.Sleeping {
			box.State, box.Ip, box.WithMemory, box.KeptBytes = hostpb.SandboxState_SANDBOX_STATE_PAUSED, "", true, 1<<20
		}
		in.Fleet.Hosts[i%in.Hosts].Add(box)
	}
	return err
}

func (in *Installation) addRows(ctx context.Context) error {
	id, owner, running := idSQL("i", "i"), "{{"+in.ownerSQL()+"}}", in.History+in.Sleeping
	live := running + in.Running
	// Nothing expires within hours, and nothing falls into the last hour, which statistics read.
	at := spread(live, 20*hourUS, 2*hourUS)
	week, month := spread(in.History, 6*dayUS, 2*hourUS), spread(in.History, 29*dayUS, 2*hourUS)
	sandboxes := func(first, end int, state string, values ...string) rows {
		return rows{"sandbox", first, end, "SELECT * FROM sandbox WHERE id = '" + in.prototype + "'", same("p.",
			"milli_cpu mem_bytes disk_bytes ip request timeout_us on_timeout auto_resume snapshot_id network revision access_token traffic_token create_took_us",
			append(values, "id", id, "template_id", idSQL("tpl-", fmt.Sprintf("i %% %d", popular)), "host_id", in.hostSQL(), "state", "'"+state+"'", "version", "5", "generation", "1", "driver", "'runsc'",
				"metadata", `{{CONCAT('{"app":"agent","session":"', i, '"}')}}`, "tenant", owner, "created_us", at, "changed_us", at, "expires_us", at+" + p.timeout_us")...)}
	}
	// The existing events make way, because numbers must follow time.
	if err := in.Exec(ctx, fmt.Sprintf(`UPDATE event_log SET seq = seq + %d`, in.History+numbers)); err != nil {
		return err
	}
	return in.insert(ctx,
		sandboxes(0, in.History, "terminated", same("p.", "reason wish")...),
		sandboxes(in.History, running, "paused", "reason", "{{'idle'}}", "wish", `{{'{"idle":true} '}}`, "with_memory", "1", "kept_bytes", "1048576"),
		sandboxes(running, live, "running", "reason", "{{''}}", "running_since_us", at),
		rows{"durable_copy", in.History, running, "", same("{{''}}", "name damage error", same("0", "failures retry_us", "id", id, "kind", "'sandbox'", "tenant", owner, "manifest", idSQL("copy-", "i"),
			"writer", id, "generation", "1", "host_generation", "1", "as_of_us", at, "size_bytes", "1048576", "with_memory", "1", "artifact_id", idSQL("rfs-", fmt.Sprintf("i %% %d", popular)), "needs", "{{'null'}}")...)},
		rows{"durable_manifest", in.History, running, "", []string{"name", idSQL("copy-", "i"), "status", "'published'", "lock_name", "''", "object_id", id, "changed_us", at}},
		rows{"decision", 0, live, "SELECT * FROM decision", same("p.", "attempt kind body", "sandbox_id", id, "at_us", at, "host_id", in.hostSQL())},
		rows{"sandbox_request", 0, live, "", []string{"sandbox_id", id, "request_id", "{{CONCAT('past-', i)}}"}},
		rows{"submission", 0, in.History, "SELECT * FROM submission", same("p.", "holder fingerprint", "id", "{{CONCAT('past-', 1000000000 + i)}}", "answer", "{{"+id+"}}", "created_us", week)},
		rows{"audit", 0, in.History, "SELECT * FROM audit WHERE action = 'sandbox.create'", same("p.", "actor action request_id detail", "id", idSQL("aud-", "i"), "at_us", month, "subject", "{{"+id+"}}", "tenant", owner)},
		rows{"event_log", numbers, in.History + numbers, "", []string{
			"seq", "i + 1", "id", "CONCAT('00000000-0000-4000-8000-', 100000000000 + i)", "at_us", strings.Replace(week, "i *", fmt.Sprintf("(i - %d) *", numbers), 1), "tenant_id", in.ownerSQL(), "kind", "'sandbox'", "type", "'sandbox.running'",
			"e2b_type", "''", "subject", "{{" + id + "}}", "body", `{{CONCAT('{"owner":"', ` + in.ownerSQL() + `, '","type":"sandbox.running","subject":"', ` + id + `, '","from":"starting","reason":"request"}')}}`,
		}},
		rows{"usage_interval", 0, in.History, "", []string{"ended_us", month, "sandbox_id", id, "started_us", month + " - 600000000", "tenant", owner, "milli_cpu", "1000", "mem_bytes", "1073741824", "disk_bytes", "67108864"}},
		rows{"job_log", 0, in.History, "", []string{"job_id", idSQL("job-", fmt.Sprintf("i %% %d", in.Templates)), "seq", "i + 1", "at_us", month, "source", "'center'", "line", "{{'a line of a build''s log'}}"}})
}
