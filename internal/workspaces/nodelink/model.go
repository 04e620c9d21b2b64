package nodelink

// The limits assumed for a model whose own are unknown, in tokens.
const (
	AssumedContextSize = 200_000
	AssumedOutputLimit = 8000
)

// Model is what an agent may know about its model.
type Model struct {
	Protocol    string `json:"protocol"` // openai, anthropic or gemini
	ID          string `json:"id"`
	API         string `json:"api,omitempty"` // chat, responses, messages or gemini
	Provider    string `json:"provider,omitempty"`
	ContextSize int64  `json:"contextSize,omitempty"`
	OutputLimit int64  `json:"outputLimit,omitempty"`
	ImageInput  bool   `json:"imageInput,omitempty"`
	AlsoGemini  bool   `json:"alsoGemini,omitempty"` // the gateway also serves Gemini's own API for it
}
