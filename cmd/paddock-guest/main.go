// Command paddock-guest is the agent inside every sandbox: its first process,
// and the server of its API.
//
// Every cold create waits for its start, and system calls are expensive under gVisor: the Go runtime's that serve
// nothing here are turned off.
//
//go:debug decoratemappings=0
//go:debug updatemaxprocs=0
//go:debug multipathtcp=0
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/guest"
	"github.com/paddock-dev/paddock/internal/sandboxes/recording"
	"github.com/paddock-dev/paddock/internal/workspaces/node/lfsfilter"
	"github.com/paddock-dev/paddock/internal/workspaces/node/sudo"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// boundingEnv has the capabilities that programs may have: see guest.Confine.
const boundingEnv = "PADDOCK_BOUNDING"

// announceEnv makes the guest log when it listens, for a benchmark that starts it without a cubelet.
const announceEnv = "PADDOCK_ANNOUNCE"

// version is set by the build.
var version = "dev"

func main() {
	sudo.Main()
	if len(os.Args) > 1 && os.Args[1] == lfsfilter.Mode {
		os.Exit(lfsfilter.Main(context.Background(), os.Args[2:]))
	}
	if len(os.Args) > 1 && os.Args[1] == guest.SSHFlag {
		os.Exit(serveSSH(os.Args[2:]))
	}
	if len(os.Args) > 2 && os.Args[1] == recording.MergeFlag {
		if err := recording.Merge(recording.MergeFrom, recording.MergeInto, os.Args[2], slices.Contains(os.Args[3:], recording.ReplaceFlag)); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	ctx, stop := untilStopped()
	defer stop()
	log := slog.New(slog.NewJSONHandler(os.Stderr, nil))
	if err := run(ctx, os.Args[1:], log); err != nil && !errors.Is(err, flag.ErrHelp) {
		log.Error("paddock-guest failed", slog.String("error", err.Error()))
		stop()
		os.Exit(1)
	}
}

// run serves until ctx ends. What follows -- in args is started beside the API.
func run(ctx context.Context, args []string, log *slog.Logger) error {
	if len(args) == 1 && args[0] == nodeMode {
		return runNode(ctx, log)
	}
	if len(args) == 2 && args[0] == preloadMode {
		return runPreload(args[1])
	}
	flags := flag.NewFlagSet("paddock-guest", flag.ContinueOnError)
	port := flags.Int("port", guest.Port, "port to serve the API on")
	user := flags.String("user", "", "default user of processes: a name or uid, optionally with :group (default root)")
	workdir := flags.String("workdir", "", "default working directory of processes (default the user's home)")
	ownClock := flags.Bool("own-clock", false, "the sandbox has its own system clock: set it to the time sent with /init")
	envd := flags.Bool("version", false, "print the envd version that this guest implements, and exit")
	build := flags.Bool("paddock-version", false, "print the version of Paddock, and exit")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *build {
		_, err := fmt.Println(version)
		return err
	}
	if *envd {
		_, err := fmt.Println(guest.Version)
		return err
	}
	// What this process holds in memory is for no process of the sandbox, not
	// even for those of its user.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return fmt.Errorf("make the guest's memory non-dumpable: %w", err)
	}
	bounding := os.Getenv(boundingEnv)
	if err := os.Unsetenv(boundingEnv); err != nil { // no program needs to see it
		return err
	}
	if err := guest.Confine(bounding); err != nil {
		return fmt.Errorf("set the capability bounding set: %w", err)
	}
	deps := guest.Deps{Log: log, DefaultUser: *user, DefaultWorkdir: *workdir, Environ: guest.Environ(), Init: os.Getpid() == 1, Output: os.Stdout}
	deps.Node = guest.Node{Command: []string{"/proc/self/exe", nodeMode}, Path: nodelink.PathUpgrade, Protocol: nodelink.Upgrade, StateDir: nodelink.StateDir}
	if *ownClock {
		deps.SetClock = setClock
	}
	g, err := guest.New(deps)
	if err != nil {
		return err
	}
	listener, err := guest.Listen(ctx, *port)
	if err != nil {
		return err
	}
	server := &http.Server{
		Handler: g.Handler(), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 10 * time.Minute,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn), Protocols: new(http.Protocols),
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	running, stop := context.WithCancel(ctx)
	defer stop()
	served := make(chan error, 1)
	go func() {
		served <- server.Serve(listener)
		stop() // a guest that cannot serve is of no use
	}()
	if command := flags.Args(); len(command) > 0 {
		g.StartCommand(command)
	}
	if os.Getenv(announceEnv) != "" {
		log.Info("paddock-guest serves", slog.Int("port", *port))
	}
	err = g.Run(running) // streams end with their processes
	closed := server.Close()
	if failed := <-served; !errors.Is(failed, http.ErrServerClosed) {
		err = errors.Join(err, failed)
	}
	return errors.Join(err, closed)
}

func setClock(now time.Time) error {
	at := unix.NsecToTimespec(now.UnixNano())
	return unix.ClockSettime(unix.CLOCK_REALTIME, &at)
}
