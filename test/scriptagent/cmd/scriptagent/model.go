package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
)

// askModel sends text to the session's model in its protocol, and says the answer. Like a real
// agent, it asks again if the connection breaks during the answer.
func askModel(ctx context.Context, text string) error {
	for attempt := 1; ; attempt++ {
		if err := askModelOnce(ctx, text); attempt == 3 || !errors.Is(err, io.ErrUnexpectedEOF) {
			return err
		}
	}
}

func askModelOnce(ctx context.Context, text string) error {
	path, header, key := "/v1/chat/completions", "Authorization", "Bearer "+os.Getenv("PADDOCK_MODEL_KEY")
	if os.Getenv("PADDOCK_MODEL_PROTOCOL") == "anthropic" {
		path, header, key = "/v1/messages", "X-Api-Key", os.Getenv("PADDOCK_MODEL_KEY")
	}
	body, err := json.Marshal(object{"model": os.Getenv("PADDOCK_MODEL_ID"), "max_tokens": 100, "messages": []object{{"role": "user", "content": text}}})
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, os.Getenv("PADDOCK_MODEL_URL")+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set(header, key)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(response.Body); err != nil {
		return err
	}
	var answer struct {
		Choices []struct{ Message struct{ Content string } }
		Content []struct{ Text string }
	}
	if response.StatusCode != http.StatusOK || json.Unmarshal(body, &answer) != nil {
		return fmt.Errorf("the model answered %d: %s", response.StatusCode, body)
	}
	for _, choice := range answer.Choices {
		say(choice.Message.Content)
	}
	for _, block := range answer.Content {
		say(block.Text)
	}
	return nil
}
