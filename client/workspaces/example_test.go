package workspaces_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/paddock-dev/paddock/client/workspaces"
)

// This example gives a task to an agent, follows the run, and saves its commits
// as a Git bundle.
func Example() {
	c := workspaces.New(os.Getenv("PADDOCK_CLOUD_ADDRESS"), os.Getenv("PADDOCK_API_KEY"), "default")
	task := workspaces.RunRequest{Repository: os.Getenv("REPO"), Template: os.Getenv("TEMPLATE"), Prompt: os.Getenv("PROMPT")}
	if err := runTask(context.Background(), c, task, os.Getenv("BUNDLE")); err != nil {
		log.Fatal(err)
	}
}

func runTask(ctx context.Context, c *workspaces.Client, task workspaces.RunRequest, path string) error {
	run, err := c.CreateRun(ctx, task)
	if err != nil {
		return err
	}
	for event, err := range c.Follow(ctx, run.ID, 0) {
		if err != nil {
			return err
		}
		if event.Entry != nil {
			log.Printf("entry %d: %q", event.Entry.Seq, event.Entry.Kind)
		} else if run = *event.Run; run.Settled() {
			break
		}
	}
	if !run.Succeeded() {
		return fmt.Errorf("the run is %s: %+v", run.Status, run.Error)
	}

	changes, err := c.GetChanges(ctx, run)
	if err != nil {
		return err
	}
	for _, file := range changes.Files {
		fmt.Printf("%q +%d -%d\n", file.Path, file.Insertions, file.Deletions)
	}
	if run.Delivery.Revision.Bundle == nil {
		return nil // the agent changed nothing
	}
	bundle, err := os.Create(path)
	if err != nil {
		return err
	}
	defer bundle.Close()
	if err := c.DownloadBundle(ctx, run, bundle); err != nil {
		return err
	}
	return bundle.Close()
}
