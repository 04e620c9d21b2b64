// Package outbox delivers the messages that transactions enqueue to the handlers of
// their topics, at least once.
package outbox

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/store"
)

// The topics of messages. Their names are stored in the database.
const (
	TopicBuild          = "build"
	TopicSandboxDelete  = "sandbox_delete"
	TopicArtifactDelete = "artifact_delete"
	TopicRoute          = "route"
	TopicTransition     = "life"
	TopicNetwork        = "network"
	TopicResize         = "resize"
	TopicSnapshot       = "snapshot"
	TopicVolumeDelete   = "volume_delete"
	TopicWebhook        = "webhook"
)

const deliverBatch = 16

// Dispatcher runs the workers of all topics.
type Dispatcher struct {
	DB           *masterdb.DB
	Log          *slog.Logger
	PollInterval time.Duration // between polls of a topic

	topics []*topic
}

// New returns a Dispatcher with the default timings.
func New(db *masterdb.DB, log *slog.Logger) *Dispatcher {
	return &Dispatcher{DB: db, Log: log, PollInterval: 500 * time.Millisecond}
}

// Handle registers the handler of a topic. It must be called before Run.
func (d *Dispatcher) Handle(name string, workers int, handle func(context.Context, store.Message) error) {
	d.topics = append(d.topics, &topic{name, workers, handle, wake.New()})
}

// Run delivers messages until ctx ends. One worker of each topic polls for messages
// that were delayed or came from another master. The others wait to be woken, so an
// idle master queries once per topic and interval. An unresponsive host blocks
// only one worker.
func (d *Dispatcher) Run(ctx context.Context) {
	var workers sync.WaitGroup
	for _, t := range d.topics {
		for i := range t.workers {
			workers.Go(func() { d.deliverLoop(ctx, t, i == 0) })
		}
	}
	workers.Wait()
}

// TraceParent returns the trace context that a message stores. It omits baggage, which the caller
// controls and which has no size limit.
func TraceParent(ctx context.Context) string { return telemetry.Carrier(ctx)[traceParent] }

// Enqueue adds a message without a payload to tx, for delivery after a delay.
func Enqueue[K ~string](ctx context.Context, tx *store.Tx, topic string, key K, after time.Duration) error {
	return tx.Enqueue(ctx, store.Message{Topic: topic, Key: string(key), Trace: TraceParent(ctx)}, after)
}

// EnqueueOnce is Enqueue with no delay, unless a message for key is already queued.
func EnqueueOnce[K ~string](ctx context.Context, tx *store.Tx, topic string, key K) error {
	if queued, err := tx.HasPending(ctx, topic, string(key)); err != nil || queued {
		return err
	}
	return Enqueue(ctx, tx, topic, key, 0)
}

const traceParent = "traceparent"

// topic is a kind of message with its handler.
type topic struct {
	name    string
	workers int
	handle  func(context.Context, store.Message) error
	wake    wake.Signal
}

// Notify wakes the workers of topics, after a commit that enqueued messages for them.
func (d *Dispatcher) Notify(names ...string) {
	for _, t := range d.topics {
		if slices.Contains(names, t.name) {
			t.wake.Fire()
		}
	}
}

func (d *Dispatcher) deliverLoop(ctx context.Context, t *topic, polls bool) {
	var tick <-chan time.Time
	if polls {
		ticker := time.NewTicker(d.PollInterval)
		defer ticker.Stop()
		tick = ticker.C
	}
	handle := func(ctx context.Context, msg store.Message) error {
		t.wake.Fire() // let another worker check for more
		err := t.handle(telemetry.Join(ctx, map[string]string{traceParent: msg.Trace}), msg)
		if err != nil && ctx.Err() == nil {
			d.Log.InfoContext(ctx, "failed to deliver an outbox message; will retry", slog.String("topic", t.name), slog.String("key", msg.Key), slog.Int("attempt", msg.Attempts), slog.String("error", err.Error()))
		}
		return err
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.wake:
		case <-tick:
		}
		if _, err := d.DB.Deliver(ctx, t.name, deliverBatch, handle); err != nil && ctx.Err() == nil {
			d.Log.WarnContext(ctx, "failed to read the outbox", slog.String("topic", t.name), slog.String("error", err.Error()))
		}
	}
}
