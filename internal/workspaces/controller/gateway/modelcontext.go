package gateway

import (
	"encoding/json/jsontext"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// maxFutileCompactions is how often in a row an agent may compact its conversation without making it fit.
const maxFutileCompactions = 3

// contextExceeded matches how servers refuse a prompt that is too long. They share no code for it.
var contextExceeded = lazyregexp.New(`(?i)exceed_context_size|context_length_exceeded|context_?window_?exceeded|` +
	`(prompt|input) (is )?too long|maximum (context|prompt|model) length|exceeds? the maximum number of tokens|` +
	`context (size|length|window) ((has been |was |is )?exceeded|(is|of) only)|reached context length|tokens\) exceeds the maximum allowed length|` +
	`(exceeds?|(longer|greater|larger) than) (the |this )?(model.s |available )?context (size|length|window|limit)`)

// overflow tracks the latest requests of an agent that did not fit its model's context.
type overflow struct {
	futile    int       // compactions in a row after which the request still did not fit
	at        time.Time // when the latest such request ended; zero if the latest request did fit
	bytes     int       // of the smallest
	messages  int       // of the latest
	compacted bool      // a request without tools, as for a summary, has been answered since
}

// watchContext ends the run if its agent keeps compacting a conversation that cannot fit, as when the
// agent's own instructions exceed the context. failure is nil if the model answered c.
func (g *Gateway) watchContext(c *modelCall, failure error) {
	refused, size := errors.Is(failure, fault.ModelContextExceeded), c.model.GetContextSize()
	if failure != nil && !refused {
		return
	}
	// The server may accept more than the agent was told, which then compacts after every answer.
	oversize, messages := !refused && size > 0 && c.meter.input > size, 0
	if oversize {
		messages = c.body.countMessages()
		failure = fault.New(fault.ModelContextExceeded, "%s: the agent's compacted prompt has %d tokens, but the model's --context-size is %d", c.what(), c.meter.input, size)
	}
	e := c.exec
	e.mu.Lock()
	o, bytes := &e.overflow, len(c.body.json)
	switch {
	case !c.body.tools:
		o.compacted = true
	case !refused && !oversize:
		*o = overflow{}
	case c.received.Before(o.at): // it ran beside the previous one
	case o.at.IsZero(), refused && bytes < o.bytes-o.bytes/10, oversize && (!o.compacted || messages != o.messages):
		*o = overflow{at: time.Now(), bytes: bytes, messages: messages}
	default:
		*o = overflow{futile: o.futile + 1, at: time.Now(), bytes: min(bytes, o.bytes), messages: messages}
	}
	stuck := c.body.tools && failure != nil && o.futile >= maxFutileCompactions
	e.mu.Unlock()
	if stuck {
		g.failRun(e, failure)
	}
}

// countMessages returns the length of the request's conversation.
func (m modelRequest) countMessages() (n int) {
	_ = eachField(m.json, func(name string, value jsontext.Value) error { // rewriteRequest has parsed it
		if name != "messages" && name != "input" && name != "contents" || value.Kind() != '[' {
			return nil
		}
		return each(func(dec *jsontext.Decoder) error {
			n++
			return dec.SkipValue()
		})(newDecoder(value))
	})
	return n
}
