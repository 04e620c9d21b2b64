package copies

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
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// ErrDependency marks damage to something that a copy needs, such as its template's image. No upload repairs that. The
// damage that is stored for such a copy begins with this error's text.
var ErrDependency = errors.New(sandbox.DependencyDamage)

func dependencyError(cause error, remedy string) error {
	return &fault.Error{Code: fault.DurableCopyDamaged, Message: ErrDependency.Error(), Cause: dependency{cause}, Remedy: remedy}
}

// dependency wraps a cause so that it matches ErrDependency, and so that its own fault code stays hidden.
type dependency struct{ error }

func (dependency) Is(target error) bool { return target == ErrDependency }

// IsCorrupt reports whether a copy's own objects were found missing or unreadable.
func IsCorrupt(c sandbox.Copy) bool { return c.Damage != "" && !c.LacksDependency() }

// Inspection checks many copies. An image that several of them share is checked only once. It is safe for concurrent
// use.
type Inspection struct {
	svc    *Service
	read   bool
	images sync.Map // It maps a template.ArtifactID to the func() error that checks it once.

	checkedVersions sync.Map // It does the same for the versions of read-only volumes.
}

// Inspect returns an Inspection. With read, it decrypts all data of each copy.
func (svc *Service) Inspect(read bool) *Inspection { return &Inspection{svc: svc, read: read} }

// Check returns nil if everything exists that an empty host needs to restore a copy. Damage is
// fault.DurableCopyMissing or fault.DurableCopyDamaged, and Check records or clears it. Any other error
// leaves the copy's condition unknown. It reads the data only to clear earlier damage.
func (svc *Service) Check(ctx context.Context, c sandbox.Copy) error {
	return svc.Inspect(false).Check(ctx, c)
}

// Read is like Check, but reads all of the copy's data.
func (svc *Service) Read(ctx context.Context, c sandbox.Copy) error {
	return svc.Inspect(true).Check(ctx, c)
}

func (in *Inspection) Check(ctx context.Context, c sandbox.Copy) error {
	err := in.examine(ctx, c)
	switch {
	case err == nil && c.Damage != "":
		in.svc.Log.InfoContext(ctx, "a durable copy is usable again", slog.String("id", c.ID))
		return in.svc.SetDamage(ctx, c, "")
	case IsDamage(err) && (c.Damage == "" || c.LacksDependency() != errors.Is(err, ErrDependency)):
		in.svc.Log.WarnContext(ctx, "a durable copy is unusable", slog.String("id", c.ID), slog.String("error", err.Error()))
		return cmp.Or(in.svc.SetDamage(ctx, c, err.Error()), err)
	}
	return err
}

