package durable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// errDependency marks damage outside the copy's own objects, which no upload repairs. Its text begins
// the stored damage.
var errDependency = errors.New(sandbox.DependencyDamage)

func dependencyError(cause error, remedy string) error {
	return &fault.Error{Code: fault.DurableCopyDamaged, Message: errDependency.Error(), Cause: dependency{cause}, Remedy: remedy}
}

// dependency is a cause that is errDependency, and has no fault code of its own.
type dependency struct{ error }

func (dependency) Is(target error) bool { return target == errDependency }

// isCorrupt reports whether a copy's own objects were found missing or unreadable.
func isCorrupt(c sandbox.Copy) bool { return c.Damage != "" && !c.LacksDependency() }

// Inspection checks copies, and the image that several of them share only once. It is safe for
// concurrent use.
type Inspection struct {
	svc    *Service
	read   bool
	images sync.Map // template.ArtifactID to func() error

	checkedVersions sync.Map // likewise, by the version of a volume
	restorable      sync.Map // likewise, by what a copy needs
}

// Inspect returns an Inspection. With read, it decrypts all data of each copy.
func (svc *Service) Inspect(read bool) *Inspection { return &Inspection{svc: svc, read: read} }

// Check returns nil if everything exists that an empty host needs to restore a copy. Damage is
// fault.DurableCopyMissing or fault.DurableCopyDamaged, and Check records or clears it. Any other error
// leaves the copy's condition unknown. It reads the data only to clear earlier damage.
func (svc *Service) Check(ctx context.Context, c sandbox.Copy) error {
	return svc.Inspect(false).check(ctx, c)
}

// Read is like Check, but reads all of the copy's data.
func (svc *Service) Read(ctx context.Context, c sandbox.Copy) error {
	return svc.Inspect(true).check(ctx, c)
}

func (in *Inspection) check(ctx context.Context, c sandbox.Copy) error {
	err := in.examine(ctx, c)
	switch {
	case err == nil && c.Damage != "":
		in.svc.Log.InfoContext(ctx, "a durable copy is usable again", slog.String("id", c.ID))
		return in.svc.setDamage(ctx, c, "")
	case isDamage(err) && (c.Damage == "" || c.LacksDependency() != errors.Is(err, errDependency)):
		in.svc.Log.WarnContext(ctx, "a durable copy is unusable", slog.String("id", c.ID), slog.String("error", err.Error()))
		return cmp.Or(in.svc.setDamage(ctx, c, err.Error()), err)
	}
	return err
}

// examine checks the copy's own objects first, so that other damage never hides the need for an upload.
func (in *Inspection) examine(ctx context.Context, c sandbox.Copy) error {
	ctx, cancel := context.WithTimeout(ctx, in.svc.Timeout)
	defer cancel()
	stored, err := in.svc.Transfer.Describe(ctx, c.Tenant, c.Manifest)
	if err == nil && (in.read || isCorrupt(c)) { // altered data exists too
		err = in.svc.Transfer.Verify(ctx, c.Tenant, c.Manifest, true)
	}
	if err != nil || c.Kind == sandbox.KindVolume {
		return err
	}
	return in.dependencies(ctx, c.Object, stored)
}

// dependencies checks what the state of a sandbox or snapshot needs besides its own objects. Those
// include its volumes, and any memory image that it shares on its host.
func (in *Inspection) dependencies(ctx context.Context, o sandbox.Object, state transfer.Copy) error {
	svc := in.svc
	if err := in.image(ctx, template.ArtifactID(state.ArtifactID)); err != nil {
		return err
	}
	if err := svc.DB.View(ctx, func(tx *store.Tx) error { return checkArtifact(ctx, tx, state) }); err != nil {
		return err
	}
	sub, err := svc.read(ctx, o)
	if err != nil {
		return ignoreDeleted(err)
	}
	if _, err = svc.constraints(ctx, sub); errors.Is(err, fault.TemplateNotFound) {
		return dependencyError(err, "restore a database that has the template")
	}
	if err := in.versions(ctx, sub); err != nil || o.Kind != sandbox.KindSandbox {
		return err
	}
	if _, err = svc.Secrets(ctx, sub.sandbox); errors.Is(err, fault.RecordDamaged) {
		return dependencyError(err, "give the masters the encryption key that sealed it, or remove the sandbox's injection rules")
	}
	return err
}

