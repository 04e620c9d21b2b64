package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandbox"
)

func (a *app) sandboxCommand() *cobra.Command {
	c := &cobra.Command{Use: "sandbox", Aliases: []string{"sbx"}, Short: "Make and use sandboxes"}
	var q cubeapi.SandboxQuery
	list := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List sandboxes", Args: args(0, 0), RunE: func(c *cobra.Command, _ []string) error {
		return a.with(func(api *cubeapi.Client) error {
			list, err := a.listSandboxes(c.Context(), api, q)
			if err != nil {
				return err
			}
			return a.show(list, func(w io.Writer) {
				fmt.Fprintln(w, "SANDBOX_ID\tSTATUS\tTEMPLATE_ID\tHOST\tIP\tCREATED_AT\tREASON")
				for _, s := range list {
					printf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", s.SandboxID, s.Status, s.TemplateID, s.HostID, s.SandboxIP, s.CreatedAt, oneLine(s.Reason))
				}
			})
		})
	}}
	list.Flags().BoolVar(&q.All, "all", false, "also those that ended within a day")
	list.Flags().StringSliceVar(&q.States, "state", nil, "in one of these states, such as RUNNING or PAUSED")
	list.Flags().StringVar(&q.HostID, "node", "", "on this host")
	list.Flags().StringVar(&q.TemplateID, "template", "", "of this template, by id")
	a.pairFlags(list.Flags(), &q.Labels, "label", "l", "with label")
	info := &cobra.Command{Use: "info SANDBOX", Short: "Show one sandbox", Args: args(1, 1), RunE: func(c *cobra.Command, given []string) error {
		return a.with(func(api *cubeapi.Client) error {
			s, err := api.Sandbox(c.Context(), given[0])
			if err != nil {
				return err
			}
			return a.show(s, func(w io.Writer) { printSandbox(w, *s) })
		})
	}}
	remove := &cobra.Command{Use: "delete SANDBOX...", Aliases: []string{"kill", "rm"}, Short: "End sandboxes", Args: args(1, -1), RunE: func(c *cobra.Command, given []string) error {
		return a.with(func(api *cubeapi.Client) error {
			return each(given, func(id string) error {
				err := api.DeleteSandbox(c.Context(), id)
				if err == nil {
					printf(a.stderr, "sandbox deleted: %s\n", id)
				}
				return err
			})
		})
	}}
	c.AddCommand(a.createCommand(), list, info, a.execCommand(), a.copyCommand(), a.portForwardCommand(), remove)
	c.AddCommand(a.lifeCommands()...)
	return c
}

// listSandboxes returns all pages. Hosts that did not answer are named: what is
// shown of theirs is what was last known.
func (a *app) listSandboxes(ctx context.Context, api *cubeapi.Client, q cubeapi.SandboxQuery) ([]cubeapi.Sandbox, error) {
	all := []cubeapi.Sandbox{}
	for {
		page, err := api.SandboxesBy(ctx, q)
		if err != nil {
			return nil, err
		}
		if all = append(all, page.Data...); page.Next == "" {
			if len(page.Partial) > 0 {
				printf(a.stderr, "hosts that do not answer: %s\n", strings.Join(page.Partial, ", "))
			}
			return all, nil
		}
		q.Cursor = page.Next
	}
}

// each does all, also after a failure, and joins what failed.
func each(list []string, do func(string) error) error {
	var errs []error
	for _, one := range list {
		errs = append(errs, do(one))
	}
	return errors.Join(errs...)
}

func (a *app) createCommand() *cobra.Command {
	var r cubeapi.SandboxCreateRequest
	var res cubeapi.Quantity
	var envs, labels map[string]string
	var network networkFlags
	var privileges privilegeFlags
	var several batchFlags
	var timeout timeoutFlag
	var secure bool
	c := &cobra.Command{Use: "create TEMPLATE|SNAPSHOT", Short: "Make a sandbox of a template, by id or alias, or of a snapshot", Args: args(1, 1), RunE: func(c *cobra.Command, given []string) error {
		r.TemplateID, r.Envs, r.Labels, r.Network = given[0], envs, labels, network.config(a, c)
		if strings.HasPrefix(given[0], sandbox.SnapshotPrefix) {
			r.TemplateID, r.SnapshotID = "", given[0]
		}
		if c.Flags().Changed("secure") {
			r.Secure = &secure
		}
		if timeout.d > 0 {
			n := a.seconds(timeout.d)
			r.Timeout = &n
		} else if timeout.given && timeout.d == 0 {
			a.warnf("--timeout 0 means that the sandbox never times out")
		}
		a.warnBareShm(res.Shm)
		if res != (cubeapi.Quantity{}) {
			r.Containers = []cubeapi.Container{{Resources: &res}}
		}
		if err := privileges.into(&r); err != nil {
			return err
		}
		if c.Flags().Changed("count") {
			return a.createSeveral(c, r, res, several)
		}
		return a.with(func(api *cubeapi.Client) error {
			answer, err := api.CreateSandbox(c.Context(), r)
			if err != nil {
				return err
			}
			if answer.Sandbox != nil {
				a.warnOverridden(res, answer.Sandbox)
			}
			return a.show(answer, func(w io.Writer) {
				printf(w, "%v\n", answer.SandboxID)
				printf(a.stderr, "created on %s in %s ms\n", answer.HostID, answer.ExtInfo["cube-e2e"])
				if answer.Sandbox != nil && res != (cubeapi.Quantity{}) {
					printf(a.stderr, "it has %s\n", sizesOf(answer.Sandbox))
				}
			})
		})
	}}
	f := c.Flags()
	a.pairFlags(f, &envs, "env", "e", "environment variable")
	a.pairFlags(f, &labels, "label", "l", "label")
	f.Int32SliceVar(&r.Ports, "port", nil, "port to expose, in addition to the template's; the proxy then also reaches a server on 127.0.0.1")
	f.StringVar(&res.Shm, "shm-size", "", "size of /dev/shm, such as 256Mi or 1g; files there count as memory (default: the template's, else 64Mi)")
	f.StringVar(&res.CPU, "cpu", "", "CPU, such as 500m, unless the template says")
	f.StringVar(&res.Mem, "memory", "", "memory, such as 1Gi or 512m, unless the template sets it; a bare number counts in Mi")
	f.StringSliceVar(&r.Scope, "node", nil, "host that may be chosen")
	f.IntVar(&several.count, "count", 1, "how many, in one step")
	f.BoolVar(&several.all, "all-or-nothing", false, "with --count: none, unless all of them come to be")
	f.Var(&timeout, "timeout", "how long it may be idle, such as 15m or 1d; never, 0 or unset: no timeout")
	f.StringVar(&r.OnTimeout, "on-timeout", "", "what becomes of it then: kill (the default) or pause")
	f.BoolVar(&r.AutoResume, "auto-resume", false, "traffic wakes it when it is paused")
	f.StringVar(&r.Driver, "driver", "", "the runtime: runsc, oci or microvm (default: the template's, else the host's)")
	f.BoolVar(&secure, "secure", true, "require the sandbox's token (shown by -o json) for its guest API; --secure=false lets anyone who knows the id use it")
	f.StringVar(&r.RequestID, "request-id", "", "with the same id again, the same sandboxes are answered")
	network.add(c)
	privileges.flags(c)
	return c
}