// examine checks the copy's own objects first, so that other damage never hides the need for an upload.
func (in *Inspection) examine(ctx context.Context, c sandbox.Copy) error {
	ctx, cancel := context.WithTimeout(ctx, in.svc.Timeout)
	defer cancel()
	stored, err := in.svc.Transfer.Describe(ctx, c.Tenant, c.Manifest)
	if err == nil && (in.read || IsCorrupt(c)) { // Only a read shows whether altered data is intact again.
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
	sub, err := svc.Lookup(ctx, o)
	if err != nil {
		return IgnoreDeleted(err)
	}
	if _, err = svc.Constraints(ctx, sub); errors.Is(err, fault.TemplateNotFound) {
		return dependencyError(err, "restore a database that has the template")
	}
	if err := in.versions(ctx, sub); err != nil || o.Kind != sandbox.KindSandbox {
		return err
	}
	if _, err = svc.Egress.SecretsFor(ctx, sub.Sandbox); errors.Is(err, fault.RecordDamaged) {
		return dependencyError(err, "give the masters the encryption key that sealed it, or remove the sandbox's injection rules")
	}
	return err
}

func (in *Inspection) image(ctx context.Context, id template.ArtifactID) error {
	once, _ := in.images.LoadOrStore(id, sync.OnceValue(func() error {
		_, err := in.svc.Images.Ensure(ctx, id, roleapi.CheckReadable)
		if errors.Is(err, fault.ArtifactLost) {
			return dependencyError(err, fault.Describe(err).Remedy)
		}
		return err
	}))
	return once.(func() error)()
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

// IgnoreDeleted returns nil if err only says that the object has been deleted, and otherwise err.
func IgnoreDeleted(err error) error {
	if fault.Of(err).Class == fault.ClassNotFound || errors.Is(err, fault.SnapshotNotReady) {
		return nil
	}
	return err
}

// CopiesOf returns the copies that an upload of sub replaces.
func (svc *Service) CopiesOf(ctx context.Context, sub Subject) ([]sandbox.Copy, error) {
	copies := []sandbox.Copy{sub.Stored}
	if sub.Kind != sandbox.KindSandbox || len(sub.Volumes) == 0 {
		return copies, nil
	}
	volumes, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (map[string]sandbox.Copy, error) { return Of(ctx, tx, sub.Volumes) })
	return slices.AppendSeq(copies, maps.Values(volumes)), err
}

// recheck updates the recorded damage of an object's current copies, before a request relies on them.
// It fails if an upload would not help.
func (svc *Service) recheck(ctx context.Context, o sandbox.Object, u UploadOptions) error {
	sub, err := svc.Lookup(ctx, o)
	if err != nil || !sub.Stored.Current || !u.Confirm && !sub.Stored.LacksDependency() && (!u.Move || sub.Kind == sandbox.KindVolume) {
		return err
	}
	copies, err := svc.CopiesOf(ctx, sub)
	for _, c := range copies {
		if !c.Current || IsCorrupt(c) && sub.Holder != "" {
			continue
		}
		switch err := svc.Check(ctx, c); {
		case err == nil:
		case IsDamage(err) && (sub.Holder == "" || !errors.Is(err, ErrDependency)):
			// The caller's planUpload will see the recorded damage.
		case c.LacksDependency() && sub.Holder != "", IsDamage(err):
			return svc.uploadFailed(ctx, sub, err)
		case u.Confirm: // Only a confirmation needs an answer now. A move reads everything when it installs the copy.
			return fault.Wrap(fault.NotDurable, err, "the copy of %s could not be checked", c.Object)
		}
	}
	return err
}

// hostCheckTimeout makes the removal of a host answer before a load balancer gives up on the request.
const hostCheckTimeout = 25 * time.Second

// CheckHost checks the copies of a host's objects. It returns the errors of those whose condition
// remains unknown, by ID.
func (svc *Service) CheckHost(ctx context.Context, id host.ID) (unknown map[string]error, _ error) {
	copies, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]sandbox.Copy, error) { return durabledb.OnHost(ctx, tx, id) })
	ctx, cancel := context.WithTimeout(ctx, hostCheckTimeout)
	defer cancel()
	in, errs := svc.Inspect(false), make([]error, len(copies))
	hostconn.Each(copies, 2*svc.Transfers(), func(i int, c sandbox.Copy) { errs[i] = in.Check(ctx, c) })
	unknown = map[string]error{}
	for i, err := range errs {
		if err != nil && !IsDamage(err) {
			unknown[copies[i].ID] = err
		}
	}
	return unknown, err
}

// IsDamage reports whether err says that a durable copy is missing or damaged, as opposed to unreachable.
func IsDamage(err error) bool {
	return errors.Is(err, fault.DurableCopyMissing) || errors.Is(err, fault.DurableCopyDamaged)
}

// SetDamage records why a copy is unusable. An empty text marks it as intact.
func (svc *Service) SetDamage(ctx context.Context, c sandbox.Copy, damage string) error {
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return durabledb.SetDamage(ctx, tx, c, damage) })
}

// versions checks the versions of read-only volumes that a sandbox or snapshot mounts.
func (in *Inspection) versions(ctx context.Context, sub Subject) error {
	for _, name := range slices.Concat(sandboxdb.VersionsRead(sub.Sandbox.Request), sandboxdb.VersionsRead(sub.Snapshot.Request)) {
		once, _ := in.checkedVersions.LoadOrStore(name, sync.OnceValue(func() error {
			return in.svc.Transfer.Verify(ctx, sub.Tenant, name, in.read)
		}))
		switch err := once.(func() error)(); {
		case IsDamage(err):
			return dependencyError(fmt.Errorf("version %s of a read-only volume: %w", name, err),
				"restore the store's objects from a backup; until then it runs only on hosts that have that version")
		case err != nil:
			return err
		}
	}
	return nil
}