func (in *Inspection) image(ctx context.Context, id template.ArtifactID) error {
	once, _ := in.images.LoadOrStore(id, sync.OnceValue(func() error {
		_, err := in.svc.EnsureImage(ctx, id, roleapi.CheckReadable)
		if errors.Is(err, fault.ArtifactLost) {
			return dependencyError(err, fault.Describe(err).Remedy)
		}
		return err
	}))
	return once.(func() error)() // the map has no other type
}

// checkArtifact rejects state that no other host could restore, because its template's image is gone.
// Saved files also fit a rebuilt image, but saved memory refers to the exact bytes.
func checkArtifact(ctx context.Context, tx *store.Tx, state transfer.Copy) error {
	a, err := templatedb.GetArtifact(ctx, tx, template.ArtifactID(state.ArtifactID))
	switch {
	case err != nil:
		return err
	case a.State != template.ArtifactReady:
		return dependencyError(fmt.Errorf("its template's image %s is %s", a.ID, a.State), "run `paddock verify`")
	case state.WithMemory && state.ArtifactSHA256 != "" && state.ArtifactSHA256 != a.SHA256:
		return dependencyError(fmt.Errorf("its template's image %s was rebuilt with other content", a.ID),
			"its files are intact: resume a sandbox with --files-only and pause it again, or commit a snapshot to a template")
	}
	return nil
}

func ignoreDeleted(err error) error {
	if fault.Of(err).Class == fault.ClassNotFound || errors.Is(err, fault.SnapshotNotReady) {
		return nil
	}
	return err
}

// copiesOf returns the copies that an upload of sub replaces.
func (svc *Service) copiesOf(ctx context.Context, sub subject) ([]sandbox.Copy, error) {
	copies := []sandbox.Copy{sub.stored}
	if sub.Kind != sandbox.KindSandbox || len(sub.volumes) == 0 {
		return copies, nil
	}
	volumes, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (map[string]sandbox.Copy, error) { return Copies(ctx, tx, sub.volumes) })
	return slices.AppendSeq(copies, maps.Values(volumes)), err
}

// recheck updates the recorded damage of an object's current copies, before a request relies on them.
// It fails if an upload would not help.
func (svc *Service) recheck(ctx context.Context, o sandbox.Object, u upload) error {
	sub, err := svc.read(ctx, o)
	if err != nil || !sub.stored.Current || !u.confirm && !sub.stored.LacksDependency() && (!u.move || sub.Kind == sandbox.KindVolume) {
		return err
	}
	copies, err := svc.copiesOf(ctx, sub)
	for _, c := range copies {
		if !c.Current || isCorrupt(c) && sub.holder != "" {
			continue
		}
		switch err := svc.Check(ctx, c); {
		case err == nil:
		case isDamage(err) && (sub.holder == "" || !errors.Is(err, errDependency)): // planUpload finds it
		case c.LacksDependency() && sub.holder != "", isDamage(err):
			return svc.uploadFailed(ctx, sub, err)
		case u.confirm: // a move needs no answer, because its install reads everything
			return fault.Wrap(fault.NotDurable, err, "the copy of %s could not be checked", c.Object)
		}
	}
	return err
}

// hostCheckTimeout keeps the removal of a host within the patience of load balancers.
const hostCheckTimeout = 25 * time.Second

// CheckHost checks the copies of a host's objects. It returns the errors of those whose condition
// remains unknown, by ID.
func (svc *Service) CheckHost(ctx context.Context, id host.ID) (unknown map[string]error, _ error) {
	copies, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]sandbox.Copy, error) { return durabledb.OnHost(ctx, tx, id) })
	ctx, cancel := context.WithTimeout(ctx, hostCheckTimeout)
	defer cancel()
	in, errs := svc.Inspect(false), make([]error, len(copies))
	hostconn.Each(copies, 2*svc.Transfers(), func(i int, c sandbox.Copy) { errs[i] = in.check(ctx, c) })
	unknown = map[string]error{}
	for i, err := range errs {
		if err != nil && !isDamage(err) {
			unknown[copies[i].ID] = err
		}
	}
	return unknown, err
}

// replacesHostData reports whether the last data of an object on any host may be deleted in favor of its
// copy. That cannot be undone, so it reads the copy.
func (svc *Service) replacesHostData(ctx context.Context, c sandbox.Copy) (bool, error) {
	err := svc.Check(ctx, c) // while a dependency is unreachable, retries stay cheap
	if err == nil && c.Durable() {
		err = svc.Inspect(true).check(ctx, c)
	}
	if isDamage(err) {
		return false, nil
	}
	return err == nil && c.Durable(), err
}
