package client_test

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/paddock-dev/paddock/client"
)

// This example builds a template, starts a sandbox from it, runs a command, and
// rolls the sandbox back to a snapshot.
func Example() {
	c := client.New(os.Getenv("PADDOCK_ADDRESS"), os.Getenv("PADDOCK_API_KEY"))
	if err := run(context.Background(), c, cmp.Or(os.Getenv("IMAGE"), "busybox")); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, c *client.Client, image string) error {
	job, err := c.CreateTemplateFromImage(ctx, client.FromImageRequest{SourceImageRef: image, WritableLayerSize: "64Mi"})
	if err != nil {
		return err
	}
	if job, err = c.WaitForJob(ctx, job.JobID); err != nil {
		return err
	}
	defer c.DeleteTemplate(ctx, job.TemplateID)

	created, err := c.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: job.TemplateID})
	if err != nil {
		return err
	}
	id := created.SandboxID
	defer c.DeleteSandbox(ctx, id)

	if _, err := c.WriteFile(ctx, id, "/root/note", strings.NewReader("original\n")); err != nil {
		return err
	}
	snapshot, err := c.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: id})
	if err != nil {
		return err
	}
	defer c.DeleteSnapshot(ctx, snapshot.SnapshotID)

	command := []string{"sh", "-c", "echo changed >/root/note; cat /root/note"}
	exit, err := c.Exec(ctx, client.ExecRequest{SandboxID: id, Command: command}, os.Stdout, os.Stderr) // prints "changed"
	if err != nil {
		return err
	}
	fmt.Println("exit code", exit.Code)

	if _, err := c.RollbackSandbox(ctx, client.RollbackRequest{SandboxID: id, SnapshotID: snapshot.SnapshotID}); err != nil {
		return err
	}
	return c.ReadFile(ctx, id, "/root/note", os.Stdout) // prints "original"
}
