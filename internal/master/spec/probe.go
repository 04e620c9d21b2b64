package spec

import (
	"context"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// CheckProbe validates a probe and normalizes it, so that equivalent probes compare equal.
func CheckProbe(o *client.ContainerOverride) error {
	if o == nil || o.Probe == nil {
		return nil
	}
	if h := o.Probe.Handler; h.TCPSocket != nil && h.TCPSocket.Port == 0 || h.Exec != nil && len(h.Exec.Command) == 0 {
		return fault.New(fault.InvalidInput, "container_overrides.probe: tcp_socket needs a port, and exec needs a command")
	}
	p := Probe(o.Probe)
	if err := p.Check(); err != nil {
		return fault.Wrap(fault.InvalidInput, err, "container_overrides.probe")
	}
	q := o.Probe
	q.InitialDelayMS = p.InitialDelay.Milliseconds()
	q.TimeoutMS = p.Timeout.Milliseconds()
	q.PeriodMS = p.Period.Milliseconds()
	q.ProbeTimeoutMS = p.AttemptTimeout.Milliseconds()
	q.InitialDelaySeconds = 0
	q.TimeoutSeconds = 0
	q.SuccessThreshold = p.Successes
	q.FailureThreshold = p.Failures
	if p.HTTP != nil {
		q.Handler.HTTPGet.Path = p.HTTP.Path
	}
	return nil
}

// Probe converts a request's probe, which may be nil.
func Probe(q *client.Probe) *sandbox.Probe {
	if q == nil {
		return nil
	}
	ms := sandbox.Milliseconds
	p := &sandbox.Probe{
		InitialDelay: ms(q.InitialDelayMS) + 1000*ms(q.InitialDelaySeconds),
		Timeout:      ms(q.TimeoutMS) + 1000*ms(q.TimeoutSeconds), Period: ms(q.PeriodMS), AttemptTimeout: ms(q.ProbeTimeoutMS),
		Successes: q.SuccessThreshold, Failures: q.FailureThreshold,
	}
	if h := q.Handler.HTTPGet; h != nil {
		p.HTTP = &sandbox.HTTPProbe{Port: h.Port, Path: h.Path, Host: h.Host}
		for _, e := range h.Headers {
			p.HTTP.Headers = append(p.HTTP.Headers, sandbox.Header(e))
		}
	}
	if t := q.Handler.TCPSocket; t != nil {
		p.TCPPort = t.Port
	}
	if e := q.Handler.Exec; e != nil {
		p.Exec = e.Command
	}
	p.Defaults()
	return p
}

// probeProto converts a validated probe for a host.
func probeProto(p *sandbox.Probe) *hostpb.Probe {
	if p == nil {
		return nil
	}
	m := &hostpb.Probe{
		InitialDelayMs: p.InitialDelay.Milliseconds(), TimeoutMs: p.Timeout.Milliseconds(),
		PeriodMs: p.Period.Milliseconds(), TryTimeoutMs: p.AttemptTimeout.Milliseconds(),
		SuccessThreshold: int32(p.Successes), FailureThreshold: int32(p.Failures), // Check has limited these.
	}
	switch {
	case p.HTTP != nil:
		h := &hostpb.HttpGetProbe{Port: int32(p.HTTP.Port), Path: p.HTTP.Path, Host: p.HTTP.Host}
		for _, e := range p.HTTP.Headers {
			h.Headers = append(h.Headers, &hostpb.HttpHeader{Name: e.Name, Value: e.Value})
		}
		m.Handler = &hostpb.Probe_HttpGet{HttpGet: h}
	case p.TCPPort != 0:
		m.Handler = &hostpb.Probe_TcpSocket{TcpSocket: &hostpb.TcpSocketProbe{Port: int32(p.TCPPort)}}
	default:
		m.Handler = &hostpb.Probe_Exec{Exec: &hostpb.ExecProbe{Command: p.Exec}}
	}
	return m
}

// Trial is a planned sandbox that validates a template on a host.
type Trial struct {
	ID    sandbox.ID
	Probe *sandbox.Probe // nil: the template needs no trial
	// Run creates the sandbox on a host, waits for its probe and removes it.
	Run func(context.Context, host.Record) error
}
