package mockmodel

import (
	"fmt"
	"maps"
)

// protocols gives each route's answer, both whole and as a stream of events.
var protocols = map[string]func(model string, id int, s step) (whole object, events []object){
	"/v1/chat/completions": chat,
	"/v1/responses":        responses,
	"/v1/messages":         messages,
}

func with(base, more object) object {
	merged := maps.Clone(base)
	maps.Copy(merged, more)
	return merged
}

func chat(model string, id int, s step) (object, []object) {
	answer, finish := object{"role": "assistant", "content": s.say}, "stop"
	if s.tool != "" {
		call := object{"index": 0, "id": fmt.Sprint("call_", id), "type": "function", "function": object{"name": s.tool, "arguments": toJSON(s.input)}}
		answer, finish = object{"role": "assistant", "tool_calls": []object{call}}, "tool_calls"
	}
	usage := object{"prompt_tokens": InputTokens, "completion_tokens": OutputTokens, "total_tokens": InputTokens + OutputTokens}
	head := object{"id": fmt.Sprint("chat_", id), "object": "chat.completion.chunk", "created": 1, "model": model}
	whole := with(head, object{"object": "chat.completion", "choices": []object{{"index": 0, "message": answer, "finish_reason": finish}}, "usage": usage})
	return whole, []object{
		with(head, object{"choices": []object{{"index": 0, "delta": answer}}}),
		with(head, object{"choices": []object{{"index": 0, "delta": object{}, "finish_reason": finish}}, "usage": usage}),
		nil,
	}
}

func responses(model string, id int, s step) (object, []object) {
	item := object{"type": "message", "id": fmt.Sprint("msg_", id), "role": "assistant", "content": []object{{"type": "output_text", "text": s.say}}}
	if s.tool != "" {
		item = object{"type": "function_call", "id": fmt.Sprint("fc_", id), "call_id": fmt.Sprint("call_", id), "name": s.tool, "arguments": toJSON(s.input)}
	}
	head := object{"id": fmt.Sprint("resp_", id), "model": model}
	usage := object{"input_tokens": InputTokens, "output_tokens": OutputTokens, "total_tokens": InputTokens + OutputTokens}
	whole := with(head, object{"output": []object{item}, "usage": usage})
	return whole, []object{
		{"type": "response.created", "response": head},
		{"type": "response.output_item.done", "output_index": 0, "item": item},
		{"type": "response.completed", "response": whole},
	}
}

func messages(model string, id int, s step) (object, []object) {
	start, stop := object{"type": "text", "text": ""}, "end_turn"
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
