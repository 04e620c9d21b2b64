package keyring

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
)

const (
	// ReportInterval is the time between a Holder's reports.
	ReportInterval = 5 * time.Second
	reportLifetime = 30 * time.Second

	scanInterval = 5 * time.Minute
	// settleTime is how long scans repeat after a rotation, to find the writes that were in progress.
	settleTime  = 30 * time.Second
	maxExamples = 20
)

// Holder reports a process's keys in the database, logs a wrong key, and has its role's secrets
// re-encrypted after a rotation.
type Holder struct {
	Ring *Ring
	DB   *store.Store
	Log  *slog.Logger
	Role string
	Load func(context.Context) (State, error)
	// Scan names the role's secrets that do not open. After a rotation, it re-encrypts the others.
	Scan func(context.Context, State) (unreadable []string, _ error)

	mu                   sync.Mutex
	id, logged           string
	scanned              State
	scannedAt, changedAt time.Time
	unreadable           []string
}

// Run reports until ctx ends, and then withdraws the report.
func (h *Holder) Run(ctx context.Context) error {
	if len(h.Ring.Configured()) == 0 {
		return nil
	}
	step := func(ctx context.Context) {
		if err := h.Step(ctx); err != nil && ctx.Err() == nil {
			h.Log.WarnContext(ctx, "failed to check the encryption key; will retry", logs.Err(err))
		}
	}
	step(ctx)
	periodic.Run(ctx, ReportInterval, step)

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	_ = h.DB.Update(ctx, func(tx *store.Tx) error { return secretdb.DeleteHolder(ctx, tx, h.id) }) // otherwise it expires
	return nil
}

// Step checks and reports once.
func (h *Holder) Step(ctx context.Context) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.id == "" {
		h.id = id.New(h.Role + "-")
	}
	errReload := h.Ring.Reload()
	s, err := h.Load(ctx)
	if err != nil || s.Configured == nil {
		return err
	}
	errScan := h.scanIfDue(ctx, s)
	h.logChange(ctx, s)
	return errors.Join(errReload, errScan, h.report(ctx, s))
}

func (h *Holder) scanIfDue(ctx context.Context, s State) error {
	changed := s.Pinned != h.scanned.Pinned || !s.RotatedAt.Equal(h.scanned.RotatedAt) || s.Current != h.scanned.Current
	if changed && s.Rotated() {
		h.changedAt = time.Now()
	}
	if !changed && len(h.unreadable) == 0 && time.Since(h.changedAt) > settleTime && time.Since(h.scannedAt) < scanInterval {
		return nil
	}
	unreadable, err := h.Scan(ctx, s)
	if err == nil {
		h.unreadable, h.scanned, h.scannedAt = unreadable, s, time.Now()
	}
	return err
}

func (h *Holder) examples() []string { return h.unreadable[:min(len(h.unreadable), maxExamples)] }

// logChange logs each problem once.
func (h *Holder) logChange(ctx context.Context, s State) {
	message, text, problem := "wrong encryption key", "", s.Err()
	if problem == nil && len(h.unreadable) > 0 {
		message += ", or damaged secrets"
		problem = fault.New(fault.EncryptionKeyMismatch, "key %s does not open %s", s.Configured.ID, strings.Join(h.examples(), ", "))
	}
	if problem != nil {
		text = problem.Error()
	}
	switch text {
	case h.logged:
	case "":
		h.Log.InfoContext(ctx, "the encryption key now opens the stored data", slog.String("key_id", s.Current.ID))
	default:
		h.Log.ErrorContext(ctx, message, logs.Err(problem), slog.String("remedy", fault.EncryptionKeyMismatch.Remedy))
	}
	h.logged = text
}

func (h *Holder) report(ctx context.Context, s State) error {
	machine, _ := os.Hostname() // only informational
	r := client.EncryptionKeyHolder{
		Role: h.Role, Machine: cmp.Or(machine, "unknown"), PID: os.Getpid(), KeyIDs: []string{s.Configured.ID},
		CheckedKeyID: h.scanned.Pinned, Unreadable: len(h.unreadable), Examples: h.examples(),
	}
	for _, root := range s.Known {
		if root != s.Configured {
			r.KeyIDs = append(r.KeyIDs, root.ID)
		}
	}
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return h.DB.Update(ctx, func(tx *store.Tx) error { return secretdb.PutHolder(ctx, tx, h.id, body, reportLifetime) })
}

// Holders returns the reports of the running processes.
func Holders(ctx context.Context, tx *store.Tx) ([]client.EncryptionKeyHolder, error) {
	bodies, err := secretdb.Holders(ctx, tx, reportLifetime)
	list := make([]client.EncryptionKeyHolder, len(bodies))
	for i, body := range bodies {
		err = errors.Join(err, json.Unmarshal(body, &list[i]))
	}
	return list, err
}
