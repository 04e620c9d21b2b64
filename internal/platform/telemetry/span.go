package telemetry

import (
	"context"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/paddock-dev/paddock/internal/fault"
)

// The keys of span attributes.
const (
	SandboxID  = attribute.Key("paddock.sandbox.id")
	TemplateID = attribute.Key("paddock.template.id")
	HostID     = attribute.Key("paddock.host.id")
)

// Step starts a span for a step of the request that ctx traces, and does nothing outside a trace. end
// records only the fault code, because a message may quote a user's input.
func Step(ctx context.Context, name string, attrs ...attribute.KeyValue) (_ context.Context, end func(error)) {
	if !trace.SpanContextFromContext(ctx).IsSampled() {
		return ctx, func(error) {}
	}
	ctx, span := otel.Tracer("paddock").Start(ctx, name, trace.WithAttributes(attrs...))
	return ctx, func(err error) {
		if err != nil {
			span.SetStatus(codes.Error, fault.Of(err).Name)
		}
		span.End()
	}
}

// Annotate adds attributes to the current span of ctx.
func Annotate(ctx context.Context, attrs ...attribute.KeyValue) {
	trace.SpanFromContext(ctx).SetAttributes(attrs...)
}
