// Package storetest is the conformance suite that every supported database must pass.
//
// The caller supplies empty databases. The suite must not require features that only one of them has.
package storetest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
)

// Fresh returns the DSN of an empty database that is cleaned up with the test.
type Fresh func(tb testing.TB) (dsn string)

// Run runs the whole suite. Tests of migrations and query plans get their databases
// from fresh, and the others from migrated, whose databases already have the schema.
func Run(t *testing.T, fresh, migrated Fresh) {
	for _, c := range []struct {
		name string
		test func(*testing.T, Fresh)
	}{
		{"MoveFollowsTheMachine", moveFollowsTheMachine},
		{"MoveRejectsStaleVersion", moveRejectsStaleVersion},
		{"OneOfManyMovesWins", oneOfManyMovesWins},
		{"NamesAreBytes", namesAreBytes},
		{"IDsAreExact", idsAreExact},
		{"RowsRoundTrip", rowsRoundTrip},
		{"TouchUpdatesStartingSandbox", touchUpdatesStartingSandbox},
		{"ProgressOnlyGrows", progressOnlyGrows},
		{"DuplicatesAreRejected", duplicatesAreRejected},
		{"SpecsAreHeldByActiveJobs", specsAreHeldByActiveJobs},
		{"ListsAreInOrder", listsAreInOrder},
		{"CopiesCountSharedBytesOnce", copiesCountSharedBytesOnce},
		{"SandboxNamesHaveOneHolder", sandboxNamesHaveOneHolder},
		{"TheLaterSandboxKeepsAName", theLaterSandboxKeepsAName},
		{"SandboxPagesSeek", sandboxPagesSeek},
		{"PhasesInSQL", phasesInSQL},
		{"IdlePauses", idlePauses},
		{"IdleAmongPaused", idleAmongPaused},
		{"TenantPagesSeek", tenantPagesSeek},
		{"UsageAndQuotaFollowState", usageAndQuotaFollowState},
		{"UsageSumsMatchIntervals", usageSumsMatchIntervals},
		{"DeadlinesAreFixed", deadlinesAreFixed},
		{"DeadlinesMatchOptions", deadlinesMatchOptions},
		{"ReferencesAreCounted", referencesAreCounted},
		{"RemovedRowsAreGone", removedRowsAreGone},
		{"PinsHoldATemplate", pinsHoldATemplate},
		{"HostsRegisterAndReport", hostsRegisterAndReport},
		{"NewestReportWins", newestReportWins},
		{"HostSettingsPersist", hostSettingsPersist},
		{"SandboxesOfAHostAreCounted", sandboxesOfAHostAreCounted},
		{"TransactionsAreAtomic", transactionsAreAtomic},
		{"ViewsDoNotWait", viewsDoNotWait},
		{"ClockIsReadOnce", clockIsReadOnce},
		{"EpochsOnlyGrow", epochsOnlyGrow},
		{"RenewTwiceInOneTick", renewTwiceInOneTick},
		{"StaleFencesAreRejected", staleFencesAreRejected},
		{"HandoverWaitsForGuardedWrite", handoverWaitsForGuardedWrite},
		{"ReadsAfterGuardAreCurrent", readsAfterGuardAreCurrent},
		{"OneAcquirerWins", oneAcquirerWins},
		{"OnceReplaysResponse", onceReplaysResponse},
		{"DuplicatesShareOneResponse", duplicatesShareOneResponse},
		{"ConcurrentRetriesRunOnce", concurrentRetriesRunOnce},
		{"DeleteResponseKeepsNewerResponse", deleteResponseKeepsNewerResponse},
		{"SubmissionsArePruned", submissionsArePruned},
		{"OutboxFollowsTheCommit", outboxFollowsTheCommit},
		{"OutboxRedeliversAfterCrash", outboxRedeliversAfterCrash},
		{"OutboxRetriesWithBackoff", outboxRetriesWithBackoff},
		{"OutboxKeepsOrderPerKey", outboxKeepsOrderPerKey},
		{"OutboxKeepsDeadLetters", outboxKeepsDeadLetters},
		{"OutboxAcceptsLongKeys", outboxAcceptsLongKeys},
		{"EveryTransitionWritesAnEvent", everyTransitionWritesAnEvent},
		{"CursorsHaveNoGap", cursorsHaveNoGap},
		{"StaleCursorsAreRejected", staleCursorsAreRejected},
		{"ClaimsEndOnTime", claimsEndOnTime},
		{"OldRowsArePruned", oldRowsArePruned},
		{"HostsArePurged", hostsArePurged},
		{"DecisionsArePrunedWithSandbox", decisionsArePrunedWithSandbox},
		{"CreatesAreListedInOrder", createsAreListedInOrder},
		{"ExpiriesAreFound", expiriesAreFound},
		{"ConcurrentDeliveryKeepsOrder", concurrentDeliveryKeepsOrder},
		{"LocksAreExclusive", locksAreExclusive},
		{"LocksEndWithTheirCall", locksEndWithTheirCall},
		{"LockNamesDoNotCollide", lockNamesDoNotCollide},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(t, migrated) })
	}
	t.Run("QueueReadsOnlyOnePage", func(t *testing.T) { queueReadsOnlyOnePage(t, fresh) })
	t.Run("MigrationsAreSerialized", func(t *testing.T) { migrationsAreSerialized(t, fresh) })
	t.Run("MigrationsCanRunTwice", func(t *testing.T) { migrationsCanRunTwice(t, fresh) })
	t.Run("OldRowsKeepTheirMeaning", func(t *testing.T) { oldRowsKeepTheirMeaning(t, fresh) })
	t.Run("LaterSchemaOpensUntilFinalized", func(t *testing.T) { laterSchemaOpensUntilFinalized(t, fresh) })
	t.Run("UnknownSchemaIsRejected", func(t *testing.T) { unknownSchemaIsRejected(t, fresh) })
}

