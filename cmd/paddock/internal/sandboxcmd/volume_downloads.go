package sandboxcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/recording"
)

// recordingMount is where the temporary sandbox of `volume downloads` has the volume.
const recordingMount = "/paddock-recording"

// recordedDownload is a row of `volume downloads`.
type recordedDownload struct {
	Task string `json:"task"`
	recording.Entry
}

func volumeDownloadsCommand(a *cli.App) *cobra.Command {
	var template string
	c := &cobra.Command{
		Use: "downloads NAME[@VERSION] [TASK]", Short: "List the downloads that a volume has recorded", Args: cli.Args(1, 2),
		Long: `List the recorded downloads of one task, or of all tasks. The command reads the volume in a temporary sandbox.
A request with the status "refused" was not a download, and the recorded run did without it.`,
		Example: "  paddock volume downloads tb2\n  paddock volume downloads tb2 fix-git -o json",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			list, err := readRecording(c.Context(), api, template, args[0], args[1:])
			return a.ShowResult(list, err, func(w io.Writer) {
				cli.Printf(w, "TASK\tSTATUS\tBYTES\tMETHOD\tURL\tPART\n")
				for _, d := range list {
					status := "refused"
					if d.Status != 0 {
						status = strconv.Itoa(d.Status)
					}
					cli.Printf(w, "%s\t%s\t%d\t%s\t%s\t%s\n", d.Task, status, d.Size, d.Method, d.URL, d.Part)
				}
			})
		}),
	}
	c.Flags().StringVar(&template, "template", "base", "template of the temporary sandbox; any template works")
	return c
}

// readRecording returns the entries of the given tasks, or else of all.
func readRecording(ctx context.Context, api *client.Client, template, volume string, tasks []string) ([]recordedDownload, error) {
	name, version, _ := strings.Cut(volume, "@")
	created, err := api.CreateSandbox(ctx, client.SandboxCreateRequest{
		TemplateID: template, Timeout: new(client.Seconds(abandonedAfter)), Throwaway: true,
		NamedVolumes: []client.NamedVolumeMount{{Name: name, Version: version, Path: recordingMount, ReadOnly: true}},
		Network:      &client.NetworkConfig{AllowInternetAccess: new(false), AllowPublicTraffic: new(false)},
	})
	if err != nil {
		return nil, fmt.Errorf("create a sandbox of the --template %s to read volume %s: %w", template, name, err)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		_ = api.DeleteSandbox(ctx, created.SandboxID) // Otherwise its timeout deletes it.
	}()
	all, err := recordedTasks(ctx, api, created.SandboxID)
	if err != nil {
		return nil, err
	}
	if len(tasks) == 0 {
		tasks = all
	}
	list := []recordedDownload{}
	for _, task := range tasks {
		if !slices.Contains(all, task) {
			return nil, &fault.Error{
				Code: fault.InvalidInput, Message: fmt.Sprintf("volume %s has no downloads of the task %.140q", name, task),
				Remedy: "leave the task out to list all that the volume has",
			}
		}
		index, sender := io.Pipe()
		go func() {
			sender.CloseWithError(api.FilesAs("root").ReadFile(ctx, created.SandboxID, recordingMount+"/"+task+recording.IndexSuffix, sender))
		}()
		_, err = recording.Scan(index, func(e recording.Entry, _ int64, _ int) { list = append(list, recordedDownload{task, e}) })
		if _ = index.Close(); errors.Is(err, recording.ErrDamaged) {
			return nil, &fault.Error{
				Code: fault.InvalidInput, Message: fmt.Sprintf("the task %.140q in volume %s", task, name), Cause: err, Remedy: "record the task again",
			}
		} else if err != nil {
			return nil, err
		}
	}
	return list, nil
}

func recordedTasks(ctx context.Context, api *client.Client, sandboxID string) (tasks []string, _ error) {
	for cursor := ""; ; {
		page, err := api.ListDirectory(ctx, sandboxID, recordingMount, cursor)
		if err != nil {
			return nil, err
		}
		for _, e := range page.Data {
			if task, ok := strings.CutSuffix(e.Name, recording.IndexSuffix); ok {
				tasks = append(tasks, task)
			}
		}
		if cursor = page.Next; cursor == "" {
			return tasks, nil
		}
	}
}
