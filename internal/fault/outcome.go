package fault

// Turns that ended without finishing their task.
var (
	AgentRefused       = code("agent_refused", ClassConflict, 0, "the agent declined the task", "read its answer with `paddock run logs`, and reword the task")
	AgentStoppedEarly  = code("agent_stopped_early", ClassConflict, 0, "the agent stopped before it finished its turn, usually at a limit on tokens or requests", "continue with `paddock run --resume`")
	AgentIgnoredPrompt = code("agent_ignored_prompt", ClassInvalid, 0, "the agent ended its turn without calling its model", "the agent may have taken the prompt for one of its own commands: begin the prompt with a word")
	AgentSilent        = code("agent_silent", ClassUnavailable, 0, "the agent reported nothing and did not call its model for too long, so it was killed", "look for a command that hangs in `paddock run logs`, then continue with `paddock run --resume`; a slow command needs a longer --silence-timeout")

	ModelRefused          = code("model_refused", ClassConflict, 0, "the model or its content filter declined to answer", "reword the task, or choose another model")
	ModelAnswerCut        = code("model_answer_cut", ClassConflict, 0, "the model's last answer was cut short", "raise the model's --output-limit or its server's context size, then continue with `paddock run --resume`")
	ModelContextExceeded  = code("model_context_exceeded", ClassInvalid, 0, "the agent's prompt does not fit in the model's context", "give the model's server a larger context, and add the model again with that --context-size; or choose another model")
	ModelRequestForbidden = code("model_request_forbidden", ClassForbidden, 0, "a run without internet access asked its model's provider to run a tool or fetch a URL", "turn that feature off in the agent, run with --allow-internet-access, or add the model with --allow-provider-tools")
)
