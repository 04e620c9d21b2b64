// Package templatecmd implements `paddock tpl`.
package templatecmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/localimage"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// Command returns `paddock tpl`.
func Command(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "tpl", Aliases: []string{"template"}, Short: "Build and manage templates"}
	alias := &cobra.Command{
		Use: "alias TEMPLATE [ALIAS]", Short: "Set, move or clear a template's alias", Args: cli.Args(1, 2),
		Example: "  paddock tpl alias $template stable",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			t, err := api.SetTemplateAlias(c.Context(), args[0], strings.Join(args[1:], ""))
			return a.ShowResult(t, err, func(w io.Writer) { printTemplate(w, t) })
		}),
	}
	c.AddCommand(buildCommand(a), fromImageCommand(a), starterCommand(a), createCommand(a), renderCommand(a), jobCommand(a, "status", "Show a job's status", false), jobCommand(a, "watch", "Follow a job until it finishes", true), listCommand(a), infoCommand(a), receiptCommand(a), exportCommand(a), redoCommand(a), mergeCommand(a), deleteCommand(a), pruneCommand(a), gcCommand(a), compatCommand(a), alias, logsCommand(a), cancelCommand(a), CommitCommand(a),
		shareCommand(a, "share", "Let every tenant use a template", true), shareCommand(a, "unshare", "Stop sharing a template; its sandboxes keep running", false),
		buildStatusCommand(a, "build-status", "Show a build's status in E2B's format", false), buildStatusCommand(a, "build-watch", "Follow a build until it finishes, in E2B's format", true))
	return c
}

func printTemplate(w io.Writer, t client.Template) {
	cli.Printf(w, "template_id:\t%s\nalias:\t%s\nstatus:\t%s\nartifact_id:\t%s\nimage:\t%s\ncreated_at:\t%s\n", t.TemplateID, t.Alias, t.Status, t.ArtifactID, t.ImageInfo, t.CreatedAt)
	cli.Field(w, "tenant", t.Tenant)
	if t.Shared {
		fmt.Fprintln(w, "shared:\tyes")
	}
	cli.Field(w, "driver", t.Driver)
	cli.Field(w, "distribution", t.Distribution)
	printSizes(w, t.Resources)
	cli.Field(w, "error", t.LastError)
	for _, h := range t.PendingHosts {
		cli.Printf(w, "waits for:\t%s\n", h.NodeID)
	}
	if len(t.Replicas) > 0 {
		fmt.Fprintln(w, "\nNODE_ID\tNODE_IP\tSTATUS\tPHASE\tERROR")
		for _, r := range t.Replicas {
			cli.Printf(w, "%s\t%s\t%s\t%s\t%s\n", r.NodeID, r.NodeIP, r.Status, r.Phase, cli.OneLine(r.ErrorMessage))
		}
	}
}

func printSizes(w io.Writer, r *client.TemplateResources) {
	if r != nil {
		cli.Printf(w, "cpu:\t%s\nmemory:\t%s\nwritable_layer:\t%s\nshm:\t%s\n", sandbox.FormatCPU(r.MilliCPU), sandbox.FormatBytes(r.MemBytes), sandbox.FormatBytes(r.DiskBytes), sandbox.FormatBytes(r.ShmBytes))
		if r.GPU != nil {
			cli.Field(w, "gpus", cli.FormatGPU(*r.GPU))
		}
		if r.MaxMilliCPU > 0 {
			cli.Field(w, "max_cpu", sandbox.FormatCPU(r.MaxMilliCPU))
		}
		if r.MaxMemBytes > 0 {
			cli.Field(w, "max_memory", sandbox.FormatBytes(r.MaxMemBytes))
		}
	}
}

func listCommand(a *cli.App) *cobra.Command {
	var q client.TemplateQuery
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List templates, newest first", Args: cli.Args(0, 0), Annotations: map[string]string{cli.WideAnnotation: "true"},
		Long:    "List templates, newest first. -o wide adds more columns.",
		Example: "  paddock tpl list --status READY -o wide",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			q.Status = strings.Trim(strings.ReplaceAll(q.Status, " ", ""), ",")
			q.Limit = 1000 // page size; all pages are fetched
			all, err := api.ListTemplates(c.Context(), q)
			if err != nil {
				return err
			}
			if all == nil {
				all = []client.Template{} // encode as [], not null
			}
			return a.Show(all, func(w io.Writer) { printTemplates(a, w, all) })
		}),
	}
	f := c.Flags()
	f.StringVar(&q.Status, "status", "", "filter by status, comma-separated: READY, PARTIALLY_READY, CREATING, FAILED, DELETING")
	f.StringVar(&q.InstanceType, "instance-type", "", "filter by instance type")
	f.StringVar(&q.AliasPrefix, "alias-prefix", "", "filter by alias prefix")
	f.StringVar(&q.Image, "image", "", "filter by a substring of the image's name or digest")
	return c
}

