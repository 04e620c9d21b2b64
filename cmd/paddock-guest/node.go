package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/workspaces/node"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// nodeMode is the argument with which the guest starts itself as the Node of a Workspace.
const nodeMode = "node"

func runNode(ctx context.Context, log *slog.Logger) error {
	inherited := os.NewFile(3, "listener")
	listener, err := net.FileListener(inherited)
	if err != nil {
		return fmt.Errorf("only the guest starts the Node, with a listener as descriptor 3: %w", err)
	}
	if err := inherited.Close(); err != nil { // the agent must not inherit it
		return err
	}
	unix.Umask(0o022)
	return node.Run(ctx, node.Config{
		Log: log, StateDir: nodelink.StateDir, WorkspaceDir: nodelink.WorkspaceDir,
		UID: nodelink.AgentUID, GID: nodelink.AgentGID, Environ: os.Environ(),
	}, listener)
}

// preloadMode is the argument with which a host has the guest unpack a file, before it takes a checkpoint.
const preloadMode = "preload"

func runPreload(path string) error {
	input, err := os.Open(path)
	if err != nil {
		return err
	}
	defer input.Close()
	if err := os.Remove(path); err != nil {
		return err
	}
	unix.Umask(0o022)
	return node.Preload(nodelink.StateDir, input)
}
