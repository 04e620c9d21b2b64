package portable

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/test/portable/history"
	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/service"
)

const lostObject = "lost object"

func stopControl(w *world, _ *rig.Host) {
	w.Master.Kill()
	w.Center.Kill()
}

// startControl lets the users retry, both at once and after every host has reported.
func (w *world) startControl(env ...string) {
	began := time.Now()
	w.Center.Start(env...)
	w.Master.Start(append(env, rig.Impatient)...)
	w.retry()
	w.Eventually("a report of each host", func() error {
		for _, h := range w.Hosts {
			shown, err := w.API.GetHost(w.t.Context(), h.ID)
			if err != nil {
				return err
			}
			if at, err := time.Parse(time.RFC3339, shown.HeartbeatAt); err != nil || at.Before(began) {
				return errors.Join(err, errors.New(h.ID+" is silent"))
			}
		}
		return nil
	})
	w.retry()
}

// retry is what users do while an operator recovers. They give no consent to older state, so each call must
// either fail or find the latest.
func (w *world) retry() {
	for _, u := range w.users {
		ctx, cancel := context.WithTimeout(w.t.Context(), 10*time.Second)
		w.logOnce(u.retryOnce(ctx))
		cancel()
	}
	w.check()
}

func (u *user) retryOnce(ctx context.Context) error {
	if u.sandbox == "" && u.volume != "" {
		if u.request == "" {
			u.request = fmt.Sprint("create-", u.next())
		}
		created, err := u.API.CreateSandbox(ctx, client.SandboxCreateRequest{
			RequestID: u.request, TemplateID: rig.Template, Containers: small, NamedVolumes: []client.NamedVolumeMount{{Name: u.volume, Path: "/data"}},
		})
		if err != nil {
			return err
		}
		u.sandbox, u.request = created.SandboxID, ""
	}
	if u.sandbox == "" || u.deleting {
		return nil
	}
	if _, err := u.API.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: u.sandbox}); err != nil {
		return err
	}
	return u.readAndWrite(ctx)
}

// rewindDatabase restores a backup, and follows docs/backup.md.
func (u *user) rewindDatabase(*rig.Host) {
	age := u.rng.IntN(len(u.backups))
	u.t.Logf("    the backup is %d rounds old", age)
	u.restore(u.backups[len(u.backups)-1-age])
	for _, h := range u.Hosts {
		h.ForgetStart()
	}
	for _, other := range u.users {
		other.note(history.Restored, 0)
	}
	u.startControl()
	u.Eventually("the recovery", func() error {
		out, warnings, err := u.Try("recover")
		if out != u.logged {
			u.logged = out
			u.t.Logf("    %s", out)
		}
		if warnings != "" {
			err = errors.New(warnings)
		}
		return errors.Join(err, u.emptyQuarantines())
	})
}

// emptyQuarantines recovers what users have, and deletes what they have given up or what is outdated.
func (w *world) emptyQuarantines() error {
	ctx := w.t.Context()
	for _, h := range w.Hosts {
		items, err := w.API.ListQuarantined(ctx, h.ID)
		if err != nil {
			return err
		}
		if len(items) == 0 {
			continue
		}
		item := items[0] // a sandbox comes before its volume
		wanted := item.Kind == client.HostItemVolume || slices.ContainsFunc(w.users, func(u *user) bool { return item.ID == u.sandbox || item.ID == u.snapshot })
		if wanted {
			_, err = w.API.RecoverQuarantined(ctx, h.ID, item.ID)
		}
		if !wanted || errors.Is(err, fault.StateConflict) && !strings.Contains(err.Error(), "cannot be checked") { // it has continued elsewhere; the next read shows whether that lost anything
			w.t.Logf("    deleting %s from the quarantine of %s: %v", item.ID, h.ID, err)
			_, err = w.API.DeleteQuarantined(ctx, h.ID, item.ID)
		}
		return errors.Join(err, fmt.Errorf("%s was quarantined on %s", item.ID, h.ID))
	}
	return nil
}

// startOnEmptyDatabase is a mistyped DSN, which the operator corrects.
func (u *user) startOnEmptyDatabase(*rig.Host) {
	before := u.storedObjects()
	u.startControl("PADDOCK_DATABASE_DSN=sqlite:"+service.SQLiteFile(u.t), "PADDOCK_DURABLE_RETENTION=1ms")
	before = slices.DeleteFunc(before, func(path string) bool { return !strings.HasSuffix(path, ".manifest") })
	if _, stderr, _ := u.Try("recover", "--discard"); !strings.Contains(stderr, "deletion_suspended") {
		u.t.Fatalf("an empty database is not suspended: %s", stderr)
	}
	stopControl(u.world, nil)
	after := u.storedObjects()
	// The store may still execute one request of the master that was killed.
	if gone := slices.DeleteFunc(before, func(path string) bool { return slices.Contains(after, path) }); len(gone) > 1 {
		u.t.Fatalf("an empty database has deleted %q", gone)
	}
	u.startControl()
}

func rotateKey(w *world, _ *rig.Host) {
	w.Eventually("a rotation", func() error {
		_, _, err := w.Try("encryption-key", "rotate", "--force") // killed masters still count
		return err
	})
}

// bringAllToHosts precedes loseObject, because only what a host has can be repaired. The snapshots that remain
// after settle are those of interrupted requests.
func (w *world) bringAllToHosts() {
	for _, u := range w.users {
		u.settle()
	}
	w.Eventually("no snapshot", func() error {
		snapshots, err := w.API.ListSnapshots(w.t.Context(), "")
		for _, n := range snapshots {
			err = errors.Join(err, w.API.DeleteSnapshot(w.t.Context(), n.SnapshotID))
		}
		return err
	})
}

// loseObject removes a few of the objects that hold data.
func loseObject(w *world, _ *rig.Host) {
	for _, path := range w.storedObjects() {
		if !strings.HasSuffix(path, ".deleted") && w.rng.IntN(3) == 0 {
			w.Check(ignore.NotExist(os.Remove(path)))
		}
	}
}

// repairCopies pauses every sandbox, because the state of an outdated copy is on no host.
func (u *user) repairCopies(*rig.Host) {
	for _, other := range u.users {
		if other.sandbox == "" || other.deleting {
			other.settle()
		}
		u.Eventually("a durable pause", func() error { return other.pauseDurably(u.t.Context()) })
	}
	u.Eventually("a verified installation", func() error {
		report, err := u.API.Verify(u.t.Context(), client.VerifyOptions{})
		if err == nil && !report.OK {
			err = fmt.Errorf("%+v", report.Findings)
		}
		return err
	})
}
