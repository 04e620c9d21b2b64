// Package mockmodel is a scripted model server that real coding agents accept. It speaks OpenAI
// Chat Completions, OpenAI Responses, Anthropic Messages and Gemini's own API, streamed or not.
//
// The last user message that contains steps is the script. Each tool result advances it:
//
//	@@write PATH@@    call the agent's file tool to write [Written]
//	@@run COMMAND@@   call the agent's shell tool
//	@@say TEXT@@      answer with TEXT
//	@@tool NAME JSON@@ call a tool with these arguments
//	@@cut TEXT@@      answer with TEXT, and stop at the output limit
//	@@refuse TEXT@@   answer with TEXT, and stop for the content filter
//	@@hang@@          never answer
//	@@fail STATUS@@   answer with that HTTP status
//
// After the last step, or without a script, the answer is "Done after N prompts."
package mockmodel

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
)

// The usage that every answer reports.
const (
	InputTokens  = 10
	OutputTokens = 5
	// ThinkingTokens are added by Gemini's API, and by the gemini mode to the total of Chat Completions.
	ThinkingTokens = 100
)

// Written is the content of a file that @@write@@ makes.
const Written = "hello from the mock\n"

// Request is a request that the server has received.
type Request struct {
	Method, Path string
	Header       http.Header
	Key          string // from the provider's key header
	Body         []byte
	Model        string
	Stream       bool
	Objection    string // why a strict mode refused it
}

// Server is the model's HTTP handler.
type Server struct {
	// Script, if set before the first request, is followed when no user message has steps.
	Script string
	// Next, if set, replaces the script for requests that offer tools. It gets the text of each tool
	// result so far, and returns one step.
	Next func(results []string) string
	// Provider, if it is one of [Providers], makes the server strict: it has only that provider's
	// paths and key header, and refuses the requests that the provider is known to refuse.
	Provider string
	// ContextSize replaces a strict mode's context window, in tokens of four bytes.
	ContextSize int

	key      string
	mu       sync.Mutex
	requests []Request
}

// New returns a server that requires key, unless it is empty.
func New(key string) *Server { return &Server{key: key} }

// Requests returns all requests so far, including rejected and unanswered ones.
func (s *Server) Requests() []Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.requests)
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	raw, err := io.ReadAll(r.Body)
	var body requestBody
	if err == nil {
		err = json.Unmarshal(raw, &body)
	}
	endpoint, key := s.route(r)
	if isGemini(endpoint) {
		body.fromGemini(r, endpoint)
	}
	objection := s.objection(r, endpoint, body.Model, raw)
	s.mu.Lock()
	s.requests = append(s.requests, Request{Method: r.Method, Path: r.URL.Path, Header: r.Header.Clone(), Key: key, Body: raw, Model: body.Model, Stream: body.Stream, Objection: objection})
	id := len(s.requests)
	s.mu.Unlock()

	protocol := protocols[endpoint]
	switch {
	case endpoint == "" || r.Method != http.MethodPost:
		s.refuse(w, endpoint, http.StatusNotFound, "no such route")
	case s.key != "" && key != s.key:
		s.refuse(w, endpoint, http.StatusUnauthorized, "wrong key")
	case err != nil:
		s.refuse(w, endpoint, http.StatusBadRequest, err.Error())
	case objection != "":
		s.refuse(w, endpoint, http.StatusBadRequest, objection)
	case endpoint == atCount:
		reply(w, http.StatusOK, object{"input_tokens": InputTokens})
	case endpoint == atCountGemini:
		reply(w, http.StatusOK, object{"totalTokens": InputTokens})
	default:
		next := s.decide(body)
		switch next.provider = s.Provider; {
		case next.hang:
			<-r.Context().Done()
		case next.fail != 0:
			s.refuse(w, endpoint, next.fail, "scripted failure")
		case body.Stream:
			_, events := protocol(body.Model, id, next)
			stream(w, events)
		default:
			whole, _ := protocol(body.Model, id, next)
			reply(w, http.StatusOK, whole)
		}
	}
}

func reply(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, toJSON(body))
}

func (s *Server) refuse(w http.ResponseWriter, endpoint string, status int, message string) {
	if isGemini(endpoint) {
		status, body := generateError(status, message)
		reply(w, status, body)
		return
	}
	reply(w, status, providers[s.Provider].errorBody(status, message))
}

// stream sends server-sent events. A nil event is the end marker of Chat Completions.
func stream(w http.ResponseWriter, events []object) {
	w.Header().Set("Content-Type", "text/event-stream")
	for _, event := range events {
		data := "[DONE]"
		if event != nil {
			data = toJSON(event)
		}
		if name, ok := event["type"]; ok {
			_, _ = fmt.Fprintf(w, "event: %s\n", name)
		}
		_, _ = fmt.Fprintf(w, "data: %s\n\n", data)
		_ = http.NewResponseController(w).Flush()
	}
}

func toJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(text)
}
