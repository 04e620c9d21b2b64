package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
)

type namedValue struct{ Name, Value string }

// mcpServer is an element of mcpServers in session/new.
type mcpServer struct {
	Type, Name, Command, URL string
	Args                     []string
	Env, Headers             []namedValue
}

var mcpServers []mcpServer

// acceptMCP refuses what ACP's schema does, and the transport that the agent has not announced.
func acceptMCP(servers []mcpServer) error {
	if mcpServers = servers; servers == nil {
		return errors.New("mcpServers is required")
	}
	for _, s := range servers {
		stdio := s.Type == "" && filepath.IsAbs(s.Command) && s.Args != nil && s.Env != nil
		if s.Name == "" || !stdio && (s.Type != "http" || s.URL == "" || s.Headers == nil) {
			return errors.New("invalid MCP server " + s.Name)
		}
	}
	return nil
}

// showMCP says each server's name, and its URL and headers or the output of its command.
func showMCP(ctx context.Context) error {
	for _, s := range mcpServers {
		text := s.URL
		for _, h := range s.Headers {
			text += " " + h.Name + "=" + h.Value
		}
		if s.Command != "" {
			cmd := exec.CommandContext(ctx, s.Command, s.Args...)
			cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
			for _, v := range s.Env {
				cmd.Env = append(cmd.Env, v.Name+"="+v.Value)
			}
			out, err := cmd.Output()
			if err != nil {
				return err
			}
			text = string(out)
		}
		say("mcp " + s.Name + ": " + text)
	}
	return nil
}
