// Package dockercmd implements `paddock docker`, which serves Docker's API to programs on this machine.
package dockercmd

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/frontends/dockerapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// statusFailed is the exit status after a failure or a miss of a container. Docker's CLI uses it for errors of its own.
const statusFailed = 125

type options struct {
	dockerapi.Config
	network   cli.NetworkFlags
	downloads cli.DownloadFlags
	socket    string
	pull      []string
	pullFrom  string
	logCalls  bool
}

// Command returns `paddock docker`.
func Command(a *cli.App) *cobra.Command {
	var o options
	c := &cobra.Command{
		Use: "docker [-- COMMAND...]", Short: "Run a program that calls Docker, with its containers in sandboxes", Args: cli.Args(0, -1),
		Long: `Serve a subset of Docker's API on a private socket, and run a command with DOCKER_HOST set to it.
Each container is a sandbox, and each image is a template. Without a command, serve until interrupted.

The exit status is the command's. It is 125 if Paddock failed a container, if a create or a build was
refused as unsupported, or if a container missed a download with --record or --replay.
Containers are stopped ten minutes after the last "paddock docker" has ended, and keep their files for a week.`,
		Example: `  paddock docker -- docker run --rm python:3.13 python -c 'print(6 * 7)'
  paddock docker --ignore-cap SYS_ADMIN --memory 4Gi -- python -m swebench.harness.run_evaluation ...
  paddock docker --pull-from images.txt -- true
  paddock docker --replay frozen -- python evaluate.py`,
		RunE: func(c *cobra.Command, command []string) error {
			if err := o.complete(a, c); err != nil {
				return err
			}
			return a.WithClient(func(api *client.Client) error { return o.run(c.Context(), a, api, command) })
		},
	}
	f := c.Flags()
	f.SetInterspersed(false)
	f.StringVar(&o.CPU, "cpu", "", "CPU of a container that asks for none, such as 500m (default: "+dockerapi.DefaultCPU+", or a template's own)")
	f.StringVar(&o.Memory, "memory", "", "memory of a container that asks for none, such as 4Gi (default: "+dockerapi.DefaultMemory+", or a template's own)")
	f.StringVar(&o.Disk, "disk", "", "writable disk space of each container, such as 20Gi (default: "+dockerapi.DefaultDisk+", or a template's own)")
	f.StringVar(&o.Driver, "driver", "", "runtime: runsc, oci or microvm (default: the template's, else the host's)")
	f.DurationVar(&o.Wait, "wait", time.Hour, "how long the create of a container waits for capacity or quota")
	f.StringSliceVar(&o.IgnoredCaps, "ignore-cap", nil, "start containers without this capability when they ask for it, such as SYS_ADMIN")
	f.StringSliceVar(&o.IgnoredOptions, "ignore-option", nil, "drop this option of Docker when it cannot be honored, instead of refusing the call, such as network or privileged")
	f.BoolVar(&o.logCalls, "log-calls", false, "print each call of Docker's API, with its outcome, on standard error")
	f.StringVar(&o.socket, "socket", "", "path of the socket (default: in a new temporary directory)")
	f.StringArrayVar(&o.pull, "pull", nil, "convert this image before serving; may be repeated")
	f.StringVar(&o.pullFrom, "pull-from", "", "convert the images in this file, one on each line, before serving")
	o.network.AddTo(c)
	o.network.AddInjectTo(c)
	o.downloads.AddTo(c)
	f.Lookup("record").Usage = "record the HTTP and HTTPS downloads of each image's containers in a `VOLUME`, which is created with 10Gi if it is missing"
	f.Lookup("replay").Usage = "answer the containers' HTTP and HTTPS requests from a recording, given as `VOLUME[@VERSION]`"
	f.Lookup("allow-internet-access").Usage += " (default: true, unless --allow-out is given)"
	_ = f.MarkHidden("no-public-traffic") // containers never get any; the flag exists
	return c
}