// batchFlags say how many sandboxes are made at once.
type batchFlags struct {
	count int
	all   bool
}

// createSeveral makes a batch.
func (a *app) createSeveral(c *cobra.Command, r cubeapi.SandboxCreateRequest, asked cubeapi.Quantity, several batchFlags) error {
	q := cubeapi.SandboxBatchRequest{SandboxCreateRequest: r, Count: several.count, Mode: cubeapi.BatchBestEffort}
	if several.all {
		q.Mode = cubeapi.BatchAll
	}
	return a.with(func(api *cubeapi.Client) error {
		answer, err := api.CreateSandboxes(c.Context(), q)
		if err != nil {
			return err
		}
		if (asked.CPU != "" || asked.Mem != "") && len(answer.Data) > 0 && answer.Data[0].Error == nil {
			if s, err := api.Sandbox(c.Context(), answer.Data[0].SandboxID); err == nil && s != nil { // the ids matter more than the warning
				a.warnOverridden(asked, s)
			}
		}
		return a.showBatch(answer)
	})
}

// showBatch prints the ids of what was made, and tells of what was not.
func (a *app) showBatch(answer cubeapi.SandboxBatchAnswer) error {
	err := a.show(answer, func(w io.Writer) {
		for _, s := range answer.Data {
			if s.Error == nil {
				printf(w, "%v\n", s.SandboxID)
			}
		}
	})
	var first *fault.Detail
	for _, s := range answer.Data {
		if s.Error != nil && first == nil {
			first = s.Error
		}
	}
	if err != nil || first == nil {
		return err
	}
	return fmt.Errorf("%d of %d were not made: %w", answer.Failed, len(answer.Data), fault.Parse(*first, 0))
}

// copyCommand moves a file or a directory in or out, by which side names a
// sandbox.
func (a *app) copyCommand() *cobra.Command {
	var user string
	c := &cobra.Command{
		Use: "cp SOURCE TARGET", Short: "Copy a file or a directory: one side is SANDBOX:/path, the other a path, or - for the standard streams", Args: args(2, 2),
		Long: "Copy a file or a directory: one side is SANDBOX:/path, the other a path, or - for the standard streams.\n" +
			"A directory's contents are put into the target, which is made if it is not there; what else is in it stays.\n" +
			"A file goes into a target that ends in a slash, into \".\", or into an existing directory of the sandbox.\n" +
			"A new file gets the permission bits of its source; an existing file keeps its own.",
		RunE: func(c *cobra.Command, given []string) error {
			into, target, in := remotePath(given[1])
			from, source, out := remotePath(given[0])
			if in == out {
				return fault.New(fault.InvalidInput, "of %q and %q exactly one must be SANDBOX:/path", given[0], given[1])
			}
			return a.with(func(api *cubeapi.Client) error {
				api = api.FilesAs(user)
				if in {
					if info, err := os.Stat(given[0]); given[0] != "-" && err == nil && info.IsDir() {
						return a.uploadTree(c.Context(), api, given[0], into, target)
					}
					return a.upload(c.Context(), api, given[0], into, target)
				}
				return a.fetch(c.Context(), api, from, source, given[1])
			})
		},
	}
	c.Flags().StringVarP(&user, "user", "u", "", "user in the sandbox, as NAME, UID or UID:GID, who owns what is uploaded (default: the user that commands run as)")
	return c
}

func remotePath(s string) (id, path string, ok bool) {
	id, path, ok = strings.Cut(s, ":")
	return id, path, ok && strings.HasPrefix(path, "/") && !strings.Contains(id, "/")
}
