package templatedb

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Filter narrows a list of templates. Zero fields are ignored.
type Filter struct {
	Tenant       *string // only this tenant's templates, and the shared ones
	States       []template.State
	InstanceType string
	AliasPrefix  string
	Image        string // part of the image's name or digest
	NotImage     string // omit the templates with exactly this image
	Search       string // part of the ID, alias or image
	Pulled       bool   // only templates that were built for creates from images
	After        Cursor
	Limit        int // default 100
}

func (f Filter) where(tx *store.Tx, created, id, templateID, alias, image, digest string) store.Where {
	w := f.After.where(created, id)
	w.AndIf(f.AliasPrefix != "", "SUBSTR("+alias+", 1, ?) = ?", len(f.AliasPrefix), []byte(f.AliasPrefix))
	w.AndIf(f.Image != "", "(INSTR("+image+", ?) > 0 OR INSTR("+digest+", ?) > 0)", []byte(f.Image), []byte(f.Image))
	found, args := tx.Search(f.Search).In(templateID, alias, image).Where()
	w.AndIf(f.Search != "", found, args...)
	w.AndIf(f.Pulled, "EXISTS (SELECT 1 FROM image_template WHERE image_template.template_id = "+templateID+")")
	w.AndIf(f.NotImage != "", image+" <> ?", []byte(f.NotImage))
	return w
}

// PageOfDefinitions returns templates, newest first.
func PageOfDefinitions(ctx context.Context, tx *store.Tx, f Filter) ([]template.Definition, error) {
	if f.Tenant == nil {
		return pageWhere(ctx, tx, f, "")
	}
	// Each of these reads a page from an index. One query with OR would sort the tenant's whole catalog.
	own, err := pageWhere(ctx, tx, f, "tenant = ?", []byte(*f.Tenant))
	if err != nil {
		return nil, err
	}
	shared, err := pageWhere(ctx, tx, f, "shared = 1 AND tenant <> ?", []byte(*f.Tenant))
	all := slices.Concat(own, shared)
	slices.SortFunc(all, func(a, b template.Definition) int {
		return cmp.Or(b.CreatedAt.Compare(a.CreatedAt), cmp.Compare(b.ID, a.ID))
	})
	return all[:min(len(all), limitOf(f.Limit))], err
}

func pageWhere(ctx context.Context, tx *store.Tx, f Filter, owner string, args ...any) ([]template.Definition, error) {
	w := f.where(tx, "created_us", "id", "id", "alias", "image_ref", "digest")
	w.AndIf(owner != "", owner, args...)
	w.AndIn("state", store.Strings(f.States))
	w.AndIf(f.InstanceType != "", "instance_type = ?", []byte(f.InstanceType))
	return store.Collect(ctx, tx, scanDefinition, `SELECT `+definitionColumns+` FROM definition`+w.SQL()+` ORDER BY created_us DESC, id DESC LIMIT ?`, append(w.Args, limitOf(f.Limit))...)
}

// PageOfPending returns the latest job of each template that has no definition, newest first. These
// templates are being built or have failed, so only Creating and Failed in f.States can match. It ignores
// f.InstanceType, which is stored only inside the request.
func PageOfPending(ctx context.Context, tx *store.Tx, f Filter) ([]template.Job, error) {
	w := f.where(tx, "j.created_us", "j.id", "j.template_id", "j.alias", "j.image_ref", "j.digest")
	if f.Tenant != nil {
		w.And("j.tenant = ?", []byte(*f.Tenant))
	}
	if len(f.States) > 0 {
		var jobs []string
		for _, s := range f.States {
			switch s {
			case template.Creating:
				jobs = append(jobs, `j.state NOT IN ('ready', 'failed')`)
			case template.Failed:
				jobs = append(jobs, `j.state IN ('ready', 'failed')`)
			}
		}
		if len(jobs) == 0 {
			return nil, nil
		}
		w.And("(" + strings.Join(jobs, " OR ") + ")")
	}
	return store.Collect(ctx, tx, scanJob, `SELECT `+jobColumns+` FROM job j`+w.SQL()+`
		AND NOT EXISTS (SELECT 1 FROM definition d WHERE d.id = j.template_id)
		AND NOT EXISTS (SELECT 1 FROM job n WHERE n.template_id = j.template_id AND n.attempt_no > j.attempt_no)
		ORDER BY j.created_us DESC, j.id DESC LIMIT ?`, append(w.Args, limitOf(f.Limit))...)
}

// Backends returns the storage backend of each artifact.
func Backends(ctx context.Context, tx *store.Tx, ids []template.ArtifactID) (map[template.ArtifactID]string, error) {
	return byArtifact(ctx, tx, `SELECT id, backend FROM artifact`, "id", ids)
}

// Sizes returns the size of each artifact in bytes, as a decimal number.
func Sizes(ctx context.Context, tx *store.Tx, ids []template.ArtifactID) (map[template.ArtifactID]string, error) {
	return byArtifact(ctx, tx, `SELECT id, size_bytes FROM artifact`, "id", ids)
}

// byArtifact runs a query of an artifact ID and a text, for the rows whose idColumn is among ids.
func byArtifact(ctx context.Context, tx *store.Tx, query, idColumn string, ids []template.ArtifactID) (map[template.ArtifactID]string, error) {
	found := map[template.ArtifactID]string{}
	if len(ids) == 0 {
		return found, nil
	}
	_, err := store.Collect(ctx, tx, func(r store.Scanner) (struct{}, error) {
		var id template.ArtifactID
		var text string
		err := r.Scan(&id, &text)
		found[id] = text
		return struct{}{}, err
	}, query+` WHERE `+in(idColumn, len(ids)), store.Strings(ids)...)
	return found, err
}