// complete checks the flags, so that a mistake in one stops the command before its first container.
func (o *options) complete(a *cli.App, c *cobra.Command) error {
	if o.Wait < 0 || o.Wait > client.MaxWait*time.Second {
		return fault.New(fault.InvalidInput, "--wait %s: must be 0 to 24h", o.Wait)
	}
	_, cpuErr := sandbox.MilliCPU(cmp.Or(o.CPU, dockerapi.DefaultCPU))
	_, memoryErr := sandbox.Bytes(cmp.Or(o.Memory, dockerapi.DefaultMemory), "Mi")
	_, diskErr := sandbox.Bytes(cmp.Or(o.Disk, dockerapi.DefaultDisk), "Gi")
	_, capErr := sandbox.Capabilities(nil, o.IgnoredCaps)
	if err := cmp.Or(cpuErr, memoryErr, diskErr, capErr, host.CheckDriver(o.Driver)); err != nil {
		return err
	}
	var err error
	if o.Recording, err = o.downloads.Mount(c); err != nil {
		return err
	}
	if o.Recording != nil && o.Recording.Downloads.Task != "" {
		return fault.New(fault.InvalidInput, "paddock docker names each task after its image, so give the recording without :TASK")
	}
	o.Network = *cmp.Or(o.network.Config(a, c), &client.NetworkConfig{})
	o.Network.AllowInternetAccess = cmp.Or(o.Network.AllowInternetAccess, new(len(o.Network.AllowOut) == 0))
	o.Version = a.Version
	o.Warn = func(message string) { a.Warnf("%s", message) }
	if o.logCalls {
		o.Log = func(line string) { cli.Printf(a.Stderr, "docker: %s\n", cli.OneLine(line)) }
	}
	listed, err := readImageList(o.pullFrom)
	o.pull = append(o.pull, listed...)
	return err
}

func (o *options) run(ctx context.Context, a *cli.App, api *client.Client, command []string) error {
	o.API = api
	if err := o.downloads.CreateVolume(ctx, api); err != nil {
		return err
	}
	server, err := dockerapi.New(ctx, o.Config)
	if err != nil {
		return err
	}
	if err := pullAll(ctx, a, server, o.pull); err != nil {
		return err
	}
	listener, remove, err := listen(ctx, o.socket)
	if err != nil {
		return err
	}
	defer remove()
	address := "unix://" + filepath.ToSlash(listener.Addr().String())
	if len(command) == 0 {
		cli.Printf(a.Stdout, "export DOCKER_HOST=%s\nexport %s\n", address, strings.Join(classicBuilder, " "))
		return reportFailures(a, server.Serve(ctx, listener), server.Failures)
	}
	// After Ctrl-C, the command still needs the server to remove its containers.
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	served := make(chan error, 1)
	go func() { served <- server.Serve(serving, listener) }()
	err = runCommand(a, command, address)
	server.Linger(serving)
	stop()
	return reportFailures(a, cmp.Or(<-served, err), server.Failures)
}

// listen creates a socket that only this user can connect to, because it acts with the user's login.
func listen(ctx context.Context, path string) (_ net.Listener, remove func(), _ error) {
	remove = func() {}
	if path == "" {
		dir, err := os.MkdirTemp("", "paddock-docker-")
		if err != nil {
			return nil, nil, fault.Wrap(fault.BadConfig, err, "create a directory for the socket")
		}
		path = filepath.Join(dir, "docker.sock")
		remove = func() { _ = os.RemoveAll(dir) }
	}
	path, err := filepath.Abs(path)
	var listener net.Listener
	if err == nil {
		removeStale(ctx, path)
		restore := createPrivately() // Another user could connect before a later change of its permissions.
		listener, err = new(net.ListenConfig).Listen(ctx, "unix", path)
		restore()
	}
	if err != nil {
		remove()
		return nil, nil, &fault.Error{
			Code: fault.InvalidInput, Message: "create the socket", Cause: err,
			Remedy: "pass --socket with a path of under 100 bytes at which no file exists",
		}
	}
	return listener, remove, nil
}

// removeStale removes the socket of a server that was killed.
func removeStale(ctx context.Context, path string) {
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() != fs.ModeSocket {
		return
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if err == nil {
		_ = conn.Close() // it only had to be accepted
	} else if errors.Is(err, syscall.ECONNREFUSED) {
		_ = os.Remove(path) // otherwise the listen reports it
	}
}

// reportFailures names the containers that Paddock has failed, and lists the misses and the refusals. If there are any, it replaces the command's result.
func reportFailures(a *cli.App, result error, list func() []dockerapi.Failure) error {
	failures := list()
	if len(failures) == 0 {
		return result
	}
	section := func(kind dockerapi.FailureKind, heading string) {
		for _, f := range failures {
			if f.Kind != kind {
				continue
			}
			if heading != "" {
				cli.Printf(a.Stderr, "error: %s:\n", heading)
				heading = ""
			}
			cli.Printf(a.Stderr, "  %s: %v\n", f.Subject, f.Err)
		}
	}
	section(dockerapi.Refused, "these calls were refused, so their jobs may have failed for that reason")
	section(dockerapi.Missed, "these downloads are not in the recording, so their containers may have failed for that reason")
	section(dockerapi.Failed, "Paddock failed these containers, so their results are not valid; run their jobs again")
	return cli.ExitStatus(statusFailed)
}