// shownAlias returns a template's alias, or in parentheses the one that its running or failed build has asked for.
func shownAlias(t client.Template) string {
	if t.RequestedAlias != "" {
		return "(" + t.RequestedAlias + ")"
	}
	return t.Alias
}

func printTemplates(a *cli.App, w io.Writer, all []client.Template) {
	if !a.Wide {
		created, when := a.CreatedColumn()
		fmt.Fprintln(w, "TEMPLATE_ID\tALIAS\tSTATUS\t"+created+"\tIMAGE_INFO")
		for _, t := range all {
			cli.Printf(w, "%s\t%s\t%s\t%s\t%s\n", t.TemplateID, shownAlias(t), t.Status, when(t.CreatedAt), t.ImageInfo)
		}
		return
	}
	fmt.Fprintln(w, "TEMPLATE_ID\tALIAS\tINSTANCE_TYPE\tVERSION\tSTATUS\tCREATED_AT\tARTIFACT_ID\tBACKEND\tJOB_ID\tIMAGE_INFO\tLAST_ERROR")
	for _, t := range all {
		cli.Printf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", t.TemplateID, shownAlias(t), t.InstanceType, t.Version, t.Status, t.CreatedAt, t.ArtifactID, t.Backend, t.JobID, t.ImageInfo, cli.OneLine(t.LastError))
	}
}

// flagOrArg returns the flag's value if set, and otherwise the first argument.
func flagOrArg(c *cobra.Command, what, flag string, args []string) (string, error) {
	if flag != "" {
		return flag, nil
	}
	if len(args) > 0 && args[0] != "" {
		return args[0], nil
	}
	return "", fault.New(fault.InvalidInput, "%s: %s is missing; usage: %s", c.CommandPath(), what, c.UseLine())
}

func infoCommand(a *cli.App) *cobra.Command {
	var request bool
	var id string
	c := &cobra.Command{
		Use: "info [TEMPLATE]", Short: "Show a template and the status of its replicas", Args: cli.Args(0, 1),
		Example: "  paddock tpl info app",
		RunE: func(c *cobra.Command, args []string) error {
			name, err := flagOrArg(c, "a template", id, args)
			if err != nil {
				return err
			}
			return a.WithClient(func(api *client.Client) error {
				get := api.GetTemplate
				if request {
					get = api.GetTemplateWithRequest
				}
				t, err := get(c.Context(), name)
				return a.ShowResult(t, err, func(w io.Writer) {
					printTemplate(w, t)
					if request {
						printRequest(w, t.CreateRequest)
					}
				})
			})
		},
	}
	c.Flags().BoolVar(&request, "include-request", false, "also show the request that created the template")
	c.Flags().StringVar(&id, "template-id", "", "template ID or alias, instead of the argument")
	return c
}

func printRequest(w io.Writer, v any) {
	fmt.Fprintln(w, "\nrequest:")
	_ = cli.WriteJSON(w, v, "  ") // v was decoded from JSON
}

func shareCommand(a *cli.App, name, short string, shared bool) *cobra.Command {
	return &cobra.Command{
		Use: name + " TEMPLATE", Short: short, Args: cli.Args(1, 1),
		Example: "  paddock tpl " + name + " app",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			t, err := api.ShareTemplate(c.Context(), args[0], shared)
			return a.ShowResult(t, err, func(w io.Writer) { printTemplate(w, t) })
		}),
	}
}

func exportCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "export TEMPLATE DESTINATION", Short: "Write a template as an OCI image", Args: cli.Args(2, 2),
		Long: `Write a template's files and configuration, without Paddock's guest agent, as an image of one layer.

DESTINATION is oci:DIR[:TAG] for an OCI layout, docker-archive:FILE[:NAME[:TAG]] for a tar archive,
or - for that archive on standard output. It must not exist. The archive is both an OCI layout and
the output of "docker save". NAME defaults to the template's alias or ID, and TAG to latest.`,
		Example: `  paddock tpl export app oci:app-image
  paddock tpl export app - | docker load`,
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithClient(func(api *client.Client) error { return localimage.Export(c.Context(), a, api, args[0], args[1]) })
		},
	}
}