// timeout limits every wait. It allows for a loaded machine.
const timeout = 60 * time.Second

func testContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	t.Cleanup(cancel)
	return ctx
}

func open(t *testing.T, dsn string) *store.Store {
	t.Helper()
	s, err := store.Open(testContext(t), store.Options{DSN: dsn, AutoMigrate: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// update runs fn in a transaction and fails t on error.
func update(t *testing.T, s *store.Store, fn func(ctx context.Context, tx *store.Tx) error) {
	t.Helper()
	if err := tryUpdate(t, s, fn); err != nil {
		t.Fatal(err)
	}
}

func tryUpdate(t *testing.T, s *store.Store, fn func(ctx context.Context, tx *store.Tx) error) error {
	t.Helper()
	ctx := testContext(t)
	return s.Update(ctx, func(tx *store.Tx) error { return fn(ctx, tx) })
}

func view(t *testing.T, s *store.Store, fn func(ctx context.Context, tx *store.Tx) error) {
	t.Helper()
	ctx := testContext(t)
	if err := s.View(ctx, func(tx *store.Tx) error { return fn(ctx, tx) }); err != nil {
		t.Fatal(err)
	}
}

// count runs a query that returns a single number.
func count(t *testing.T, s *store.Store, query string, args ...any) (n int64) {
	t.Helper()
	view(t, s, func(ctx context.Context, tx *store.Tx) error {
		_, err := tx.Row(ctx, query, args, &n)
		return err
	})
	return n
}

// stillWaiting fails t if ch becomes ready within a short time. A slow machine can cause a false pass, but
// never a false failure.
func stillWaiting[T any](t *testing.T, what string, ch <-chan T) {
	t.Helper()
	select {
	case <-ch:
		t.Fatalf("did not wait: %s", what)
	case <-time.After(150 * time.Millisecond):
	}
}

// concurrently runs n calls of fn in parallel and returns their errors.
func concurrently(n int, fn func(i int) error) []error {
	errs := make([]error, n)
	begin := make(chan struct{})
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			<-begin
			errs[i] = fn(i)
		})
	}
	close(begin)
	all.Wait()
	return errs
}
