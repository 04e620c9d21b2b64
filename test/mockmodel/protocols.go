package mockmodel

import (
	"fmt"
	"maps"
	"strings"
)

// protocols gives each route's answer, both whole and as a stream of events.
var protocols = map[string]func(model string, id int, s step) (whole object, events []object){
	atChat:      chat,
	atResponses: responses,
	atMessages:  messages,
	atGenerate:  generate,
	atStream:    generate,
}

func with(base, more object) object {
	merged := maps.Clone(base)
	maps.Copy(merged, more)
	return merged
}

// reason returns a protocol's word for how the step's answer ends.
func (s step) reason(whole, cut, refused string) string {
	return map[string]string{"": whole, "cut": cut, "refuse": refused}[s.stop]
}

func chat(model string, id int, s step) (object, []object) {
	answer, finish := object{"role": "assistant", "content": s.say}, s.reason("stop", "length", "content_filter")
	if s.tool != "" {
		call := object{"index": 0, "id": fmt.Sprint("call_", id), "type": "function", "function": object{"name": s.tool, "arguments": toJSON(s.input)}}
		answer, finish = object{"role": "assistant", "tool_calls": []object{call}}, "tool_calls"
		switch s.provider {
		case "gemini":
			call["extra_content"] = object{"google": object{"thought_signature": signature}}
		case "openrouter":
			answer["reasoning_details"] = []object{{"type": "reasoning.encrypted", "data": signature, "id": call["id"], "format": "google-gemini-v1", "index": 0}}
		}
	}
	usage := object{"prompt_tokens": InputTokens, "completion_tokens": OutputTokens, "total_tokens": InputTokens + OutputTokens}
	if s.provider == "gemini" {
		usage["total_tokens"] = InputTokens + OutputTokens + ThinkingTokens
	}
	head := object{"id": fmt.Sprint("chat_", id), "object": "chat.completion.chunk", "created": 1, "model": model}
	whole := with(head, object{"object": "chat.completion", "choices": []object{{"index": 0, "message": answer, "finish_reason": finish}}, "usage": usage})
	return whole, []object{
		with(head, object{"choices": []object{{"index": 0, "delta": answer}}}),
		with(head, object{"choices": []object{{"index": 0, "delta": object{}, "finish_reason": finish}}, "usage": usage}),
		nil,
	}
}

func responses(model string, id int, s step) (object, []object) {
	head := object{"id": fmt.Sprint("resp_", id), "object": "response", "created_at": 1, "model": model, "status": "in_progress"}
	events := []object{{"type": "response.created", "response": head}}
	var output []object
	add := func(start, end object, deltas ...object) {
		place, item := object{"output_index": len(output)}, with(start, end)
		events = append(events, with(place, object{"type": "response.output_item.added", "item": start}))
		for _, delta := range deltas {
			events = append(events, with(with(place, delta), object{"item_id": item["id"]}))
		}
		events, output = append(events, with(place, object{"type": "response.output_item.done", "item": item})), append(output, item)
	}
	if s.provider != "" && reasons.MatchString(model) {
		add(object{"type": "reasoning", "id": fmt.Sprint("rs_", id), "summary": []object{}}, object{"encrypted_content": signature})
	}
	call := object{"call_id": fmt.Sprint("call_", id), "name": s.tool}
	if namespace, name, ok := strings.Cut(s.tool, "."); ok {
		call["namespace"], call["name"] = namespace, name
	}
	if s.code != "" {
		add(with(call, object{"type": "custom_tool_call", "id": fmt.Sprint("ctc_", id), "input": ""}), object{"status": "completed", "input": s.code})
	} else if s.tool != "" {
		add(with(call, object{"type": "function_call", "id": fmt.Sprint("fc_", id), "arguments": ""}),
			object{"status": "completed", "arguments": toJSON(s.input)},
			object{"type": "response.function_call_arguments.delta", "delta": toJSON(s.input)})
	} else {
		add(object{"type": "message", "id": fmt.Sprint("msg_", id), "role": "assistant", "content": []object{}},
			object{"status": "completed", "content": []object{{"type": "output_text", "text": s.say, "annotations": []object{}}}},
			object{"type": "response.output_text.delta", "content_index": 0, "delta": s.say})
	}
	usage := object{"input_tokens": InputTokens, "output_tokens": OutputTokens, "total_tokens": InputTokens + OutputTokens}
	status := s.reason("completed", "incomplete", "incomplete")
	whole := with(head, object{"status": status, "output": output, "usage": usage})
	if s.stop != "" {
		whole["incomplete_details"] = object{"reason": s.reason("", "max_output_tokens", "content_filter")}
	}
	return whole, append(events, object{"type": "response." + status, "response": whole})
}

func messages(model string, id int, s step) (object, []object) {
	start, stop := object{"type": "text", "text": ""}, s.reason("end_turn", "max_tokens", "refusal")
	block, delta := with(start, object{"text": s.say}), object{"type": "text_delta", "text": s.say}
	if s.tool != "" {
		start, stop = object{"type": "tool_use", "id": fmt.Sprint("toolu_", id), "name": s.tool, "input": object{}}, "tool_use"
		block, delta = with(start, object{"input": s.input}), object{"type": "input_json_delta", "partial_json": toJSON(s.input)}
	}
	whole := object{
		"id": fmt.Sprint("msg_", id), "type": "message", "role": "assistant", "model": model,
		"content": []object{block}, "stop_reason": stop, "usage": object{"input_tokens": InputTokens, "output_tokens": OutputTokens},
	}
	// As in the real API, the first event has the input tokens, and the last has the total of output tokens.
	first := with(whole, object{"content": []object{}, "stop_reason": nil, "usage": object{"input_tokens": InputTokens, "output_tokens": 1}})
	return whole, []object{
		{"type": "message_start", "message": first},
		{"type": "content_block_start", "index": 0, "content_block": start},
		{"type": "content_block_delta", "index": 0, "delta": delta},
		{"type": "content_block_stop", "index": 0},
		{"type": "message_delta", "delta": object{"stop_reason": stop}, "usage": object{"output_tokens": OutputTokens}},
		{"type": "message_stop"},
	}
}
