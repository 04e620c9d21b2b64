package runcmd

import (
	"cmp"
	"io"
	"os"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/mcpconfig"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// readMCPConfig returns the servers of the files that --mcp-config names, or nil if there are no files.
func readMCPConfig(a *cli.App, files []string, network *client.NetworkConfig) (*workspaces.RunMCP, error) {
	if len(files) == 0 {
		return nil, nil
	}
	mcp := &workspaces.RunMCP{Servers: []workspaces.MCPServer{}}
	var all []workspace.MCPServer
	for _, name := range files {
		f, err := os.Open(name)
		if err != nil {
			return nil, fault.Wrap(fault.InvalidInput, err, "--mcp-config")
		}
		config, err := mcpconfig.Parse(name, f, cmp.Or(network, &client.NetworkConfig{}).Inject)
		if _ = f.Close(); err != nil { // it was only read
			return nil, err
		}
		a.Warn(config.Warnings)
		for _, s := range config.Servers {
			mcp.Servers, all = append(mcp.Servers, s), append(all, workspace.MCPServer(s))
		}
	}
	_, err := workspace.EncodeMCP(all) // the server's limits, before anything is uploaded
	return mcp, err
}

func printMCP(w io.Writer, r workspaces.Run) {
	for _, s := range cmp.Or(r.MCP, &workspaces.RunMCP{}).Servers {
		cli.Field(w, "MCP server", cli.OneLine(s.Name+": "+s.URL+strings.Join(append([]string{s.Command}, s.Args...), " ")))
	}
}
